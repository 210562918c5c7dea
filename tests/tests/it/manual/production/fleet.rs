//! The commands of "Large fleets", on the cluster of the production page.

use convoke_tests::eventually;
use serde_json::Value;

use super::page::Page;
use super::site::{Program, Site};

#[test]
#[ignore = "takes over 20 s: tests/run --long"]
fn a_running_cluster_gets_workers_and_recovers_from_the_loss_of_its_voters() {
    let page = Page::open("large-fleets.md");
    let [firewall, voter, worker, removal] = &page.all_blocks()[..] else {
        panic!("the test must run every block");
    };
    let mut site = Site::new(Program::Linked);
    for section in ["Install", "Secret", "Seeds", "Firewall", "Start"] {
        site.follow(section);
    }
    // Each block runs twice, as after a lost connection.
    for machine in site.member_hosts() {
        machine.expect(&firewall.script);
        machine.expect(&firewall.script);
    }
    site.expect_firewall();

    // No rule or seed names these hosts. They vote at first.
    for n in [4, 5] {
        site.add_unlisted(n, &firewall.script);
    }
    site.wait_for_voters(5);
    site.host(5).expect("convoke kv put a b");
    for n in [1, 2, 3, 3] {
        site.host(n).expect(&format!("VOTERS=3\n{}", voter.script));
    }
    for n in [4, 5, 5] {
        site.host(n).expect(&worker.script);
    }
    site.wait_for_voters(3);

    for (lost, names, voters) in [
        (&[1, 2][..], "convoke@10.0.0.1 convoke@10.0.0.2", 1),
        (&[3], "convoke@10.0.0.3", 2),
    ] {
        site.lose(lost);
        let survivor = site.host(site.members[0]);
        survivor.expect("while convoke health; do sleep 0.2; done");
        survivor.expect(&format!("LOST='{names}'\n{}", removal.script));
        site.wait_for_voters(voters);
    }
    assert_eq!(site.host(4).expect("convoke kv get a"), "b");
}

impl Site {
    fn add_unlisted(&mut self, n: u8, firewall: &str) {
        self.install(n);
        self.members.push(n);
        for (section, block) in [("Secret", 1), ("Seeds", 0), ("Firewall", 0), ("Start", 0)] {
            self.host(n)
                .expect(&self.production.blocks(section)[block].script);
        }
        self.host(n).expect(firewall);
    }

    fn wait_for_voters(&self, voters: usize) {
        for machine in self.member_hosts() {
            eventually(&format!("{voters} voters give quorum"), || {
                let status = machine.shell("convoke cluster status --json").stdout;
                let cluster = status.parse::<Value>().unwrap_or_default()["cluster"].take();
                let found = (cluster["quorum"] == true, &cluster["voting"]["voters"]);
                (found == (true, &voters.into())).ok_or(status)
            });
        }
    }
}
