//! Follows "From three hosts to production" on four hosts with the page's addresses.
//!
//! Every `sh` block runs unchanged. The hosts run real systemd, but no SSH server, so `scp` is the
//! stand-in in `production/programs`. The test does what the page asks for in prose.

mod fleet;
mod machine;
mod mistakes;
mod page;
mod procedures;
mod rack;
mod shortages;
mod site;
mod upgrade;
mod workload;

use convoke_tests::{Network, eventually, require};
use serde_json::Value;

use self::page::Page;
use self::site::{MONITOR, MONITOR_PLACE, Program, Site};
use super::read;

const POSTINST: &str = include_str!("../../../../../cli/deploy/debian/postinst");

#[test]
fn the_production_page_runs_as_printed() {
    for program in ["curl", "dig", "prometheus"] {
        require(program);
    }
    let mut site = Site::new(Program::Copied);
    for section in ["Install", "Secret", "Seeds", "Firewall", "Start"] {
        site.follow(section);
    }
    site.expect_firewall();
    site.monitor();

    for &n in &site.members {
        site.start_web_server(n);
    }
    let service = site.production.blocks("A first service");
    site.run(&service[0]);
    eventually("DNS lists the three servers", || {
        let records = site.run(&service[1]);
        (records.matches(" 8080 ").count() == 3).ok_or(records)
    });
    assert!(site.follow("Backup and restore").ends_with("Welcome"));
    site.wait_for_prometheus("rules", "ConvokeMembersMissing", 1);
    site.wait_for_prometheus("targets", "scrapeUrl", 3);

    site.reboot_without_alert();
    site.replace_host3();
    site.perform(&site.procedures.blocks("Upgrade the package"), &[], &[]);
    for machine in site.member_hosts() {
        assert_eq!(machine.expect("convoke kv get shop/banner"), "Welcome");
    }
    site.wait_for_prometheus(
        "query?query=count(last_over_time(convoke_members%5B1h%5D))",
        "value",
        1,
    );
    for block in site.production.all_blocks() {
        assert!(site.done.contains(&block), "{block:?} has not run");
    }
}

impl Site {
    /// The monitor also has an address that the rules do not list.
    fn expect_firewall(&self) {
        let request = |from: &str, limit: u64| {
            let options = format!("--interface {from} --max-time {limit}");
            self.host(MONITOR)
                .shell(&format!("curl -fsS {options} http://10.0.0.1:18083/livez"))
        };
        request("10.0.0.9", 60).expect_code(0);
        // 28 is a timeout.
        request(&Network::address(MONITOR_PLACE).to_string(), 1).expect_code(28);
    }

    fn monitor(&mut self) {
        let monitor = self.host(MONITOR);
        for file in ["prometheus.yml", "alerts.yml"] {
            let installed = self.host(1).path("usr/local/share/convoke");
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
            let run = self.host(MONITOR).shell(&request);
            (run.code == Some(0) && run.stdout.matches(text).count() == times)
                .ok_or(run.stderr + &run.stdout)
        });
    }

    fn start_web_server(&self, n: u8) {
        let machine = self.host(n);
        let command = "python3 -m http.server --bind 127.0.0.1 --directory /usr/local/share 8080";
        machine.install_unit("web", "root", command);
        machine.expect("systemctl enable --now web");
    }

    /// While host3 is down, the rules are evaluated without their waits.
    fn reboot_without_alert(&self) {
        let blocks = self.procedures.blocks("Reboot hosts in turn");
        let [block, after_boot] = blocks.try_into().expect("two blocks");
        let seconds = |text: &str, before: &str| -> u32 {
            let (_, rest) = text.split_once(before).expect(before);
            rest.split([' ', 's'])
                .next()
                .and_then(|it| it.parse().ok())
                .expect(rest)
        };
        let monitor = self.host(MONITOR);
        let config = read(&monitor.path("etc/prometheus/prometheus.yml"));
        assert!(seconds(&block.script, "sleep ") > seconds(&config, "scrape_interval: "));
        let wait_for_series = |query: &str, count: usize| {
            let encoded = Vec::from_iter(query.bytes().map(|it| format!("%{it:02X}"))).concat();
            self.wait_for_prometheus(&format!("query?query={encoded}"), "\"value\"", count);
        };
        wait_for_series(r#"up{instance="10.0.0.3:18083"} == 1"#, 1);
        self.host(3).expect(&block.script);
        wait_for_series(
            "last_over_time(convoke_maintenance[30m]) == 1 unless convoke_maintenance",
            1,
        );
        wait_for_series(r#"convoke_condition{id="members_missing"} == 1"#, 2);
        // A member that has left is a target only until the next discovery. The rules must hold beyond that.
        wait_for_series(r#"up{instance="10.0.0.3:18083"}"#, 0);
        let rules = monitor.expect("curl -fsS http://127.0.0.1:9090/api/v1/rules");
        let rules: Value = rules.parse().expect("JSON");
        let rules = rules["data"]["groups"][0]["rules"]
            .as_array()
            .expect("rules");
        for name in [
            "MembersMissing",
            "NoMargin",
            "MembersFailed",
            "QuorumAtRisk",
            "TargetDown",
        ] {
            let name = format!("Convoke{name}");
            let rule = rules.iter().find(|it| it["name"] == name).expect(&name);
            wait_for_series(rule["query"].as_str().expect("an expression"), 0);
        }
        self.host(3).boot();
        self.host(3).expect(&after_boot.script);
    }

    /// The new host has the same address. The Debian package's script has made its state directory, and
    /// its service was started too early.
    fn replace_host3(&mut self) {
        // The page's reader loses the host long after the last write.
        (self.host(3)).expect("convoke health --safe-to-stop --wait 2m");
        self.lose(&[3]);
        self.install(3);
        self.host(3).write("root/postinst", POSTINST);
        self.host(3).expect(
            "install -m 644 /dev/null /etc/convoke/convoke.toml; rmdir /var/lib/convoke
             sh postinst configure; test -d /var/lib/convoke; systemctl start convoke",
        );
        self.start_web_server(3);
        self.perform(&Page::open("members.md").blocks("Add a host"), &[3], &[]);
        self.members.push(3);
        assert_eq!(self.host(3).expect("convoke kv get shop/banner"), "Welcome");
    }
}
