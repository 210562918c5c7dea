//! Tokens and operator commands, from a browser on another host.

use convoke_tests::server::{Authority, Nginx};
use convoke_tests::{Cut, Network, Node};

use super::browser::{Browser, FORCE_LEAVE, PHONE, operator_link, tile};

#[test]
fn commands_need_the_operator_token_and_confirmation() {
    let network = Network::new(2);
    let address = format!("{}:8080", Network::address(1));
    let node = network
        .launch(1)
        .env("CONVOKE_HTTP_LISTEN", &address)
        .with_long_probe_timeout()
        .start();
    let peer = network.launch(2).with_long_probe_timeout().start();
    let page = &mut Browser::open(network.host(2), &format!("http://{address}/"));

    page.sees("#lost", "requires a token");
    page.click_button("Enter token…");
    page.submit("#dialog-token", "not-the-token-of-this-node");
    page.sees("#dialog-error", "The token is wrong. Nothing has changed.");
    page.lacks("#cluster");
    page.fill("#dialog-token", "another");
    page.lacks("#dialog-error");
    page.submit("#dialog-token", &node.http_read_token());
    page.sees("#counts", "alive 1");
    for theme in ["Light", "Dark"] {
        page.choose("#theme", theme);
        page.audit();
    }

    page.click_button("Join…");
    page.sees("#dialog-text", &format!("{} will leave", node.name));
    page.sees("#dialog-text", "no cluster-wide keys");
    page.sees("#dialog-text", "To add a host to this cluster");
    page.lacks("#dialog-text:has-text('exception')");
    page.fill("#dialog-node", &peer.name);
    page.submit("#dialog-token", &node.http_read_token());
    page.sees("#dialog-error", "read-only");
    node.expect_alone();
    page.submit("#dialog-token", &node.http_token());
    page.lacks("#dialog");
    Node::wait_until_one(&[&node, &peer]);

    back_out_of_a_removal_on_a_phone(page, &peer);
    Node::wait_until_one(&[&node, &peer]);
    page.click(&tile(&peer.name));
    page.click_button("Force leave…");
    page.sees("#dialog-text", "removed on every member");
    page.click_button("Remove");
    page.sees("#detail", "was removed");
    page.lacks(&tile(&peer.name));
    page.sees("#detail:focus-within", "Not in the cluster");

    page.lacks("#leave");
    page.click_button("Forget token");
    page.sees("#lost", "requires a token");

    // The removed node is alone too, but only a leave makes it a cluster of one.
    page.visit(&operator_link(&peer));
    page.sees("#alerts", "out of its cluster");
    page.sees("#counts", "alive 1");
    page.click_button("Leave…");
    page.click_button("Leave");
    page.sees("#results", "Left the cluster");
    page.lacks("#leave");
    page.sees(".masthead:focus", "");
}

fn back_out_of_a_removal_on_a_phone(page: &mut Browser, peer: &Node) {
    page.resize_to(PHONE);
    page.click(&tile(&peer.name));
    page.survives_a_double_tap(FORCE_LEAVE);
    page.lacks("#dialog-token");
    page.sees("#dialog :focus", "Cancel");
    page.press("Enter");
    page.lacks("#dialog");

    page.click(FORCE_LEAVE);
    page.back();
    page.lacks("#dialog");
    page.lacks("#detail");
    page.press("Escape");
    page.sees("#map:focus", &peer.name);
}

#[test]
fn a_minority_lists_the_other_side_in_natural_order_and_warns_before_a_removal() {
    let network = Network::new(3);
    let nodes = [(1, "n1"), (2, "n9"), (3, "n10")].map(|(n, word)| {
        network
            .launch_named(n, &format!("{word}@{}", Network::address(n)))
            .start()
    });
    Node::form_cluster(&nodes);
    Node::wait_until_voters(&nodes);
    network.cut(&Cut::sides(&[1..=1, 2..=3]));
    let page = &mut Browser::open(network.host(1), &nodes[0].dashboard_link());
    page.sees("[aria-label=Unreachable] p > :nth-child(2)", "n10@");
    page.sees("#quorum strong", "No");
    page.sees("#alerts [data-condition=partition]", "unreachable since");
    page.lacks(r"#alerts p:text-matches('\\dT\\d')");
    page.click(&tile(&nodes[2].name));
    page.survives_a_double_tap(FORCE_LEAVE);
    page.sees(
        "#dialog-text",
        "permanently gone and the cluster runs nowhere else",
    );
    page.sees("#dialog-text", "even if they are the majority");
    page.sees("#dialog-assertion:invalid", "");
    page.click("#dialog-assertion");
    // The link has the read-only token.
    page.sees("#dialog label", "Operator token");
    page.submit("#dialog-token", &nodes[0].http_token());
    page.sees("#detail", "was removed");
    page.lacks(&tile(&nodes[2].name));
    page.sees("#quorum", "1 of 2 voters");
}

#[test]
fn the_page_works_behind_nginx_under_a_sub_path_and_over_tls() {
    let (network, authority) = (Network::new(2), Authority::new());
    let issued = authority.issue("node", Some(Network::address(1).into()));
    let launch = network.launch(1).with_https(&issued);
    let node = launch.env("CONVOKE_HTTP_LISTEN", "0.0.0.0:8443").start();
    let peer = network.launch(2).start();
    let (listen, upstream) = ((Network::address(1), 8080).into(), "https://127.0.0.1:8443");
    let nginx = Nginx::start(Some(network.host(1)), listen, None, upstream);
    let page = &mut Browser::open(network.host(2), &nginx.url);

    page.click_button("Enter token…");
    page.submit("#dialog-token", &node.http_token());
    page.sees("#counts", "alive 1");
    page.click_button("Join…");
    page.submit("#dialog-node", &peer.name);
    page.lacks("#dialog");
    page.sees("#counts", "alive 2");
    page.sees("#events", "joined");
    page.click_button("Leave…");
    node.convoke(&["cluster", "leave"]).expect_code(0);
    page.sees("#dialog-text", "already a single-node cluster");
    page.sees("#dialog-confirm:disabled", "Leave");
    page.click_button("Close");
    page.sees("#events", "This node changed cluster");

    lose_the_responses(page, &node, &peer);
}

fn lose_the_responses(page: &mut Browser, node: &Node, peer: &Node) {
    page.lose_responses();
    page.click_button("Join…");
    page.submit("#dialog-node", &peer.name);
    page.sees("#results :has-text('Joined')", "response was lost");
    Node::wait_until_one(&[node, peer]);
    page.click_button("Dismiss");

    page.click_button("Leave…");
    page.click_button("Leave");
    page.sees("#results :has-text('Left')", "response was lost");
    page.sees("#results code", &format!("cluster join {}", peer.name));
    page.lacks("#dialog");
    node.expect_alone();
}
