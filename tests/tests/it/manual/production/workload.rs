//! What runs throughout the procedures: the page's two units on every member, and a client on the monitor.
//!
//! The programs are in `services`.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use convoke_tests::eventually;

use super::site::{MONITOR, Site, address};
use crate::manual::read;

pub(super) struct Workload {
    /// The `--stop-delay` of the service's `run`.
    stop_delay: &'static str,
    /// How many lines of the client's output have been checked.
    checked: usize,
    /// The acknowledged keys that every member must have.
    keys: BTreeSet<String>,
}

impl Workload {
    pub(super) fn start(site: &Site, stop_delay: &'static str) -> Self {
        let workload = Self {
            stop_delay,
            checked: 0,
            keys: BTreeSet::new(),
        };
        let terms = site.shared("terms");
        fs::write(&terms, "").expect("a writable folder");
        fs::set_permissions(terms, fs::Permissions::from_mode(0o666)).expect("our file");
        for &n in &site.members {
            workload.start_services(site, n);
        }
        wait_until_listed(site);
        tell_agents(site);
        let monitor = site.host(MONITOR);
        monitor.install_program("services/client");
        monitor.install_unit("client", "root", "/usr/local/bin/client");
        monitor.expect("systemctl enable --now client");
        workload
    }

    /// Installs and starts the units, as the production page says. Only the times of `run` differ.
    pub(super) fn start_services(&self, site: &Site, n: u8) {
        let units = site.production.code("Services under systemd", "ini");
        let [web, lead] = &units[..] else {
            panic!("{units:?}");
        };
        let web = web.replace("convoke@10.0.0.1", &format!("convoke@{}", address(n)));
        let times = format!("--check-interval 300ms --stop-delay {}", self.stop_delay);
        let web = web.replace("convoke run ", &format!("convoke run {times} "));
        let (joined, machine) = (web.replace("\\\n", " "), site.host(n));
        let run = joined.lines().find(|it| it.starts_with("ExecStart="));
        let billing = joined.replace(run.expect("a command"), lead);
        for (name, unit) in [("web", &web), ("billing", &billing)] {
            machine.install_program(&format!("services/{name}"));
            machine.write(&format!("etc/systemd/system/{name}.service"), unit);
        }
        machine.expect("systemctl enable --now web billing");
    }

    /// Asserts that nothing was lost since the last check, that no leaders overlapped, and that one leads.
    pub(super) fn check(&mut self, site: &Site, step: &str) {
        let mut lines = self.next_lines(site);
        lines.retain(|line| !line.starts_with("wrote "));
        assert_eq!(lines, [""; 0], "{step}");
        self.check_state(site, step);
    }

    /// Like [`Self::check`], but excuses failed requests, and the latest writes to the `lost` hosts.
    pub(super) fn check_after_loss(&mut self, site: &Site, lost: &[u8], step: &str) {
        for line in self.next_lines(site) {
            match Vec::from_iter(line.split(' '))[..] {
                ["wrote", key, agent, ..] if lost.iter().any(|&n| address(n) == agent) => {
                    self.keys.remove(key);
                }
                // Without a majority no write is acknowledged, so the client has no key to miss.
                ["wrote", ..] | ["lost", "a", "request" | "resolve:" | "write:", ..] => {}
                _ => panic!("{step}: {line}"),
            }
        }
        self.check_state(site, step);
    }

    /// Waits until the client has made a whole turn with the current members, and returns its new output.
    fn next_lines(&mut self, site: &Site) -> Vec<String> {
        wait_until_listed(site);
        tell_agents(site);
        let log = site.host(MONITOR).path("var/lib/client.log");
        let writes = |text: &str| text.matches("wrote ").count();
        let before = writes(&read(&log));
        let text = eventually("the client writes", || {
            let text = read(&log);
            let is_whole = writes(&text) >= before + 2 && text.ends_with('\n');
            if is_whole { Ok(text) } else { Err(text) }
        });
        let lines = Vec::from_iter(text.lines().skip(self.checked).map(str::to_owned));
        self.checked += lines.len();
        let written = lines.iter().filter_map(|it| it.strip_prefix("wrote "));
        let keys = written.filter_map(|it| it.split(' ').next());
        self.keys.extend(keys.map(str::to_owned));
        lines
    }

    pub(super) fn check_state(&self, site: &Site, step: &str) {
        for machine in site.member_hosts() {
            eventually(&format!("{step}: a member has every key"), || {
                let listed = machine.expect("convoke kv list");
                let held =
                    BTreeSet::from_iter(listed.lines().filter_map(|it| it.split(' ').next()));
                let mut keys = self.keys.iter();
                let missing = keys.find(|key| !held.contains(key.as_str()));
                missing.cloned().map_or(Ok(()), Err)
            });
        }
        eventually(&format!("{step}: the job runs"), || {
            let terms = read(&site.shared("terms"));
            assert!(!terms.contains("overlapping"), "{step}: {terms}");
            let field = |n| {
                let fields = terms.lines().filter_map(move |it| it.split(' ').nth(n));
                fields.map(|it| it.parse::<u64>().expect("a number"))
            };
            assert!(field(1).is_sorted_by(|a, b| a < b), "{step}: {terms}");
            let runs = field(1).zip(field(2)).last().is_some_and(|(token, id)| {
                let probe = format!("grep -qzx CONVOKE_FENCING_TOKEN={token} /proc/{id}/environ");
                (site.member_hosts()).any(|it| it.shell(&probe).code == Some(0))
            });
            runs.ok_or(terms)
        });
    }
}

/// Waits until every member's DNS lists exactly the members.
fn wait_until_listed(site: &Site) {
    let members = BTreeSet::from_iter(site.members.iter().map(|&n| address(n)));
    for machine in site.member_hosts() {
        eventually("DNS lists the service on every member", || {
            let run = machine.shell("dig @127.0.0.1 -p 8600 +short 8080.web_port.tag.convoke");
            let listed = BTreeSet::from_iter(run.stdout.lines().map(str::to_owned));
            (listed == members).ok_or(run.stdout)
        });
    }
}

/// Gives the client the members' addresses and tokens.
pub(super) fn tell_agents(site: &Site) {
    let line = |&n: &u8| {
        let file = format!("var/lib/convoke/convoke@{}/http.token", address(n));
        [address(n), read(&site.host(n).path(&file)).trim().into()].join(" ")
    };
    let lines = Vec::from_iter(site.members.iter().map(line)).join("\n");
    fs::write(site.shared("agents.new"), lines).expect("a writable folder");
    fs::rename(site.shared("agents.new"), site.shared("agents")).expect("a writable folder");
}
