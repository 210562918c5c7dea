//! Follows "From three hosts to production" on four hosts with the page's addresses.
//!
//! Every `sh` block runs unchanged. The hosts have no systemd and no SSH server, so `systemctl` and
//! `scp` are the stand-ins in `production/programs`. The test does what the page asks for in prose.

mod machine;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

use convoke_tests::{Network, artifact, eventually, require, run};
use serde_json::Value;

use self::machine::Machine;
use super::{read, repository};

const HOSTS: [(&str, &str); 4] = [
    ("host1", "10.0.0.1"),
    ("host2", "10.0.0.2"),
    ("host3", "10.0.0.3"),
    ("monitor", "10.0.0.9"),
];
const MEMBERS: [&str; 3] = ["host1", "host2", "host3"];
const SETUP: [&str; 5] = ["Install", "Secret", "Seeds", "Firewall", "Start"];

/// Packs the files that the page uses, in the layout that `deploy::package` checks. It does not
/// compress them, which would take longer than the rest of the test.
const PACK: &str = r#"install -Ds "$0" top/bin/convoke
install -Dm644 -t top/lib/systemd/system "$1/convoke.service"
install -Dm644 -t top/share/convoke "$1"/monitoring/*
tar -cf convoke-0.tar.gz --remove-files top
sha256sum convoke-0.tar.gz >convoke-0.sha256"#;

#[test]
fn the_production_page_runs_as_printed() {
    for program in ["curl", "dig", "prometheus"] {
        require(program);
    }
    let mut site = Site::new();
    for section in SETUP {
        site.follow(section);
    }
    site.expect_firewall();
    site.monitor();

    for host in MEMBERS {
        site.start_web_server(host);
    }
    let service = site.blocks("A first service");
    site.run(&service[0]);
    eventually("DNS lists the three servers", || {
        let records = site.run(&service[1]);
        (records.matches(" 8080 ").count() == 3)
            .then_some(())
            .ok_or(records)
    });
    assert!(site.follow("Backup and restore").ends_with("Welcome"));
    site.wait_for_prometheus("rules", "ConvokeMembersMissing", 1);
    site.wait_for_prometheus("targets", "scrapeUrl", 3);

    site.replace_host3();
    site.follow("Upgrading");
    for host in MEMBERS {
        let kept = site.machine(host).expect("convoke kv get shop/banner");
        assert_eq!(kept, "Welcome", "on {host}");
    }
    site.wait_for_prometheus(
        "query?query=count(last_over_time(convoke_members%5B1h%5D))",
        "value",
        1,
    );
    assert_eq!(
        site.done.len(),
        site.page.matches("```sh\n").count(),
        "a block has not run"
    );
}

/// An `sh` block, whose first line names its hosts.
struct Block {
    /// Its position in the page.
    offset: usize,
    script: String,
}

impl Block {
    fn hosts(&self) -> impl Iterator<Item = &str> {
        let first = self
            .script
            .lines()
            .next()
            .and_then(|it| it.strip_prefix("# On "));
        first.expect("a block begins with `# On HOSTS`").split(", ")
    }
}

struct Site {
    page: String,
    /// The offsets of the blocks that have run.
    done: BTreeSet<usize>,
    /// In the order of [`HOSTS`].
    machines: Vec<Machine>,
    network: Network,
    folder: tempfile::TempDir,
}

impl Site {
    fn new() -> Self {
        let mut site = Self {
            page: read(&repository().join("cli/docs/production.md")),
            done: BTreeSet::new(),
            machines: Vec::new(),
            network: Network::new(4),
            folder: tempfile::tempdir().expect("the temporary folder is writable"),
        };
        pack_release(site.folder.path());
        site.machines = (1..=4).map(|n| site.empty_machine(n)).collect();
        site
    }

    /// A new machine in place `n` of [`HOSTS`], counted from 1, with the release files.
    fn empty_machine(&self, n: u8) -> Machine {
        let (folder, (_, address)) = (self.folder.path(), HOSTS[usize::from(n) - 1]);
        let machine = Machine::new(self.network.host(n), address, folder);
        for file in ["convoke-0.tar.gz", "convoke-0.sha256"] {
            fs::hard_link(folder.join(file), machine.path("root").join(file)).expect(file);
        }
        machine
    }

    fn machine(&self, host: &str) -> &Machine {
        let place = HOSTS.iter().position(|(name, _)| *name == host);
        &self.machines[place.unwrap_or_else(|| panic!("unknown host {host:?}"))]
    }

    fn blocks(&self, section: &str) -> Vec<Block> {
        let start = self.page.find(&format!("\n## {section}\n")).expect(section) + 1;
        let text = self.page[start..]
            .split("\n## ")
            .next()
            .expect("a first part");
        let block = |(at, fence): (usize, &str)| Block {
            offset: start + at,
            script: text[at + fence.len()..]
                .split_once("```")
                .expect("the block ends")
                .0
                .to_owned(),
        };
        text.match_indices("```sh\n").map(block).collect()
    }

    /// Runs a block on each of its hosts in turn, and returns the output.
    fn run(&mut self, block: &Block) -> String {
        self.done.insert(block.offset);
        block
            .hosts()
            .map(|host| self.machine(host).expect(&block.script))
            .collect()
    }

    fn follow(&mut self, section: &str) -> String {
        self.blocks(section)
            .iter()
            .map(|block| self.run(block))
            .collect()
    }

    /// The monitor also has an address that the rules do not list.
    fn expect_firewall(&self) {
        let request = |from: &str, limit: u64| {
            let options = format!("--interface {from} --max-time {limit}");
            self.machine("monitor")
                .shell(&format!("curl -fsS {options} http://10.0.0.1:18083/livez"))
        };
        request("10.0.0.9", 60).expect_code(0);
        // 28 is a timeout.
        request(&Network::address(4).to_string(), 1).expect_code(28);
    }

    fn monitor(&mut self) {
        let monitor = self.machine("monitor");
        for file in ["prometheus.yml", "alerts.yml"] {
            let installed = self.machine("host1").path("usr/local/share/convoke");
            monitor.write(
                &format!("etc/prometheus/{file}"),
                &read(&installed.join(file)),
            );
        }
        monitor.expect("install -d -o prometheus /var/lib/prometheus");
        let command = "prometheus --config.file=/etc/prometheus/prometheus.yml \
                       --storage.tsdb.path=/var/lib/prometheus";
        monitor.install_unit("prometheus", "prometheus", command);
        let output = self.follow("Monitoring");
        let targets = output.lines().last().expect("curl prints the targets");
        let targets: Value = targets.parse().expect(targets);
        assert_eq!(targets.as_array().map(Vec::len), Some(3), "{targets}");
    }

    /// Waits until a response of Prometheus's API contains `text` this many times.
    fn wait_for_prometheus(&self, path: &str, text: &str, times: usize) {
        let request = format!("curl -fsS 'http://127.0.0.1:9090/api/v1/{path}'");
        eventually(path, || {
            let run = self.machine("monitor").shell(&request);
            (run.stdout.matches(text).count() == times)
                .then_some(())
                .ok_or(run.stderr + &run.stdout)
        });
    }

    fn start_web_server(&self, host: &str) {
        let machine = self.machine(host);
        let command = "python3 -m http.server --bind 127.0.0.1 --directory /usr/local/share 8080";
        machine.install_unit("web", "root", command);
        machine.expect("systemctl enable --now web");
    }

    fn replace_host3(&mut self) {
        // The page's reader loses the host long after the last write, and sees the failure.
        self.machine("host3").expect(
            "convoke health --safe-to-stop --wait 2m
             systemctl kill --signal=KILL convoke
             systemctl kill --signal=KILL web",
        );
        eventually("host1 lists host3 as failed", || {
            let members = self.machine("host1").expect("convoke members");
            members.contains("failed").then_some(()).ok_or(members)
        });
        drop(self.machines.remove(2));
        self.machines.insert(2, self.empty_machine(3));
        self.start_web_server("host3");
        let sections = SETUP.into_iter().chain(["A first service"]);
        for block in sections.flat_map(|section| self.blocks(section)) {
            if block.hosts().any(|host| host == "host3") {
                self.machine("host3").expect(&block.script);
            }
        }
        assert!(self.follow("Replacing a dead host").ends_with("Welcome"));
    }
}

fn pack_release(folder: &Path) {
    let mut pack = Command::new("sh");
    pack.args(["-ec", PACK]).arg(artifact("convoke"));
    run(pack
        .arg(repository().join("cli/deploy"))
        .current_dir(folder))
    .expect_code(0);
}
