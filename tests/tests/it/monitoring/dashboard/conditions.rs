//! The dashboard shows every condition that its node reports.

use convoke_tests::Network;
use serde_json::{Value, json};

use super::browser::{BANNERS, Browser};
use crate::monitoring::conditions::{examples, text};

#[test]
fn every_condition_has_a_banner_with_its_severity_message_and_remedy() {
    let network = Network::new(1);
    let node = network.launch(1).start();
    let page = &mut Browser::open(network.host(1), &format!("http://{}/", node.http_address()));
    page.sees("#counts", "alive 1");
    page.lacks(BANNERS);

    page.receives_conditions(&json!(examples()));
    for condition in examples() {
        let (id, severity) = (text(&condition["id"]), text(&condition["severity"]));
        let banner = format!("#alerts [data-condition={id}]");
        page.sees(&format!("{banner} h2"), &format!("{severity} · {id}"));
        let details = condition["details"].as_array().into_iter().flatten();
        for part in details.chain([&condition["title"], &condition["message"]]) {
            page.sees(&banner, text(part));
        }
        page.sees(&banner, &text(&condition["remedy"]).replace('`', ""));
    }
    page.lacks("main s");
    page.audit();

    page.receives_conditions(&Value::Null);
    page.sees("#alerts", "Problems may be missing");
}
