//! etcd for keys and elections, Serf for members and messages, and dnsmasq for DNS.

use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread::sleep;

use super::{Bench, PAGE_KEYS, PEER_API, PEER_COMMAND, POLL, Row, SMALL_VALUE, run};
use crate::elections::etcd::Etcd;
use crate::harness::address;
use crate::harness::agent::{Kind, Launcher};
use crate::harness::program::in_path;
use crate::harness::wire::{self, Grpc, SerfRpc, field};

const PUT: &str = "/etcdserverpb.KV/Put";
const RANGE: &str = "/etcdserverpb.KV/Range";
/// The field that makes a read local, like Convoke's.
const SERIALIZABLE: &[u8] = &[7 << 3, 1];
/// etcd's default limit.
const TRANSACTION_KEYS: usize = 128;
/// A member in this process's network namespace.
const ETCD_MEMBER: usize = 1;
const SERF_RPC_PORT: u16 = 7373;

pub(super) fn keys(bench: &mut Bench<'_>, folder: &Path) -> anyhow::Result<()> {
    let etcd = Etcd::start(folder)?;
    let server = Etcd::client_address(ETCD_MEMBER)?;
    let mut grpc = Grpc::connect(server)?;
    bench.calibrate()?;
    let command = |row, line: &str| {
        bench.time(PEER_COMMAND, row, |_| {
            run(etcd.etcdctl(ETCD_MEMBER).args(line.split(' ')))
        })
    };
    let entry = |key: &str, value: &[u8]| [field(1, key.as_bytes()), field(2, value)].concat();
    let value = bench.input.value();
    bench.time(PEER_API, Row::Put, |_| {
        grpc.call(PUT, &entry("one", &value))
    })?;
    command(Row::Put, &format!("put one {}", str::from_utf8(&value)?))?;
    let get = [&field(1, b"one"), SERIALIZABLE].concat();
    bench.time(PEER_API, Row::Get, |_| grpc.call(RANGE, &get))?;
    command(Row::Get, "get one --consistency=s")?;

    let puts = bench
        .input
        .key_names()
        .map(|key| field(2, &field(2, &entry(&key, SMALL_VALUE))));
    let puts: Vec<_> = puts.collect();
    bench.time(PEER_API, Row::Import, |_| {
        let mut transactions = puts.chunks(TRANSACTION_KEYS);
        transactions.try_for_each(|it| grpc.call("/etcdserverpb.KV/Txn", &it.concat()))
    })?;
    let list = [&entry("many/", b"many0"), SERIALIZABLE].concat();
    bench.time(PEER_API, Row::List, |_| grpc.call(RANGE, &list))?;
    command(Row::List, "get --prefix many/ --consistency=s")?;
    let limit = [3 << 3, PAGE_KEYS as u8];
    let page = [&entry("many/00050", b"many0")[..], &limit, SERIALIZABLE].concat();
    bench.time(PEER_API, Row::Page, |_| grpc.call(RANGE, &page))?;

    let mut watchers = Vec::new();
    for _ in 0..bench.input.watchers {
        let mut watcher = Grpc::connect(server)?;
        watcher.send(
            "/etcdserverpb.Watch/Watch",
            &field(1, &field(1, b"watched")),
            false,
        )?;
        watcher.data()?;
        watchers.push(watcher);
    }
    bench.time(PEER_API, Row::Watchers, |_| {
        grpc.call(PUT, &entry("watched", SMALL_VALUE))?;
        watchers.iter_mut().try_for_each(|it| it.data().map(drop))
    })?;
    drop(watchers);
    // The lease has the ID 1, and lasts 100 s.
    grpc.call("/etcdserverpb.Lease/LeaseGrant", &[1 << 3, 100, 2 << 3, 1])?;
    bench.time(PEER_API, Row::Lead, |_| {
        grpc.call(
            "/v3lockpb.Lock/Lock",
            &[&field(1, b"job")[..], &[2 << 3, 1]].concat(),
        )?;
        grpc.call("/v3lockpb.Lock/Unlock", &field(1, b"job/1"))
    })?;
    command(Row::Lead, "lock job /bin/true")
}

pub(super) fn members(bench: &mut Bench<'_>, folder: &Path) -> anyhow::Result<()> {
    dnsmasq(bench)?;
    let size = bench.input.members;
    let launcher = Launcher {
        args: &[
            "-tag=role=web",
            "-tag=http_port=8080",
            "-event-handler=user:handled=exec /bin/true",
        ],
        ..Launcher::new(Kind::Serf, Path::new(""), folder.to_owned())?
    };
    let seed = Kind::Serf.seed(0);
    let agents = (0..size).map(|number| launcher.start(number, Some(&seed)));
    let _agents = agents.collect::<anyhow::Result<Vec<_>>>()?;
    while launcher.ask(0, &["members"])?.lines().count() < size {
        sleep(POLL);
    }
    bench.calibrate()?;
    let server = (address(0), SERF_RPC_PORT).into();
    let mut rpc = SerfRpc::connect(server)?;
    let command = |args: &[&str]| run(&mut launcher.command(0, args));
    bench.time(PEER_API, Row::Members, |_| rpc.call("members", b""))?;
    bench.time(PEER_COMMAND, Row::Members, |_| command(&["members"]))?;
    let filter = b"\x81\xa4Tags\x81\xa4role\xa3web";
    bench.time(PEER_API, Row::AllInstances, |_| {
        rpc.call("members-filtered", filter)
    })?;
    bench.time(PEER_COMMAND, Row::AllInstances, |_| {
        command(&["members", "-tag=role=web"])
    })?;
    for (row, name, body) in [
        (Row::Event, "plain", &b"\x81\xa4Name\xa5plain"[..]),
        (Row::HandledEvent, "handled", b"\x81\xa4Name\xa7handled"),
    ] {
        bench.time(PEER_API, row, |_| rpc.call("event", body))?;
        bench.time(PEER_COMMAND, row, |_| {
            command(&["event", "-coalesce=false", name])
        })?;
    }
    // A query stays open until its timeout, here of 100 ms, and its gossip continues after that.
    let query = b"\x83\xa4Name\xa4ping\xaaRequestAck\xc3\xa7Timeout\xce\x05\xf5\xe1\x00";
    bench.time(PEER_API, Row::Query, |_| {
        rpc.call("query", query).and_then(|()| rpc.skip(b"done"))
    })?;
    bench.time(PEER_COMMAND, Row::Query, |_| {
        command(&["query", "-timeout=100ms", "ping"])
    })?;
    bench.time(PEER_API, Row::Tags, |n| {
        let tags = [&b"\x81\xa4Tags\x81\xa1n\xa1"[..], &[b'a' + n as u8]].concat();
        rpc.call("tags", &tags).map(|()| bench.settle())
    })?;
    bench.time(PEER_COMMAND, Row::Tags, |n| {
        command(&["tags", &format!("-set=n={n}")]).map(|_| bench.settle())
    })
}

fn dnsmasq(bench: &Bench<'_>) -> anyhow::Result<()> {
    let size = bench.input.members;
    let mut command = Command::new(in_path("dnsmasq", "dnsmasq-base")?);
    command.args([
        "--no-daemon",
        "--conf-file=/dev/null",
        "--no-resolv",
        "--no-hosts",
    ]);
    command.args([
        "--listen-address=127.0.0.1",
        "--bind-interfaces",
        "--edns-packet-max=4096",
    ]);
    for n in 0..size {
        let host = format!("n{n}.node.convoke");
        command.arg(format!(
            "--host-record={},{host},{}",
            wire::TAG_NAME,
            address(n)
        ));
        command.arg(format!("--srv-host={},{host},8080,1,1", wire::SERVICE_NAME));
    }
    let mut child = command.stderr(Stdio::null()).spawn()?;
    let server = SocketAddr::from(([127, 0, 0, 1], 53));
    let mut addresses = wire::dns(server, wire::TAG_NAME, wire::A, size)?;
    while addresses(0).is_err() {
        anyhow::ensure!(child.try_wait()?.is_none(), "dnsmasq has exited");
        sleep(POLL);
    }
    bench.time(PEER_API, Row::DnsA, addresses)?;
    bench.time(
        PEER_API,
        Row::DnsSrv,
        wire::dns(server, wire::SERVICE_NAME, wire::SRV, size)?,
    )
}
