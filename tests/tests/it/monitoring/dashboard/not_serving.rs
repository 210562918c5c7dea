//! A node's dashboard shows which other members are not serving, and why.

use convoke_tests::{Launch, Network, Node};
use serde_json::json;

use super::browser::{Browser, PHONE, tile};

const LIST: &str = "#not-serving-list";
const REASON: &str = "<s>Größe prüfen</s>";
const CHECKS: &str =
    "{billing-api = {command = 'ls /<s>absent', interval = '500ms', timeout = '2m'}}";
const OUTPUT: &str = "/<s>absent";

/// Three of the members are real. The others are added to the responses.
#[test]
fn among_a_hundred_members_a_peer_shows_a_maintenance_and_a_failing_check_at_every_width() {
    let network = Network::new(3);
    // These names and zones place the two among the generated members.
    let launch = |n, name, zone| {
        let launch = network.launch_named(n, &format!("{name}@{}", Network::address(n)));
        let launch = launch.unhurried().tolerating_silence();
        launch.env("CONVOKE_NODE_TAGS", format!("zone={zone}"))
    };
    let launches = [
        launch(1, "node1", "a"),
        launch(2, "node64", "e"),
        launch(3, "node83", "f").env("CONVOKE_NODE_CHECKS", CHECKS),
    ];
    let nodes = Node::start_all(launches.into_iter());
    Node::form_cluster(&nodes);
    let [peer, paused, failing] = &nodes[..] else {
        unreachable!()
    };
    let page = &mut Browser::open(network.host(1), &peer.dashboard_link());
    page.receives_members(100, &json!({}));
    page.receives_every_report();
    page.sees("#matches", "100");
    page.sees("#counts", "not serving 1");

    // The node holds no tags, so no event announces this.
    let enable = ["maintenance", "enable", "--reason", REASON];
    paused.convoke(&enable).expect_code(0);
    page.sees("#counts", "not serving 2");
    for width in [1440, 360] {
        page.resize(width);
        open_from_the_list(page, paused, "maintenance");
        page.sees_on_screen("#report p", REASON);
        open_from_the_list(page, failing, "check-failing");
        page.sees_on_screen("#report p", "billing-api failing");
        page.sees("#report [data-condition=check_failing]", "billing-api");
        page.sees_all_of("#counts .label, #map .reason, #report");
        page.lacks("main s");
        page.audit();
    }
    page.suits_fingers();
    // These details are higher than the screen.
    page.resize_to(PHONE);
    page.scroll_to_top();
    page.click(&format!("{LIST} [data-member='{}']", failing.name));
    page.sees_on_screen("#detail > header", &failing.name);
    page.click("#counts [data-state=not-serving]");
    page.sees("#matches", "2 of 100");
    // A new page has seen no report.
    page.click_button("Close");
    page.reload();
    for (query, found, other) in [
        ("BILLING-api", failing, paused),
        ("GRO\u{308}SSE pru\u{308}fen", paused, failing),
        ("check-failing", failing, paused),
        ("maintenance", paused, failing),
    ] {
        page.fill("#search", query);
        page.sees(&tile(&found.name), "");
        page.lacks(&tile(&other.name));
        page.sees("#matches", "1 of 100");
    }

    only_the_operator_sees_the_output(page, peer, failing);

    page.click(&tile(&paused.name));
    page.sees("#report", REASON);
    let enable = ["maintenance", "enable", "--reason", "new kernel"];
    paused.convoke(&enable).expect_code(0);
    page.sees("#report", "new kernel");
    paused.convoke(&["maintenance", "disable"]).expect_code(0);
    page.sees("#counts", "not serving 1");
    page.lacks("#report .maintenance");
    page.sees("#report", "conditions");
}

#[test]
fn the_details_say_that_a_member_did_not_answer() {
    let network = Network::new(2);
    let nodes = network.start_cluster_as(Launch::tolerating_silence);
    let url = nodes[0].dashboard_link();
    let page = &mut Browser::open(network.host(1), &url);
    let enable = ["maintenance", "enable", "--reason", REASON];
    nodes[1].convoke(&enable).expect_code(0);
    page.sees(LIST, "maintenance");
    nodes[1].freeze();
    page.click(&tile(&nodes[1].name));
    page.sees("#report", "No report: ");
    page.sees("#detail dd", "maintenance");
    nodes[1].thaw();
    page.receives_every_report();
    page.click("#report [data-refresh-why]");
    page.sees("#report", REASON);
}

#[test]
fn a_large_map_marks_members_with_an_unknown_reason_and_shows_it_as_text() {
    let network = Network::new(1);
    let node = network.launch(1).start();
    let page = &mut Browser::open(network.host(1), &node.dashboard_link());
    page.sees("#counts", "not serving 0");
    page.lacks(LIST);
    page.receives_members(2001, &json!({"state": "alive", "not_serving": REASON}));
    page.sees("#counts", "not serving 2,000");
    page.sees(LIST, &format!("node0@10.0.0.0 {REASON}"));
    page.sees("#map path[fill='url(#not-serving-cells)'][d^=M]", "");
    page.click_button("and 1,992 more");
    page.sees("#matches", "2,000 of 2,001");
    page.lacks("main s");
}

/// The list must name the member on the first screen, and its tile must have the same word.
fn open_from_the_list(page: &mut Browser, member: &Node, word: &str) {
    page.scroll_to_top();
    page.sees_on_screen(&format!("{LIST} p"), &format!("{} {word}", member.name));
    page.sees(&tile(&member.name), word);
    page.click(&format!("{LIST} [data-member='{}']", member.name));
}

fn only_the_operator_sees_the_output(page: &mut Browser, peer: &Node, failing: &Node) {
    page.click(&format!("{LIST} [data-member='{}']", failing.name));
    page.sees("#report", "billing-api failing");
    page.lacks(&format!("#report:has-text('{OUTPUT}')"));
    let (address, token) = (peer.http_address(), peer.http_token());
    page.visit(&format!(
        "http://{address}/#token={token}&member={}",
        failing.name
    ));
    page.sees("#report", OUTPUT);
}
