//! Tokens and operator commands, from a browser on another host.

use convoke_tests::server::{Authority, Nginx};
use convoke_tests::{Cut, Network, Node};

use super::browser::{Browser, tile};

#[test]
fn commands_need_the_operator_token_and_confirmation() {
    let network = Network::new(2);
    let address = format!("{}:8080", Network::address(1));
    let node = network
        .launch(1)
        .env("CONVOKE_HTTP_LISTEN", &address)
        .start();
    let peer = network.launch(2).start();
    let page = &mut Browser::open(network.host(2), &format!("http://{address}/"));

    page.sees("#lost", "requires a token");
    page.click_button("Enter token…");
    submit(page, "#dialog-token", "not-the-token-of-this-node");
    page.sees("#dialog-error", "token");
    page.lacks("#cluster");
    submit(page, "#dialog-token", &node.http_read_token());
    page.sees("#counts", "alive 1");
    for theme in ["Light", "Dark"] {
        page.choose("#theme", theme);
        page.audit();
    }

    page.click_button("Join…");
    page.sees("#dialog-text", &format!("{} will leave", node.name));
    page.sees("#dialog-text", "keys replace its own");
    submit(page, "#dialog-node", &peer.name);
    page.sees("#dialog-error", "read-only");
    node.expect_alone();
    submit(page, "#dialog-token", &node.http_token());
    page.lacks("#dialog");
    Node::wait_until_one(&[&node, &peer]);

    page.click(&tile(&peer.name));
    page.click_button("Force leave…");
    page.sees("#dialog :focus", "Cancel");
    page.press("Enter");
    page.lacks("#dialog");
    Node::wait_until_one(&[&node, &peer]);
    page.click_button("Force leave…");
    page.sees("#dialog-text", "removed on every member");
    page.click_button("Remove");
    page.sees("#detail", "was removed");
    page.lacks(&tile(&peer.name));
    page.sees("#detail:focus-within", "Not in the cluster");

    page.click_button("Leave…");
    page.click_button("Leave");
    page.sees("#dialog-error", "not in a cluster");
    page.sees("#dialog :focus", "Cancel");
    page.press("Escape");
    page.click_button("Forget token");
    page.sees("#lost", "requires a token");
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
    page.click(&tile(&nodes[2].name));
    page.click_button("Force leave…");
    page.sees(
        "#dialog-text",
        "permanently gone and the cluster runs nowhere else",
    );
    page.sees("#dialog-text", "even if they are the majority");
    page.click_button("Remove");
    page.sees("#dialog-error", "read-only");
    submit(page, "#dialog-token", &nodes[0].http_token());
    page.sees("#dialog-error", "nobody was removed");
    page.click("#dialog-assertion");
    page.click_button("Remove");
    page.sees("#detail", "was removed");
}

fn submit(page: &mut Browser, field: &str, text: &str) {
    page.fill(field, text);
    page.press("Enter");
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
    submit(page, "#dialog-token", &node.http_token());
    page.sees("#counts", "alive 1");
    page.click_button("Join…");
    submit(page, "#dialog-node", &peer.name);
    page.lacks("#dialog");
    page.sees("#counts", "alive 2");
    page.sees("#events", "joined");
    node.convoke(&["cluster", "leave"]).expect_code(0);
    page.sees("#events", "This node changed cluster");
}
