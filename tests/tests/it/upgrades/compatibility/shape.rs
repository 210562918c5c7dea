//! Compares JSON with the shape of a released response.
//!
//! In a shape, `"<string>"`, `"<integer>"`, `"<number>"` and `"<boolean>"` match any value of that
//! type, and `null` requires only that the field exists. Objects may have additional fields. Each
//! element of an array must match some element of the actual array.

use serde_json::{Value, json};

pub(in crate::upgrades) fn check(actual: &Value, shape: &Value) -> Result<(), String> {
    let matches = match (actual, shape) {
        (Value::Object(actual), Value::Object(fields)) => {
            return fields.iter().try_for_each(|(key, shape)| {
                let value = actual.get(key).ok_or(format!("{key} is missing"))?;
                check(value, shape).map_err(|error| format!("{key}: {error}"))
            });
        }
        (Value::Array(items), Value::Array(shapes)) => shapes
            .iter()
            .all(|shape| items.iter().any(|item| check(item, shape).is_ok())),
        _ => match shape.as_str() {
            Some("<string>") => actual.is_string(),
            Some("<integer>") => actual.is_u64(),
            Some("<number>") => actual.is_number(),
            Some("<boolean>") => actual.is_boolean(),
            _ => shape.is_null() || actual == shape,
        },
    };
    matches.ok_or_else(|| format!("expected {shape}, found {actual}"))
}

#[test]
fn additions_pass_and_removals_and_type_changes_fail() {
    let shape = json!([{"size": "<integer>", "state": "alive", "down": null}]);
    let extended = json!([{}, {"size": 3, "state": "alive", "down": {}, "new": 1}]);
    assert_eq!(check(&extended, &shape), Ok(()));
    for broken in [
        json!([]),
        json!([{"size": 3, "state": "alive"}]),
        json!([{"size": "3", "state": "alive", "down": null}]),
        json!([{"size": 3.5, "state": "alive", "down": null}]),
        json!([{"size": 3, "state": "up", "down": null}]),
    ] {
        assert!(check(&broken, &shape).is_err(), "{broken}");
    }
}
