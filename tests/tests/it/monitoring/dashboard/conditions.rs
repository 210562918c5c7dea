//! The dashboard shows every condition that its node reports.

use convoke_tests::{Network, Node};
use serde_json::json;

use super::browser::{BANNERS, Browser, operator_link, tile};
use crate::monitoring::conditions::{examples, text};

/// The page shows it in the browser's time zone.
const EXAMPLE_TIME: &str = "2026-01-01T00:00:00.000Z";

#[test]
fn every_condition_has_a_banner_with_its_severity_message_and_remedy() {
    let network = Network::new(1);
    let node = network.launch(1).start();
    let page = &mut Browser::open(network.host(1), &node.dashboard_link());
    page.sees("#counts", "alive 1");
    page.lacks(BANNERS);

    page.receives_conditions(&json!(examples()));
    page.click("#alerts [data-condition~=members_failed] summary");
    for condition in examples() {
        let (id, severity) = (text(&condition["id"]), text(&condition["severity"]));
        let banner = format!("#alerts [data-condition~={id}]");
        page.sees(&format!("{banner} h2"), &format!("{severity} · "));
        page.sees(&format!("{banner} h2"), id);
        let details = condition["details"].as_array().into_iter().flatten();
        for part in details.chain([&condition["title"], &condition["message"]]) {
            for piece in text(part).split(EXAMPLE_TIME) {
                page.sees(&banner, piece);
            }
        }
        let remedy = text(&condition["remedy"]).replace('`', "");
        page.sees(&format!("{banner} p"), &remedy);
    }
    page.lacks(&format!("#alerts:has-text('{EXAMPLE_TIME}')"));
    page.lacks("main s");
    page.audit();

    // A remedy may name a path that has backticks.
    let [quoted, stray] = ["ls '/a`b` c'", "Free /a`b, then run `df`"];
    let [first, second] = [&format!("Run `{quoted}`."), stray].map(|remedy| {
        json!({"id": "any", "severity": "info", "title": "", "message": "", "remedy": remedy})
    });
    page.receives_conditions(&json!([first, second]));
    page.sees("#alerts code", quoted);
    page.sees("#alerts", stray);
}

#[test]
fn a_dead_host_has_one_card() {
    let network = Network::new(3);
    let (mut page, nodes) = watch_a_host_die(&network, "1h");
    page.sees(BANNERS, "members_failed, members_missing, no_margin");
    page.sees(BANNERS, &nodes[2].name);
    page.lacks(&format!("{BANNERS} >> nth=1"));
    // Only the message and the remedy name it.
    let name = &nodes[2].name;
    page.lacks(&format!("#alerts p:visible:has-text('{name}') >> nth=2"));
    page.click("#alerts summary");
    page.sees("#alerts details p", "Fewer members than expected");

    // A member's report does not repeat the card until it is asked to.
    let repeated = "#report [data-condition~=members_failed]";
    page.click(&tile(&nodes[0].name));
    page.sees("#report > details > summary", "members_failed");
    page.lacks(repeated);
    page.click("#report > details > summary");
    page.sees(repeated, name);
    page.audit();
}

#[test]
fn a_dead_host_is_reported_and_can_be_removed_after_it_is_reaped() {
    let network = Network::new(3);
    let (mut page, mut nodes) = watch_a_host_die(&network, "1s");
    page.sees("#timeline", "was reaped");
    page.sees(
        "#quorum:has(.icon.suspect)",
        "Yes 2 of 3 voters reachable Members are missing. No margin",
    );
    page.sees(BANNERS, "warning · members_missing, no_margin");
    page.lacks(&format!("{BANNERS} >> nth=1"));

    let dead = tile(&nodes[2].name);
    page.fill("#search", &nodes[2].name);
    page.sees("#matches", "1 of 3");
    page.sees(&dead, "absent");
    page.click(&dead);
    page.audit();
    page.click_button("Force leave…");
    page.click_button("Remove");
    page.lacks("#dialog");
    page.lacks(&dead);
    page.lacks("#alerts:has-text('force-leave')");

    return_after_the_removal(&mut page, &mut nodes[2]);

    // A member is not blamed for the silence of the node that serves the page.
    page.visit(&operator_link(&nodes[0]));
    page.click(&tile(&nodes[1].name));
    nodes[0].kill();
    page.sees("#report", "The node that serves this page did not respond");
}

/// The removed node lacks quorum because it is out of its cluster, which has one remedy.
fn return_after_the_removal(page: &mut Browser, node: &mut Node) {
    let address = format!("{}:8080", Network::address(3));
    node.restart_as(|launch| launch.env("CONVOKE_HTTP_LISTEN", &address));
    page.visit(&format!("http://{address}/#token={}", node.http_token()));
    let card = "#alerts [data-condition~=no_quorum][data-condition~=withdrawn]";
    page.click(&format!("{card} summary"));
    page.sees(card, "out of its cluster");
    page.sees(card, "Stop it, or to rejoin");
    page.lacks("#alerts p:has-text('Stop it, or to rejoin') >> nth=1");
}

/// Opens the page of the first of three nodes, and kills the third.
fn watch_a_host_die(network: &Network, autoclean: &str) -> (Browser, Vec<Node>) {
    let mut nodes = Node::start_all((1..=3).map(|n| {
        let launch = network.launch(n).env("CONVOKE_CLUSTER_EXPECT", "3");
        launch.env("CONVOKE_CLUSTER_AUTOCLEAN", autoclean)
    }));
    Node::form_cluster(&nodes);
    let url = operator_link(&nodes[0]);
    let mut page = Browser::open(network.host(1), &url);
    page.sees("#quorum:has(.icon.alive)", "Yes 3 of 3");
    nodes[2].kill();
    (page, nodes)
}
