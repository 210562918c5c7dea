//! The machines of the production page, and the steps that its reader takes on them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use convoke_tests::{Network, artifact, eventually, run};

use super::machine::Machine;
use super::page::{Block, Page};
use crate::manual::repository;

/// Host `n` has the address 10.0.0.`n`, as on the page.
pub(super) const MONITOR: u8 = 9;
/// The monitor's place in the network, after those of up to five members.
pub(super) const MONITOR_PLACE: u8 = 6;

/// Packs the files that the page uses, in the layout that `deploy::package` checks. It does not
/// compress them, which would take longer than the rest of the test.
const PACK: &str = r#"install -d -m 755 shared top top/bin
install -s "$0" shared/convoke
case $2 in
    Copied) cp -p shared/convoke top/bin/ ;;
    Linked) ln -s /var/lib/shared/convoke top/bin/ ;;
esac
install -Dm644 -t top/lib/systemd/system "$1/convoke.service"
install -Dm644 "$1/sysusers.conf" top/lib/sysusers.d/convoke.conf
install -Dm644 -t top/share/convoke "$1"/monitoring/*
tar -cf convoke-0.tar.gz --remove-files top
sha256sum convoke-0.tar.gz >convoke-0.sha256"#;

/// How the archive holds the program.
#[derive(Clone, Copy, Debug)]
pub(super) enum Program {
    Copied,
    /// As a link to one copy, which saves a second of CPU time in each installation.
    Linked,
}

pub(super) struct Site {
    pub(super) production: Page,
    pub(super) procedures: Page,
    /// The blocks of the production page that have run.
    pub(super) done: BTreeSet<Block>,
    /// The hosts in the cluster. The first is the procedures' `PEER`.
    pub(super) members: Vec<u8>,
    machines: BTreeMap<u8, Machine>,
    network: Network,
    folder: tempfile::TempDir,
}

impl Site {
    /// Three hosts and the monitor, with nothing but the release files.
    pub(super) fn new(program: Program) -> Self {
        Self::of(program, &[1, 2, 3, MONITOR])
    }

    pub(super) fn of(program: Program, hosts: &[u8]) -> Self {
        let mut site = Self {
            production: Page::open("production.md"),
            procedures: Page::open("procedures.md"),
            done: BTreeSet::new(),
            members: vec![1, 2, 3],
            machines: BTreeMap::new(),
            network: Network::new(MONITOR_PLACE),
            folder: tempfile::tempdir().expect("the temporary folder is writable"),
        };
        pack_release(site.folder.path(), program);
        for &n in hosts {
            site.provide(n);
        }
        site
    }

    /// Gives host `n` a new machine, with the release files.
    pub(super) fn provide(&mut self, n: u8) {
        self.machines.remove(&n);
        let (folder, host) = (self.folder.path(), self.network.host(n.min(MONITOR_PLACE)));
        let machine = Machine::new(host, address(n), folder);
        for file in ["convoke-0.tar.gz", "convoke-0.sha256"] {
            fs::hard_link(folder.join(file), machine.path("root").join(file)).expect(file);
        }
        self.machines.insert(n, machine);
    }

    pub(super) fn host(&self, n: u8) -> &Machine {
        &self.machines[&n]
    }

    pub(super) fn member_hosts(&self) -> impl Iterator<Item = &Machine> {
        self.members.iter().map(|&n| self.host(n))
    }

    /// Where the test finds a file of `/var/lib/shared`, which is the same on all machines.
    pub(super) fn shared(&self, file: &str) -> PathBuf {
        self.folder.path().join("shared").join(file)
    }

    /// Runs a block of the production page on each of its hosts in turn, and returns the output.
    /// The last host runs it again, as after a lost connection.
    pub(super) fn run(&mut self, block: &Block) -> String {
        self.done.insert(block.clone());
        let number = |name: &str| match name.strip_prefix("host") {
            Some(n) => n.parse().expect(name),
            None if name == "monitor" => MONITOR,
            None => panic!("unknown host {name:?}"),
        };
        let hosts = Vec::from_iter(block.hosts().split(", ").map(number));
        let run = |&n: &u8| self.host(n).expect(&block.script);
        let output = hosts.iter().map(run).collect();
        run(hosts.last().expect("a host"));
        output
    }

    /// Runs a section of the production page.
    pub(super) fn follow(&mut self, section: &str) -> String {
        let blocks = self.production.blocks(section);
        blocks.iter().map(|block| self.run(block)).collect()
    }

    /// Gives host `n` a new machine, and installs the release on it.
    pub(super) fn install(&mut self, n: u8) {
        self.provide(n);
        for block in self.production.blocks("Install") {
            self.host(n).expect(&block.script);
        }
    }

    /// Cuts the power of these members, and waits until the first of the others has noticed.
    pub(super) fn lose(&mut self, hosts: &[u8]) {
        self.members.retain(|n| !hosts.contains(n));
        for &n in hosts {
            self.host(n).unplug();
        }
        self.machines.retain(|n, _| !hosts.contains(n));
        eventually("the lost hosts are listed as failed", || {
            let listed = (self.host(self.members[0])).expect("convoke members --state failed");
            let is_listed = |&n: &u8| listed.contains(&format!("convoke@{}", address(n)));
            hosts.iter().all(is_listed).ok_or(listed)
        });
    }

    /// Runs blocks of a procedure, which concern the hosts that are `arriving` or `gone`.
    /// Neither are in `members`. The last host of each block runs it twice, as after a lost connection.
    pub(super) fn perform(&self, blocks: &[Block], arriving: &[u8], gone: &[u8]) {
        let everyone = [&self.members[..], arriving].concat();
        // A host that returns has the set-up's files, and a new one has not.
        let has_rules = |&n: &u8| self.host(n).path("etc/convoke/firewall.nft").exists();
        let configured: Vec<_> = everyone.iter().copied().filter(has_rules).collect();
        let list = |hosts: &[u8]| Vec::from_iter(hosts.iter().map(|&n| address(n))).join(" ");
        let prelude = format!(
            "PEER={} MEMBERS='{}' GONE='{}'\n",
            address(self.members[0]),
            list(&everyone),
            list(gone),
        );
        let script = |block: &Block| format!("{prelude}{}", block.script);
        let mut blocks = blocks.iter().peekable();
        while let Some(block) = blocks.next() {
            let after_boot =
                blocks.next_if(|it| it.hosts() == "the same host, after it has booted");
            let hosts = match block.hosts() {
                "every member" | "every member, in turn" => &self.members,
                "every member, and on a host that returns" => &configured,
                "every other member" => &self.members[1..],
                "one member" => &self.members[..1],
                "the new host" | "the host that returns" => arriving,
                "the host that leaves" => gone,
                "monitor" => &[MONITOR],
                other => panic!("unknown hosts {other:?}"),
            };
            assert_ne!(hosts, [0; 0], "{block:?}");
            for &n in hosts {
                let (machine, is_repeated) = (self.host(n), hosts.last() == Some(&n));
                for block in [block].into_iter().chain(after_boot) {
                    for is_second in [false, true].into_iter().take(1 + usize::from(is_repeated)) {
                        let output = machine.expect(&script(block));
                        if is_second && block.script.contains("force-leave") {
                            assert!(output.contains("has already been removed"), "{output}");
                        }
                        if block.script.contains("systemctl reboot") {
                            machine.boot();
                            machine.expect("convoke health --wait 2m");
                        }
                    }
                }
                if block.hosts().ends_with("in turn") {
                    let tags = self.host(n).expect("convoke tags list");
                    assert!(
                        tags.contains("web_port=8080"),
                        "host{n} is not back: {block:?}"
                    );
                }
            }
        }
    }
}

pub(super) fn address(n: u8) -> String {
    format!("10.0.0.{n}")
}

fn pack_release(folder: &Path, program: Program) {
    let mut pack = Command::new("sh");
    pack.args(["-ec", PACK]).arg(artifact("convoke"));
    run(pack
        .arg(repository().join("cli/deploy"))
        .arg(format!("{program:?}"))
        .current_dir(folder))
    .expect_code(0);
}
