//! Follows "From three hosts to production" on four hosts with the page's addresses.
//!
//! Every `sh` block runs unchanged. The hosts run real systemd, but no SSH server, so `scp` is the
//! stand-in in `production/programs`. The test does what the page asks for in prose.

mod machine;
mod mistakes;
mod page;
mod procedures;
mod site;
mod workload;

use convoke_tests::{Network, eventually, require};
use serde_json::Value;

use self::site::{MONITOR, MONITOR_PLACE, Program, Site};
use super::read;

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
        (records.matches(" 8080 ").count() == 3)
            .then_some(())
            .ok_or(records)
    });
    assert!(site.follow("Backup and restore").ends_with("Welcome"));
    site.wait_for_prometheus("rules", "ConvokeMembersMissing", 1);
    site.wait_for_prometheus("targets", "scrapeUrl", 3);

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
            (run.stdout.matches(text).count() == times)
                .then_some(())
                .ok_or(run.stderr + &run.stdout)
        });
    }

    fn start_web_server(&self, n: u8) {
        let machine = self.host(n);
        let command = "python3 -m http.server --bind 127.0.0.1 --directory /usr/local/share 8080";
        machine.install_unit("web", "root", command);
        machine.expect("systemctl enable --now web");
    }

    /// The new host has the same address.
    fn replace_host3(&mut self) {
        // The page's reader loses the host long after the last write.
        (self.host(3)).expect("convoke health --safe-to-stop --wait 2m");
        self.lose(&[3]);
        self.install(3);
        self.start_web_server(3);
        self.perform(&self.procedures.blocks("Add a host")[1..], &[3], &[]);
        self.members.push(3);
        assert_eq!(self.host(3).expect("convoke kv get shop/banner"), "Welcome");
    }
}
