//! Instances that are out of service: every member lists them with their state, and asks only after a change.

use std::collections::BTreeMap;

use convoke::testing::Cluster;
use convoke::{MemberState, Node, View};
use tokio::time::{Instant, sleep};

use crate::common::*;

fn tags(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|it| (it.0.into(), it.1.into())).collect()
}

/// The instances with these tags, each as `web:80 passing`. Then `?` for each member that has not answered.
async fn listed(node: &Node, wanted: &[(&str, &str)]) -> Vec<String> {
    let view = node.view();
    let withheld = node.withheld(&view, secs(3)).await;
    let instances = view.all_instances(&withheld, None, &tags(wanted));
    let described = instances
        .iter()
        .map(|it| format!("{}:{} {}", it.service, it.port, it.state.as_str()));
    let mut lines: Vec<_> = described.collect();
    lines.sort();
    lines.extend(withheld.unanswered.iter().map(|_| "?".into()));
    lines
}

async fn expect(nodes: &[Node], expected: &[&str]) {
    sleep(secs(2)).await;
    for node in nodes {
        assert_eq!(listed(node, &[]).await, expected, "{node:?}");
        let passing = expected.iter().filter(|it| it.ends_with("passing"));
        assert_eq!(
            node.view().instances(None, &tags(&[])).len(),
            passing.count()
        );
    }
}

#[tokio::test(start_paused = true)]
async fn an_instance_keeps_its_place_through_every_state_until_its_host_is_reaped() {
    let (cluster, nodes) = fleet(3, |_| ()).await;
    let node = &nodes[0];
    let web = node
        .hold_tags([("Web_port", "80"), ("v", "1")])
        .await
        .unwrap();
    let canary = node
        .reserve_tags([("Web_port", "81"), ("canary", "on")])
        .unwrap();
    node.update_tags([("db_port", Some("5"))]).await.unwrap();
    expect(&nodes, &["db:5 passing", "web:80 passing"]).await;
    web.set_failing();
    expect(&nodes, &["db:5 passing", "web:80 check-failing"]).await;
    // This changes neither the tags nor the reason in the profile.
    canary.set_failing();
    expect(
        &nodes,
        &[
            "db:5 passing",
            "web:80 check-failing",
            "web:81 check-failing",
        ],
    )
    .await;
    assert_eq!(node.tags(), tags(&[("db_port", "5")]));
    assert_eq!(
        listed(&nodes[1], &[("canary", "on")]).await,
        ["web:81 check-failing"]
    );

    drop(canary);
    web.set_active(true);
    node.set_crashed_tags(vec![
        tags(&[("web_port", "80")]),
        tags(&[("api_port", "9")]),
    ]);
    expect(&nodes, &["api:9 crashed", "db:5 passing", "web:80 passing"]).await;
    node.enable_maintenance("").await.unwrap();
    expect(
        &nodes,
        &[
            "api:9 maintenance",
            "db:5 maintenance",
            "web:80 maintenance",
        ],
    )
    .await;
    node.disable_maintenance().await.unwrap();
    expect(&nodes, &["api:9 crashed", "db:5 passing", "web:80 passing"]).await;

    cluster[0].power_off().await;
    let has_failed = |view: &View| view.count(MemberState::Failed) == 1;
    within(secs(30), nodes[1].wait_for(has_failed)).await;
    expect(
        &nodes[1..],
        &["api:9 failed", "db:5 failed", "web:80 failed"],
    )
    .await;
    nodes[1].set_autoclean(Some(secs(10))).await;
    within(secs(60), nodes[1].wait_for(|view| !has_failed(view))).await;
    expect(&nodes[1..2], &[]).await;
}

#[tokio::test(start_paused = true)]
async fn a_member_is_asked_only_after_a_change_and_one_that_does_not_answer_is_named() {
    let (cluster, nodes) = fleet(3, |_| ()).await;
    let node = &nodes[0];
    let web = node.hold_tags([("web_port", "80")]).await.unwrap();
    let api = node.hold_tags([("api_port", "9")]).await.unwrap();
    let version = node
        .view()
        .member(node.name())
        .unwrap()
        .profile()
        .version
        .clone();
    assert!(!version.as_str().contains("+out"), "{version}");
    cluster.faults().silence(node.rpc_address());
    expect(&nodes, &["api:9 passing", "web:80 passing"]).await;

    web.set_failing();
    let log = Log::capture();
    expect(&nodes[1..2], &["api:9 passing", "?"]).await;
    let began = Instant::now();
    assert_eq!(listed(&nodes[1], &[]).await, ["api:9 passing", "?"]);
    assert_eq!(began.elapsed(), secs(0));
    assert_eq!(log.text().matches("cannot ask a member").count(), 1);

    cluster.faults().unsilence(node.rpc_address());
    sleep(secs(10)).await;
    expect(&nodes, &["api:9 passing", "web:80 check-failing"]).await;
    cluster.faults().silence(node.rpc_address());
    expect(&nodes, &["api:9 passing", "web:80 check-failing"]).await;
    // The last answer still counts, but not for an instance that has ended since.
    drop(api);
    expect(&nodes[1..2], &["web:80 check-failing", "?"]).await;
    drop(web);
    expect(&nodes, &[]).await;
}

#[tokio::test(start_paused = true)]
async fn a_member_without_the_keys_lists_its_instances_as_unready() {
    let cluster = Cluster::new(3);
    cluster.start().await.unwrap();
    cluster.converged(secs(10)).await.unwrap();
    let nodes = cluster.nodes();
    nodes[0].kv().put("mode", "active").await.unwrap();
    sleep(secs(2)).await;
    let rpc = nodes[2].rpc_address();
    cluster[2].stop().await;
    cluster[2].erase();
    cluster.faults().silence(rpc);
    let new = cluster[2].start().await.unwrap();
    let _held = new.hold_tags([("web_port", "80")]).await.unwrap();
    expect(&cluster.nodes(), &[]).await;
    sleep(secs(40)).await;
    assert_eq!(listed(&new, &[]).await, ["web:80 unready"]);
    assert_eq!(listed(&nodes[0], &[]).await, ["?"]);
}

#[tokio::test(start_paused = true)]
async fn a_member_is_restoring_from_its_first_profile_until_its_tags_are_back_or_for_30_s() {
    let (cluster, nodes) = stored_fleet(3).await;
    cluster[0].configure(|options| options.restores_tags = true);
    let is_restoring = |view: &View| view.restoring_members().count() == 1;
    let node = restart(&cluster[0]).await;
    assert!(is_restoring(&node.view()));
    within(secs(5), nodes[1].wait_for(is_restoring)).await;
    let held = node.reserve_tags([("web_port", "80")]).unwrap();
    node.restore_tags(async { held.set_active(true) }).await;
    let view = within(secs(5), nodes[1].wait_for(|view| !is_restoring(view))).await;
    assert_eq!(view.unwrap().instances(None, &tags(&[])).len(), 1);

    let node = restart(&cluster[0]).await;
    within(secs(31), node.restore_tags(std::future::pending())).await;
    within(secs(5), nodes[1].wait_for(|view| !is_restoring(view))).await;
}

#[tokio::test(start_paused = true)]
async fn a_port_tag_that_declares_no_service_is_accepted_with_one_warning() {
    let log = Log::capture();
    let plain = tags(&[("db_port", ""), ("serial_port", "/dev/ttyS0")]);
    let (_cluster, nodes) = apart(1, |options| options.tags = plain.clone()).await;
    log.says(&["db_port=", "declares no service"]).await;
    let _held = nodes[0]
        .hold_tags([("web_port", "8080/tcp")])
        .await
        .unwrap();
    nodes[0].update_tags([("v", Some("1"))]).await.unwrap();
    log.says(&["web_port=8080/tcp", "declares no service"])
        .await;
    assert_eq!(log.text().matches("declares no service").count(), 2);
}
