//! Members that crash, recover or are reaped, and their removal.

use convoke_tests::{Launch, Network, Node, eventually};

use super::browser::{BANNERS, Browser, PHONE, operator_link, tile};

#[test]
fn a_recovered_member_is_not_removed_unawares_and_crashes_are_no_partition() {
    let network = Network::new(3);
    let mut nodes = network.start_cluster_as(|it| it.unhurried().tolerating_silence());
    Node::wait_until_voters(&nodes);
    let page = &mut Browser::open(network.host(1), &operator_link(&nodes[0]));
    let name = nodes[2].name.clone();

    nodes[2].kill();
    page.sees(&tile(&name), "failed");
    page.click(&tile(&name));
    page.click_button("Force leave…");
    page.sees("#dialog-text", "only if it is permanently gone");
    page.lacks("#dialog-assertion");
    nodes[2].restart();
    page.sees("#dialog-text", &format!("{name} has recovered"));
    page.click_button("Remove");
    page.sees("#dialog-change", "The situation has changed");
    page.sees("#dialog-assertion:invalid:focus", "");
    page.resize_to(PHONE);
    page.suits_fingers();
    page.audit();
    Node::wait_until_voters(&nodes);

    page.click("#dialog-assertion");
    page.click_button("Remove");
    let way_back = format!("convoke cluster join {}", nodes[0].name);
    page.sees("#results code", &way_back);
    // This checkbox does not assert `--without-quorum`.
    nodes[0].wait_for_log(&["operator command", "action=\"force-leave\""]);
    eventually("the member learns of its removal", || {
        let size = nodes[2].status()?.cluster.size;
        (size == 1).ok_or(format!("{size} members"))
    });
    nodes[2].join(&nodes[0].name);
    Node::wait_until_voters(&nodes);

    lose_both_peers(page, &mut nodes);
    restart_the_survivor(page, &mut nodes);

    page.click_button("Force leave…");
    let removal = ["cluster", "force-leave", "--without-quorum", &name];
    nodes[0].convoke(&removal).expect_code(0);
    page.sees("#dialog-text", &format!("no longer lists {name}"));
    page.sees("#dialog-confirm:disabled", "Remove");
    page.sees("#quorum", "No 1 of 2 voters reachable");
}

fn lose_both_peers(page: &mut Browser, nodes: &mut [Node]) {
    let mark = nodes[0].events().last().expect("members have joined").seq;
    Node::kill_together(&mut nodes[1..]);
    expect_silence_but_no_partition(&nodes[0], mark);
    let status = nodes[0].api().get("/v1/status").unwrap();
    assert!(status.contains("their agents have crashed"), "{status}");
    assert!(!status.contains("may be running"), "{status}");
    page.reload();
    page.sees(&format!("{BANNERS}[data-condition~=no_quorum]"), "");
    page.lacks("#alerts [data-condition~=partition]");
    page.sees("#detail li", "it crashed");
    page.click_button("Close");
    page.sees("#timeline", "Quorum lost");
    page.lacks("#timeline li:first-child:has-text('Partition')");
}

fn restart_the_survivor(page: &mut Browser, nodes: &mut [Node]) {
    nodes[0].kill();
    nodes[0].restart();
    expect_silence_but_no_partition(&nodes[0], 0);
    page.visit(&operator_link(&nodes[0]));
    page.sees("#alerts [data-condition~=no_quorum]", "Remedy: Start");
    page.sees("#counts", "Failed or absent 2");
    page.lacks("#alerts [data-condition~=partition]");
    page.lacks("#timeline:has-text('Partition')");
    page.click("[data-state=failed]");
    page.sees("#matches", "2 of 3");
    page.click(&tile(&nodes[2].name));
}

/// Looks at the events after `mark`.
fn expect_silence_but_no_partition(node: &Node, mark: u64) {
    eventually("the engine finds that it receives nothing", || {
        let events = node.events_since(mark);
        let found = events.iter().any(|it| it.event == "partition_detected");
        found.ok_or(format!("{events:?}"))
    });
    assert!(node.view().cluster.partition.is_none());
}

#[test]
fn a_reaped_member_can_be_found_after_a_restart_and_removed_once() {
    let network = Network::new(4);
    let reaping = |it: Launch| it.unhurried().env("CONVOKE_CLUSTER_AUTOCLEAN", "1s");
    let mut nodes = network.start_cluster_as(reaping);
    Node::wait_until_voters(&nodes);
    let mut dead = nodes.pop().expect("there are four");
    dead.kill();
    eventually("the member is reaped", || {
        let events = nodes[0].events_of("member_forgotten", &dead.name);
        (!events.is_empty()).ok_or(nodes[0].log())
    });
    nodes[0].terminate();
    nodes[0].restart();
    Node::wait_until_voters(&nodes);

    // No condition misses it, and no event names it.
    let page = &mut Browser::open(network.host(1), &operator_link(&nodes[0]));
    let reaped = tile(&dead.name);
    page.sees("#reaped-filter", "Show 1 reaped");
    page.lacks(&reaped);
    page.fill("#search", &dead.name);
    page.sees(&reaped, "reaped");
    page.sees("#matches", "1 of 4");
    page.fill("#search", "");
    page.click_button("Show 1 reaped");
    page.click(&reaped);
    page.sees("#detail", "Reaped at");
    page.audit();

    page.receives_every_report();
    page.click_button("Force leave…");
    page.click_button("Remove");
    for _ in 0..2 {
        page.sees("#detail", "Not in the cluster: it was removed");
        page.sees("#detail li", &format!("{} was removed", dead.name));
        page.lacks("#detail [data-command]");
        page.lacks(&reaped);
        page.reload();
    }
    page.click_button("Show current members");
    page.sees("#matches", "3");
    page.lacks("#reaped-filter button");
}
