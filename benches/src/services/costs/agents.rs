//! Convoke's agents, through the command, HTTP and DNS.

use std::fs;
use std::io::BufReader;
use std::path::Path;
use std::process::Stdio;
use std::thread::sleep;
use std::time::Instant;

use anyhow::Context as _;
use serde_json::{Value, json};

use super::{API, Bench, COMMAND, PAGE_KEYS, POLL, Row, SERVERS, SMALL_VALUE, run};
use crate::harness::address;
use crate::harness::agent::{Agent, DNS_PORT, Kind, Launcher};
use crate::harness::namespace::report;
use crate::harness::wire::{self, Http, read_through};

const CONFIG: &str = r#"
node.tags = ["role=web", "http_port=8080"]
handlers.run = ["user:handled=/bin/true"]
"#;

/// The first agent is asked.
struct Cluster {
    launcher: Launcher,
    agents: Vec<Agent>,
}

impl Cluster {
    fn start(size: usize, program: &Path, folder: &Path) -> anyhow::Result<Self> {
        let launcher = Launcher {
            has_dns: true,
            ..Launcher::new(Kind::Convoke, program, folder.to_owned())?
        };
        launcher.configure(CONFIG)?;
        let agents = tokio::runtime::Runtime::new()?.block_on(launcher.cluster(0..size))?;
        Ok(Self { launcher, agents })
    }

    fn http(&self, number: usize) -> anyhow::Result<Http> {
        self.agents[number].http(number)
    }

    fn command(&self, line: &str) -> anyhow::Result<Vec<u8>> {
        let args: Vec<_> = line.split(' ').collect();
        run(&mut self.launcher.command(0, &args))
    }

    /// Times a request, and the command that does the same.
    fn both(
        &self,
        bench: &Bench<'_>,
        row: Row,
        request: (&str, &[u8]),
        command: &str,
    ) -> anyhow::Result<()> {
        let mut http = self.http(0)?;
        bench.time(API, row, |_| http.call(request.0, request.1))?;
        bench.time(COMMAND, row, |_| self.command(command))
    }

    /// Reports the time from a change on the last agent until `convoke watch` on the first has
    /// given it to its command. `change` writes its argument.
    fn delay(
        &self,
        bench: &Bench<'_>,
        row: Row,
        subject: [&str; 2],
        change: impl Fn(&mut Http, &str) -> anyhow::Result<Vec<u8>>,
    ) -> anyhow::Result<()> {
        let args = ["watch", subject[0], subject[1], "--", "cat"];
        let mut watch = self
            .launcher
            .command(0, &args)
            .stdout(Stdio::piped())
            .spawn()?;
        let mut states = BufReader::new(watch.stdout.take().expect("it is piped"));
        let mut http = self.http(self.agents.len() - 1)?;
        read_through(&mut states, b"]")?;
        for n in 0..row.writes().filter(|_| !bench.is_quick).unwrap_or(1) {
            bench.settle();
            let mark = format!("change-{n}");
            let began = Instant::now();
            change(&mut http, &mark)?;
            read_through(&mut states, mark.as_bytes())?;
            let name = format!("{COMMAND}|{}", row.name(bench.input));
            report(name, "ms", began.elapsed().as_secs_f64() * 1e3);
        }
        watch.kill()?;
        Ok(watch.wait().map(drop)?)
    }
}

pub(super) fn keys(bench: &mut Bench<'_>, program: &Path, folder: &Path) -> anyhow::Result<()> {
    let cluster = Cluster::start(SERVERS, program, folder)?;
    bench.calibrate()?;
    let value = bench.input.value();
    let put = format!("kv put one {}", str::from_utf8(&value)?);
    cluster.both(bench, Row::Put, ("PUT /v1/kv/one", &value), &put)?;
    cluster.both(bench, Row::Get, ("GET /v1/kv/one", b""), "kv get one")?;

    let text = str::from_utf8(SMALL_VALUE)?;
    let entries = bench
        .input
        .key_names()
        .map(|key| json!({"key": key, "value": text}));
    let entries: Vec<_> = entries.collect();
    let batches = entries.chunks(2000).map(serde_json::to_vec);
    let batches = batches.collect::<Result<Vec<_>, _>>()?;
    let mut http = cluster.http(0)?;
    bench.time(API, Row::Import, |_| {
        batches
            .iter()
            .try_for_each(|it| http.call("POST /v1/kv", it).map(drop))
    })?;
    let file = folder.join("keys.json");
    fs::write(&file, cluster.command("kv list many/ --json")?)?;
    let import = ["kv", "import"];
    bench.time(COMMAND, Row::Import, |_| {
        run(cluster.launcher.command(0, &import).arg(&file))
    })?;
    cluster.both(
        bench,
        Row::List,
        ("GET /v1/kv?prefix=many/", b""),
        "kv list many/",
    )?;
    let page = format!("GET /v1/kv?prefix=many/&limit={PAGE_KEYS}&after=many/00049");
    let mut http = cluster.http(0)?;
    bench.time(API, Row::Page, |_| http.call(&page, b""))?;

    let mut watchers = Vec::new();
    for _ in 0..bench.input.watchers {
        let mut watcher = cluster.http(0)?;
        watcher.open("GET /v1/kv-watch?prefix=watched", b"")?;
        watchers.push(watcher.stream);
    }
    bench.time(API, Row::Watchers, |_| {
        http.call("PUT /v1/kv/watched", SMALL_VALUE)?;
        watchers
            .iter_mut()
            .try_for_each(|it| read_through(it, b"watched").map(drop))
    })?;
    drop(watchers);
    bench.time(API, Row::Lead, |_| lead(cluster.http(0)?, &mut http))?;
    bench.time(COMMAND, Row::Lead, |_| cluster.command("lead job -- true"))
}

fn lead(mut campaign: Http, http: &mut Http) -> anyhow::Result<Vec<u8>> {
    campaign.open("POST /v1/elections/job/campaign", b"")?;
    let grant = loop {
        read_through(&mut campaign.stream, b"data:")?;
        let event: Value = serde_json::from_slice(&read_through(&mut campaign.stream, b"\n")?)?;
        if event["event"] == "elected" {
            break event;
        }
    };
    let id = grant["id"].as_str().context("the grant has no ID")?;
    http.call(
        &format!(
            "POST /v1/elections/job/resign?token={}&id={id}",
            grant["token"]
        ),
        b"",
    )
}

pub(super) fn members(bench: &mut Bench<'_>, program: &Path, folder: &Path) -> anyhow::Result<()> {
    let size = bench.input.members;
    let cluster = Cluster::start(size, program, folder)?;
    let set_tag = |http: &mut Http, key: &str, value: &str| {
        http.call(
            "POST /v1/tags",
            json!({"set": {key: value}}).to_string().as_bytes(),
        )
    };
    for number in 0..SERVERS {
        set_tag(&mut cluster.http(number)?, "db_port", "5432")?;
    }
    for (service, count) in [("db", SERVERS), ("http", size)] {
        let line = format!("services {service} --json");
        while serde_json::from_slice::<Vec<Value>>(&cluster.command(&line)?)?.len() < count {
            sleep(POLL);
        }
    }
    bench.calibrate()?;
    for (row, request, command) in [
        (Row::Members, "GET /v1/members", "members"),
        (Row::Owner, "GET /v1/owners/key", "owner key"),
        (Row::FewInstances, "GET /v1/services/db", "services db"),
        (Row::AllInstances, "GET /v1/services/http", "services http"),
        (Row::Event, "POST /v1/user-events/plain", "event plain"),
        (Row::Query, "POST /v1/queries/ping", "query ping"),
    ] {
        cluster.both(bench, row, (request, b""), command)?;
    }
    let server = (address(0), DNS_PORT).into();
    bench.time(
        API,
        Row::DnsA,
        wire::dns(server, wire::TAG_NAME, wire::A, size)?,
    )?;
    bench.time(
        API,
        Row::DnsSrv,
        wire::dns(server, wire::SERVICE_NAME, wire::SRV, size)?,
    )?;
    // Each change is given the time to spread, so that gossip cannot merge them.
    let mut http = cluster.http(0)?;
    bench.time(API, Row::Tags, |n| {
        set_tag(&mut http, "n", &n.to_string()).map(|_| bench.settle())
    })?;
    bench.time(COMMAND, Row::Tags, |n| {
        cluster
            .command(&format!("tags set n={n}"))
            .map(|_| bench.settle())
    })?;
    cluster.delay(bench, Row::KeyLatency, ["kv", "flag"], |http, mark| {
        http.call("PUT /v1/kv/flag", mark.as_bytes())
    })?;
    cluster.delay(bench, Row::TagLatency, ["service", "http"], |http, mark| {
        set_tag(http, "n", mark)
    })?;
    // Last, because supervisors end later, which would blur the CPU time of another row.
    let request = ("POST /v1/user-events/handled", &b""[..]);
    cluster.both(bench, Row::HandledEvent, request, "event handled")
}
