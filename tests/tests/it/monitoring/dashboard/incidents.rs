//! The commands of the page, when the cluster changes under them or they put data at risk.

use std::process::{Child, Stdio};

use convoke_tests::server::Authority;
use convoke_tests::{Network, Node, eventually};

use super::browser::{Browser, LAPTOP, PHONE, operator_link, tile};
use crate::lifecycle::block_rpc;

#[test]
fn a_removal_is_confirmed_for_what_it_does_now_and_reaches_members_that_are_not_listed() {
    let network = Network::new(3);
    let mut nodes = network.start_cluster();
    Node::wait_until_voters(&nodes);
    let link = operator_link(&nodes[0]);
    let page = &mut Browser::open(network.host(1), &link);
    page.sees("#quorum", "Yes 3 of 3");

    nodes[2].freeze();
    page.click(&tile(&nodes[2].name));
    page.click_button("Force leave…");
    page.sees("#dialog-text", "removed on every member");
    page.lacks("#dialog-assertion");
    page.stop_polling();
    nodes[1].freeze();
    eventually("the node loses quorum", || {
        let cluster = nodes[0].status()?.cluster;
        (!cluster.quorum).ok_or(format!("{cluster:?}"))
    });
    page.click_button("Remove");
    page.sees("#dialog-error", "has changed, so nothing was done");
    page.sees("#dialog-text", "no vote confirms the removal");
    page.sees("#dialog-assertion:invalid", "");
    assert!(nodes[0].view().member(&nodes[2].name).is_some());

    // For this long, the restarted node does not list the members that it waits for.
    Node::kill_together(&mut nodes);
    nodes[0].restart_as(|launch| launch.env("CONVOKE_DETECTOR_SUSPICION_MAX", "30m"));
    page.visit(&link);
    for (node, voters) in [(&nodes[2], "No 1 of 2"), (&nodes[1], "Yes 1 of 1")] {
        page.sees(&tile(&node.name), "absent");
        page.click(&tile(&node.name));
        page.click_button("Force leave…");
        page.sees("#dialog-text", "no vote confirms the removal");
        page.click("#dialog-assertion");
        page.click_button("Remove");
        page.lacks("#dialog");
        page.lacks(&tile(&node.name));
        page.sees("#quorum", voters);
    }
    page.sees("#results", "Only in that case");
}

#[test]
fn over_https_a_join_and_a_leave_say_what_they_cost_and_a_token_is_replaced() {
    let network = Network::new(3);
    let authority = Authority::new();
    let issued = authority.issue("node", Some(Network::address(1).into()));
    let address = format!("{}:8443", Network::address(1));
    let launch = network.launch(1).with_https(&issued);
    let launches = [
        launch.env("CONVOKE_HTTP_LISTEN", &address),
        network.launch(2),
        network.launch(3),
    ];
    let nodes = Node::start_all(launches.into_iter().map(|it| it.unhurried()));
    let [node, former, target] = &nodes[..] else {
        unreachable!()
    };
    let link = format!("https://{address}/#token={}", node.http_token());
    let page = &mut Browser::open(network.host(2), &link);
    page.sees("#counts", "alive 1");
    page.lacks("#leave");

    node.join(&former.name);
    let mut leaders = vec![lead(former, "billing")];
    page.sees(&tile(&former.name), "leads billing");
    page.fill("#search", "BILLING");
    page.sees("#matches", "1 of 2");
    page.fill("#search", "");

    join_slowly(page, node, target);
    // This event follows any that the move has caused.
    leaders.push(lead(target, "payroll"));
    page.sees("#timeline", "leads payroll");
    page.lacks("#timeline li:has-text('no longer leads billing')");
    for mut leader in leaders {
        leader.wait().unwrap();
    }

    keep_the_instructions(page, node, former, target);
    leave_with_the_only_copy(page, &network, node);
    replace_the_token(page, node);
}

/// Leads until its input is closed.
fn lead(node: &Node, election: &str) -> Child {
    let mut lead = node.command(&["lead", election, "--", "cat"]);
    lead.stdin(Stdio::piped())
        .spawn()
        .expect("the command starts")
}

/// The request is never released, so nothing changes.
fn reload_during_a_join(page: &mut Browser, target: &Node) {
    page.click_button("Join…");
    page.sees("#dialog-text", "no cluster-wide keys");
    page.delay_commands();
    page.submit("#dialog-node", &target.name);
    page.sees("#dialog-progress", "cannot be cancelled");
    page.reload();
    page.sees("#results", "No result: Join");
    page.lacks("#results :text('Error')");
    page.click_button("Dismiss");
    page.lacks("#results .card");
}

fn join_slowly(page: &mut Browser, node: &Node, target: &Node) {
    reload_during_a_join(page, target);
    page.click_button("Join…");
    page.sees("#dialog-text", "no cluster-wide keys");
    for key in [&["load", "1", "--owned"][..], &["a", "1"], &["b", "2"]] {
        node.convoke(&[&["kv", "put"], key].concat()).expect_code(0);
    }
    page.sees("#dialog-text", "replace its 2 cluster-wide keys");
    page.sees("#dialog-change", "The situation has changed");
    page.delay_commands();
    page.fill("#dialog-node", &target.name);
    page.survives_a_double_tap("#dialog-confirm");
    page.sees("#dialog-error", "has changed, so nothing was done");
    page.submit("#dialog-node", &target.name);
    page.sees("#dialog-progress", "cannot be cancelled");
    page.click_button("Close");
    page.sees("#results", "Still running: Join");
    page.release_commands();
    page.sees("#results", "replaced this node's 2 cluster-wide keys");
    page.lacks("#results :text('Still running')");
}

fn keep_the_instructions(page: &mut Browser, node: &Node, former: &Node, peer: &Node) {
    let way_back = format!("convoke cluster join {}", former.name);
    page.click_button("Forget token");
    page.sees("#lost", "requires a token");
    page.sees("#results code", "convoke kv import /");
    page.click_button("Enter token…");
    page.submit("#dialog-token", &node.http_token());
    page.lacks("#results:has-text('`')");
    page.click_button(&format!("Copy {way_back}"));
    page.click("#search");
    page.press("Control+V");
    page.has_value("#search", &way_back);
    page.fill("#search", "");
    page.audit();

    page.click(&tile(&peer.name));
    page.sees("#detail button", "Force leave");
    for size in [LAPTOP, PHONE] {
        page.resize_to(size);
        page.keeps_the_focus_in_view();
    }
    page.suits_fingers();
    page.click_button("Dismiss");
    page.lacks("#results .card");
}

fn leave_with_the_only_copy(page: &mut Browser, network: &Network, node: &Node) {
    block_rpc(network, 1);
    node.convoke(&["kv", "put", "c", "3", "--without-quorum"])
        .expect_code(0);
    page.click_button("Leave…");
    page.lacks("#dialog-assertion");
    page.click_button("Leave");
    page.sees("#dialog-error", "may have the only copy of some writes");
    page.sees("#dialog label", "the cluster loses these writes");
    assert_eq!(node.view().cluster.size, 2);
    page.click("#dialog-assertion");
    page.click_button("Leave");
    page.sees("#results", "Left the cluster");
    page.sees("#counts", "alive 1");
    page.lacks("#leave");
}

fn replace_the_token(page: &mut Browser, node: &Node) {
    let old = node.http_token();
    let new: String = old.chars().rev().collect();
    let staged = node.data_dir().join("staged");
    std::fs::copy(node.data_dir().join("http.token"), &staged).expect("the data directory is ours");
    std::fs::write(&staged, &new).expect("the data directory is ours");
    std::fs::rename(staged, node.data_dir().join("http.token"))
        .expect("the data directory is ours");
    page.sees("#lost", "has been replaced");
    page.click_button("Enter token…");
    page.submit("#dialog-token", &old);
    page.sees("#dialog-error", "The token is wrong. Nothing has changed.");
    page.submit("#dialog-token", &new);
    page.sees("#connection", "Live");
}
