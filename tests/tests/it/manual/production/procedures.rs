//! Follows the manual's scripts on the production page's three hosts, and after growing to five.
//!
//! The [`Workload`] runs throughout. The procedures are divided among tests that run side by side.

use convoke_tests::{eventually, require};
use serde_json::Value;

use super::machine::Machine;
use super::page::{self, Block, Page};
use super::site::{MONITOR, Program, Site, address};
use super::workload::{Workload, tell_agents};
use crate::manual::read;

const ADD: &str = "Add a host";
const REMOVE: &str = "Remove a host";
const BRING_BACK: &str = "Bring a removed host back";
const UPDATE_ADDRESSES: &str = "Update the firewall and the seeds";
const CONFIGURE: &str = "Change the configuration";
const ROTATE_TOKEN: &str = "Rotate a token";
const ROTATE_SECRET: &str = "Rotate the secret";
const HTTPS: &str = "Turn on HTTPS";
const REBOOT: &str = "Reboot hosts in turn";
const UPGRADE: &str = "Upgrade the package";
const ROLLING_UPGRADE: &str = "Rolling upgrade";
const RECOVER: &str = "Recovering quorum";

/// The service stops at once, so that only a procedure's own steps protect its requests.
const NO_DELAY: &str = "0s";
/// The default, on which a restart of the service's unit relies.
const DEFAULT_DELAY: &str = "5s";

#[test]
fn the_pages_have_no_other_procedure() {
    let page = Page::open("procedures.md");
    let tested = [
        CONFIGURE,
        ROTATE_TOKEN,
        HTTPS,
        REBOOT,
        super::rack::HEADING,
        UPGRADE,
    ];
    assert_eq!(page.headings().collect::<Vec<_>>(), tested);
    let blocks = tested.map(|section| page.blocks(section)).concat();
    assert_eq!(page.all_blocks(), blocks);

    let page = Page::open("members.md");
    let tested = [ADD, REMOVE, BRING_BACK, UPDATE_ADDRESSES];
    let blocks = tested.map(|section| page.blocks(section)).concat();
    assert_eq!(page.all_blocks(), blocks);

    for (name, section) in [
        ("quorum.md", RECOVER),
        ("upgrades.md", ROLLING_UPGRADE),
        ("rotation.md", ROTATE_SECRET),
    ] {
        let page = Page::open(name);
        assert_eq!(page.all_blocks(), page.blocks(section));
    }
}

/// A reader who jumps to a section finds an example for each variable of its blocks there.
#[test]
fn each_procedure_explains_its_variables() {
    for name in [
        "procedures.md",
        "members.md",
        "quorum.md",
        "large-fleets.md",
        "rotation.md",
        "upgrades.md",
    ] {
        let page = Page::open(name);
        for heading in page.headings() {
            let text = page.section(heading);
            for block in page.blocks(heading) {
                for rest in block.script.split('$').skip(1) {
                    let variable: String =
                        rest.chars().take_while(char::is_ascii_uppercase).collect();
                    assert!(
                        variable.is_empty() || text.contains(&format!("{variable}=")),
                        "{name}, {heading}: {variable}"
                    );
                }
            }
        }
    }
}

#[test]
fn three_hosts_rotate_their_tokens_and_upgrade() {
    rotate_tokens_and_upgrade(3);
}

#[test]
#[ignore = "long: the same procedures run on three hosts"]
fn five_hosts_rotate_their_tokens_and_upgrade() {
    rotate_tokens_and_upgrade(5);
}

#[test]
fn three_hosts_change_their_configuration_and_reboot() {
    configure_and_reboot(3);
}

#[test]
#[ignore = "long: the same procedures run on three hosts"]
fn five_hosts_change_their_configuration_and_reboot() {
    configure_and_reboot(5);
}

#[test]
fn three_hosts_shrink_rotate_the_secret_and_recover() {
    Cluster::of(3, NO_DELAY).change_members();
}

#[test]
#[ignore = "long: the same procedures run on three hosts"]
fn five_hosts_shrink_rotate_the_secret_and_recover() {
    Cluster::of(5, NO_DELAY).change_members();
}

fn rotate_tokens_and_upgrade(size: u8) {
    let mut cluster = Cluster::of(size, DEFAULT_DELAY);
    cluster.rotate_tokens();
    cluster.restart_by(UPGRADE);
    cluster.restart_by(ROLLING_UPGRADE);
}

fn configure_and_reboot(size: u8) {
    let mut cluster = Cluster::of(size, NO_DELAY);
    cluster.configure();
    cluster.restart_by(REBOOT);
}

struct Cluster {
    site: Site,
    workload: Workload,
}

impl Cluster {
    fn of(size: u8, stop_delay: &'static str) -> Self {
        require("dig");
        let mut site = Site::new(Program::Linked);
        for section in ["Install", "Secret", "Seeds", "Firewall"] {
            site.follow(section);
        }
        // The client is on another host, so that it outlasts every member.
        for machine in site.member_hosts() {
            edit(machine, r#"s/^listen = "127.0.0.1"/listen = "0.0.0.0"/"#);
        }
        site.follow("Start");
        let workload = Workload::start(&site, stop_delay);
        let mut cluster = Self { site, workload };
        for n in 4..=size {
            cluster.add(n);
        }
        cluster
    }

    /// Runs a procedure that must restart every agent.
    fn restart_by(&mut self, section: &str) {
        let before = self.agents();
        self.perform(section);
        assert!(self.agents().iter().all(|id| !before.contains(id)));
    }

    fn change_members(&mut self) {
        // A seed leaves, and misses a rotation.
        self.site.members.retain(|&n| n != 2);
        self.site.perform(&self.blocks(REMOVE), &[], &[2]);
        self.check(REMOVE);
        let old = self.file(2, "secret");
        self.perform(ROTATE_SECRET);
        self.site.perform(&self.blocks(BRING_BACK), &[2], &[]);
        self.site.members.push(2);
        self.check(BRING_BACK);
        for &n in &self.site.members {
            assert!(!self.file(n, "secret").contains(old.trim()), "host{n}");
        }

        let lost = [1, 3];
        self.site.lose(&lost);
        self.site.perform(&self.blocks(RECOVER), &[], &lost);
        self.expect_healthy(RECOVER);
        self.workload.check_after_loss(&self.site, &lost, RECOVER);
        // The new host has the address of one that was removed.
        self.add(1);
        self.turn_on_https();
    }

    fn add(&mut self, n: u8) {
        self.site.install(n);
        self.site.perform(&self.blocks(ADD), &[n], &[]);
        self.workload.start_services(&self.site, n);
        self.site.members.push(n);
        self.check(ADD);
    }

    /// The workload's client speaks only plain HTTP, so this comes last.
    fn turn_on_https(&self) {
        require("openssl");
        for &n in &self.site.members {
            self.site.host(n).expect(
                "openssl req -config /dev/null -x509 -newkey ed25519 -nodes -subj /CN=convoke \
                     -addext subjectAltName=IP:$ADDRESS,IP:127.0.0.1 \
                     -keyout /var/lib/convoke/http.key -out /etc/convoke/http.pem
                 cp /etc/convoke/http.pem /etc/convoke/http-ca.pem",
            );
        }
        self.site.perform(&self.blocks(HTTPS), &[], &[]);
        self.expect_healthy(HTTPS);
        self.workload.check_state(&self.site, HTTPS);
    }

    fn configure(&mut self) {
        let [reload, restart] = self.blocks(CONFIGURE).try_into().expect("two blocks");
        let first = self.site.host(1);
        edit(first, r#"/^\[node\]/a tagz = ["rack=a"]"#);
        let refused = first.shell("systemctl reload convoke");
        refused.expect_code(1);
        first.expect("grep -q '^convoke: .*tagz' /var/lib/convoke.log");
        eventually("the refusal is a condition", || {
            let shown = conditions(first)?;
            let is_shown = shown.iter().any(|it| it["id"] == "reload_refused");
            is_shown.ok_or(format!("{shown:?}"))
        });
        for machine in self.site.member_hosts() {
            edit(machine, "/^tagz/d");
            edit(machine, r#"/^\[node\]/a tags = ["rack=a"]"#);
        }
        self.site.perform(&[reload], &[], &[]);
        self.check("a reload");
        for machine in self.site.member_hosts() {
            machine.expect("convoke health --serving --tag rack=a --wait 2m");
            edit(machine, r#"/^\[dns\]/a ttl = "3s""#);
        }
        let first = self.site.host(1);
        first.expect("systemctl reload convoke");
        eventually("the key that needs a restart is a condition", || {
            let shown = conditions(first)?;
            let is_shown = |it: &Value| it["message"] == "a reload cannot change dns.ttl";
            (shown.iter().any(is_shown)).ok_or(format!("{shown:?}"))
        });
        self.site.perform(&[restart], &[], &[]);
        self.check("a restart");
        for machine in self.site.member_hosts() {
            let query = "dig @127.0.0.1 -p 8600 +noall +answer 8080.web_port.tag.convoke";
            assert_eq!(machine.expect(query).split_whitespace().nth(1), Some("3"));
        }
    }

    fn rotate_tokens(&mut self) {
        require("curl");
        let own = |n, file| self.file(n, &format!("convoke@{}/{file}", address(n)));
        let old = |&n: &u8| {
            [
                self.file(n, "convoke-read.token"),
                own(n, "http.service-token"),
                own(n, "http.token"),
            ]
        };
        let old = Vec::from_iter(self.site.members.iter().map(old));
        self.site.host(MONITOR).expect("mkdir /etc/prometheus");
        let mut blocks = self.blocks(ROTATE_TOKEN);
        let operator = blocks.pop().expect("the block for the operator token");
        self.site.perform(&blocks, &[], &[]);
        for machine in self.site.member_hosts() {
            machine.expect(&operator.script);
            tell_agents(&self.site);
        }
        self.check(ROTATE_TOKEN);
        let monitor = self.site.host(MONITOR);
        let new = read(&monitor.path("etc/prometheus/convoke-read.token"));
        for (&n, old) in self.site.members.iter().zip(old) {
            let status = |token: &str| {
                let url = format!("http://{}:18083/v1/node", address(n));
                monitor.expect(&format!(
                    "curl -so /dev/null -w '%{{http_code}}' -H 'Authorization: Bearer {}' {url}",
                    token.trim()
                ))
            };
            assert_eq!(status(&new), "200", "host{n}");
            assert_eq!(old.map(|it| status(&it)), ["401"; 3], "host{n}");
        }
    }

    fn blocks(&self, section: &str) -> Vec<Block> {
        match section {
            ADD | REMOVE | BRING_BACK => change_of_members(section),
            RECOVER => Page::open("quorum.md").blocks(section),
            ROLLING_UPGRADE => Page::open("upgrades.md").blocks(section),
            ROTATE_SECRET => Page::open("rotation.md").blocks(section),
            _ => self.site.procedures.blocks(section),
        }
    }

    /// Runs a procedure that changes no member.
    fn perform(&mut self, section: &str) {
        self.site.perform(&self.blocks(section), &[], &[]);
        self.check(section);
    }

    #[expect(clippy::print_stderr, reason = "explains a failed test")]
    fn check(&mut self, step: &str) {
        self.expect_healthy(step);
        self.workload.check(&self.site, step);
        eprintln!("done: {step}");
    }

    /// Every member is ready and has no condition, and no agent has exited by itself.
    fn expect_healthy(&self, step: &str) {
        let size = self.site.members.len();
        for machine in self.site.member_hosts() {
            machine.expect(&format!(
                "convoke health --wait 2m && convoke cluster status --wait-size {size} --timeout 1m"
            ));
            eventually(&format!("{step}: a member has no condition"), || {
                let shown = conditions(machine)?;
                shown.is_empty().ok_or(format!("{shown:?}"))
            });
            assert!(!machine.path("var/lib/convoke.failures").exists(), "{step}");
        }
    }

    /// A file in a host's `/var/lib/convoke`.
    fn file(&self, n: u8, name: &str) -> String {
        read(&self.site.host(n).path("var/lib/convoke").join(name))
    }

    /// An identifier of each agent's current run.
    fn agents(&self) -> Vec<String> {
        let id = |machine: &Machine| machine.expect("systemctl show -p InvocationID convoke");
        self.site.member_hosts().map(id).collect()
    }
}

/// The blocks of a section of the members page, with the shared one at the place of the link to it.
fn change_of_members(section: &str) -> Vec<Block> {
    let page = Page::open("members.md");
    let link = "](#update-the-firewall-and-the-seeds)";
    let (before, after) = page.section(section).split_once(link).expect(section);
    let shared = page.blocks(UPDATE_ADDRESSES);
    [page::blocks(before), shared, page::blocks(after)].concat()
}

fn edit(machine: &Machine, script: &str) {
    machine.expect(&format!("sed -i '{script}' /etc/convoke/convoke.toml"));
}

/// The node's conditions, apart from those of a busy machine.
fn conditions(machine: &Machine) -> Result<Vec<Value>, String> {
    let run = machine.shell("convoke cluster status --json");
    let mut status: Value = run.stdout.parse().map_err(|_| run.stderr)?;
    let mut shown: Vec<Value> =
        serde_json::from_value(status["conditions"].take()).expect("a list of conditions");
    shown.retain(|it| it["id"] != "timers_late" && it["id"] != "overloaded");
    Ok(shown)
}
