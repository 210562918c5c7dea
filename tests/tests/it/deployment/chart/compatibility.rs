//! Pins what `helm upgrade` and `helm template` need from the chart to replace a released one.
//!
//! `released/` has the default values of each release, and the parts of its objects that an upgrade
//! must keep: their names, the keys of the Secret, the variables in ConfigMaps, and the immutable fields
//! of the StatefulSet.

use serde_json::{Value, json};

use super::{find, render};

/// The default values of each release, and what its chart rendered from them. The chart of 0.1.4
/// differs from that of 0.1.3 only in its version and its alert rules, and so do those of 0.1.6 to 0.1.11
/// from 0.1.5. The charts of 0.2.0 and 0.3.0 have the same values.
const RELEASES: [(&str, &str); 3] = [
    (
        include_str!("released/0.1.2-values.yaml"),
        include_str!("released/0.1.2.json"),
    ),
    (
        include_str!("released/0.1.3-values.yaml"),
        include_str!("released/0.1.3.json"),
    ),
    (
        include_str!("released/0.1.5-values.yaml"),
        include_str!("released/0.1.5.json"),
    ),
];

#[test]
fn released_values_give_objects_that_can_replace_the_released_ones() {
    for (values, released) in RELEASES {
        assert_can_replace(&serde_saphyr::from_str(values).unwrap(), released);
    }
}

/// Without access to the cluster, the chart cannot look up the size of the existing volumes.
#[test]
fn the_default_values_give_objects_that_can_replace_those_of_0_1_3_and_later() {
    for (_, released) in &RELEASES[1..] {
        assert_can_replace(&json!({}), released);
    }
}

/// Checks the `data` of a generated Secret.
pub(super) fn assert_has_released_keys(data: &Value) {
    for (_, released) in RELEASES {
        let released: Value = released.parse().expect("it is JSON");
        for key in super::list(&released["secret_keys"]).filter_map(Value::as_str) {
            assert!(data[key].is_string(), "{key}");
        }
    }
}

fn assert_can_replace(values: &Value, released: &str) {
    let released: Value = released.parse().expect("it is JSON");
    let objects = render("shop", values);
    let names = released["names"].as_object().expect("names by kind");
    // Only an installation generates the Secret.
    for (kind, name) in names.iter().filter(|(kind, _)| *kind != "Secret") {
        assert_eq!(find(&objects, kind)["metadata"]["name"], *name, "{kind}");
    }
    // The pods of the release read these variables whenever a container restarts.
    for (name, variables) in released["variables"].as_object().into_iter().flatten() {
        let is_it = |it: &&Value| it["kind"] == "ConfigMap" && it["metadata"]["name"] == **name;
        let map = objects.iter().find(is_it).expect(name);
        assert_eq!(map["data"], *variables, "{name}");
    }
    let spec = &find(&objects, "StatefulSet")["spec"];
    for (field, value) in released["immutable"].as_object().expect("fields") {
        assert_eq!(spec[field], *value, "{field}");
    }
}
