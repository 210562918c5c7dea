//! The dashboard shows changes in a cluster of real nodes without a reload of the page.

use convoke_tests::{Cut, Disk, Fleet, Host, Network, Node};

use super::browser::{BANNERS, Browser, LAPTOP, PHONE, tile};

const MARKUP: &str = "<img src=x onerror=alert(1)><s>text</s>";
const UNKNOWN_EVENTS: &str =
    ":\n\nevent: bare\ndata:\n\nevent: novel\ndata: {\"event\":\"novel\"}\n\ndata: {}\n\n";

#[test]
fn the_page_shows_join_partition_heal_and_kill() {
    let network = Network::new(5);
    let mut nodes = Node::start_all((1..=5).map(|n| {
        let zone = if n <= 3 { "east" } else { MARKUP };
        network
            .launch(n)
            .env("CONVOKE_NODE_TAGS", format!("zone={zone}"))
    }));
    let url = format!("http://{}/", nodes[0].http_address());
    let page = &mut Browser::open(network.host(1), &nodes[0].dashboard_link());
    page.sees("#counts", "alive 1");

    for node in &nodes[1..] {
        node.join(&nodes[0].name);
        page.sees(&tile(&node.name), "alive");
        page.sees("#timeline", &format!("{} joined", node.name));
        if node.name == nodes[1].name {
            page.focus(&format!("#timeline [data-member='{}']", node.name));
        }
        page.sees("#timeline button:focus", &nodes[1].name);
    }
    Node::wait_until_voters(&nodes);
    page.sees("#quorum", "Yes 5 of 5");
    page.sees("#latency", "Median");

    use_the_keyboard(page, &url);
    partition_and_heal(page, &network);

    switch_off_in_maintenance(page, &mut nodes[1]);
    page.resize_to(PHONE);
    page.scroll_to_top();
    page.click("[data-state=failed]");
    page.sees_on_screen("#matches", "1 of 5");
    page.sees_on_screen(&tile(&nodes[1].name), "failed");
    page.resize_to(LAPTOP);
    page.click(&tile(&nodes[1].name));
    page.sees("#detail li", &format!("{} failed", nodes[1].name));
    page.sees("#detail li", "declared");
    page.sees("#detail dd", "maintenance");

    lose_the_node(page, &mut nodes[0]);
}

#[test]
fn the_page_of_a_single_node_shows_its_leaders_disk_checks_and_maintenance() {
    let (network, disk) = (Network::new(1), Disk::new());
    let health = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&health, "<s>fine</s>").unwrap();
    let checks = format!(
        "{{web = {{command = 'cat {}', interval = '500ms', timeout = '1m', tags = ['role=web']}}}}",
        health.path().display()
    );
    let launch = network.launch(1).env("CONVOKE_NODE_CHECKS", checks);
    let launch = launch.env("CONVOKE_CLUSTER_EXPECT", "1");
    let node = launch.on_disk(&disk).start();
    // The output of a check needs the operator token, which this link has.
    let link = node.convoke(&["dashboard"]);
    let page = &mut Browser::open(network.host(1), link.expect_code(0).stdout.trim());
    follow_a_leader_among_unknown_events(page, &node);
    fail_and_heal_the_disk(page, &node, &disk);
    show_a_check_and_a_maintenance_as_text(page, &node);
    drop(health);
    page.sees(
        "#timeline",
        "has a failing check, and withdrew the tag role",
    );
}

#[test]
fn tiles_show_similar_names_in_full_at_every_width() {
    let (fleet, host) = (Fleet::new(), Host::new());
    let long = "convoke-billing-eastern-region-node";
    let launch = |n| {
        fleet
            .launch_named(&format!("{long}{n}@127.0.0.1"))
            .on(&host)
    };
    let nodes = Node::start_all((1..=2).map(launch));
    Node::form_cluster(&nodes);
    let page = &mut Browser::open(&host, &nodes[0].dashboard_link());
    for width in [390, 1024, 1280, 1920] {
        page.resize(width);
        for node in &nodes {
            page.sees(&tile(&node.name), &node.name);
        }
        page.sees_all_of("#map .tile > :first-child");
    }
}

fn follow_a_leader_among_unknown_events(page: &mut Browser, node: &Node) {
    page.receives_stream_opening(UNKNOWN_EVENTS);
    page.reload();
    page.sees("#counts", "alive 1");
    page.lacks("#leaders");
    // The command ends when its input is closed.
    let mut lead = node.command(&["lead", "billing", "--", "cat"]);
    let mut lead = lead.stdin(std::process::Stdio::piped()).spawn().unwrap();
    page.sees("#leaders", &format!("billing {} token", node.name));
    page.fill("#search", "leader");
    page.sees(&tile(&node.name), "leads billing");
    page.fill("#search", "");
    page.sees("#timeline", &format!("{} leads billing", node.name));
    page.lacks("#timeline li:has-text('novel')");
    page.audit();
    assert!(lead.wait().unwrap().success());
    page.sees("#timeline", "no longer leads billing");
    page.lacks("#leaders");

    node.convoke(&["tags", "set", "later=yes"]).expect_code(0);
    page.reload();
    let rows = "#timeline li:has-text('set the tag later') ~ li:has-text('no longer leads') ~ li";
    page.sees(rows, &format!("{} leads billing", node.name));
    page.lacks("#timeline li:has-text('leads billing') >> nth=2");
}

fn fail_and_heal_the_disk(page: &mut Browser, node: &Node, disk: &Disk) {
    disk.fail();
    node.convoke(&["kv", "put", "key", "value"]).expect_code(4);
    page.sees("#alerts", "cannot write to its disk");
    disk.heal();
    page.lacks(BANNERS);
}

fn show_a_check_and_a_maintenance_as_text(page: &mut Browser, node: &Node) {
    page.sees("#alerts ~ #checks", "web passing");
    page.sees("#checks", "[role=web] <s>fine</s>");
    let reason = "<s>disk</s> `a` and `convoke stop`";
    let enabled = node.convoke(&["maintenance", "enable", "--reason", reason]);
    enabled.expect_code(0);
    page.sees("#alerts", "This node is in maintenance");
    page.sees("#alerts", reason);
    page.sees(
        "#timeline",
        "went into maintenance, and withdrew the tag role",
    );
    page.lacks("main s");
    page.audit();
    node.convoke(&["maintenance", "disable"]).expect_code(0);
    page.sees("#timeline", "ended its maintenance, and set the tag role");
}

fn use_the_keyboard(page: &mut Browser, url: &str) {
    page.press("/ I M G");
    page.sees("#matches", "2 of 5");
    page.has_url(&format!("{url}#search=IMG"));
    page.press("Tab Tab Home ArrowRight Enter");
    page.sees("#detail:focus h2", &Network::name(5));
    page.sees("#detail", MARKUP);
    page.sees("#map", MARKUP);
    page.lacks("main img, main s");
    page.press("Escape");
    page.sees("#map:focus", &Network::name(4));
    page.lacks("#detail");
    page.press("Enter");
    page.sees("#detail:focus h2", &Network::name(5));
    page.back();
    page.sees("#map:focus", &Network::name(4));
    page.lacks("#detail");
    page.has_url(&format!("{url}#search=IMG"));
    // Back keeps a search that was typed after earlier details were closed.
    page.press("Enter");
    page.sees("#detail:focus h2", &Network::name(5));
    page.press("Escape");
    page.fill("#search", "img");
    page.press("Tab Tab Home ArrowRight Enter");
    page.sees("#detail:focus h2", &Network::name(5));
    page.back();
    page.lacks("#detail");
    page.has_url(&format!("{url}#search=img"));
    page.fill("#search", "");
    for n in 1..=3 {
        page.click(&tile(&Network::name(n)));
        page.has_history_entries(2);
        page.click_button("Close");
        page.has_url(url);
    }
}

fn partition_and_heal(page: &mut Browser, network: &Network) {
    network.cut(&Cut::sides(&[1..=3, 4..=5]));
    page.sees("#alerts", "Network partition");
    for n in 1..=5 {
        let side = if n <= 3 { "This side" } else { "Unreachable" };
        page.sees(&format!("[aria-label='{side}']"), &Network::name(n));
    }
    // The two unreachable voters yield their seats.
    page.sees("#quorum", "Yes 3 of 3");
    network.mend();
    page.sees("#timeline", "Partition healed");
    page.sees("#counts", "alive 5");
    page.lacks(BANNERS);
}

fn switch_off_in_maintenance(page: &mut Browser, node: &mut Node) {
    node.convoke(&["maintenance", "enable"]).expect_code(0);
    page.sees("#timeline", &format!("{} went into maintenance", node.name));
    node.kill();
    page.sees(&tile(&node.name), "failed");
    page.sees(&tile(&node.name), "maintenance");
    page.sees("#counts", "not serving 0");
}

/// The page must notice the loss of its node both when the connection stays open (a freeze) and when
/// it closes (a kill).
fn lose_the_node(page: &mut Browser, node: &mut Node) {
    let banner = format!("Lost connection to {}", node.name);
    node.freeze();
    page.sees("#lost", &banner);
    node.thaw();
    page.sees("#connection", "Live");
    node.kill();
    page.sees("#lost", &banner);
    node.restart();
    page.sees("#connection", "Live");
    page.lacks("#lost .alert");
}
