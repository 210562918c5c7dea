//! The dashboard marks the voters of a cluster that has workers.

use convoke_tests::Network;
use serde_json::json;

use super::browser::{Browser, tile};

#[test]
fn voters_are_marked_only_beside_workers_on_a_map_of_any_size() {
    let network = Network::new(2);
    let voter = network.launch(1).start();
    let url = voter.dashboard_link();
    let page = &mut Browser::open(network.host(1), &url);
    page.sees(&tile(&voter.name), "this node");
    page.lacks("#map .voter");

    let worker = network
        .launch(2)
        .env("CONVOKE_CLUSTER_VOTER", "false")
        .start();
    worker.join(&voter.name);
    page.sees(&tile(&voter.name), "voter");
    page.sees("#map [aria-label=Workers]", &worker.name);
    page.click(&tile(&worker.name));
    page.sees("#detail dd", "worker");
    page.audit();

    page.receives_members(500, &json!({"role": "worker"}));
    page.sees("#map path.voters[d^=M]", "");
    page.fill("#search", "voter");
    page.sees("#matches", "1 of 500");
}
