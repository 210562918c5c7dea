//! What each route takes.
//!
//! The OpenAPI document says the same, and a test compares the two. The agent does not read it from there,
//! because building that document would add two megabytes to its memory for good.

use axum::http::Method;

/// The inputs of one method and route.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Inputs<'a> {
    operation: &'a str,
    /// The names of the query parameters, separated by a comma and a space.
    pub(super) parameters: &'a str,
    pub(super) has_body: bool,
}

const ALL: &[Inputs<'_>] = &[
    bare("GET /livez", ""),
    bare("GET /metrics", ""),
    bare("GET /readyz", "holds"),
    body("POST /v1/calls/{name}/{handler}", "timeout"),
    bare("GET /v1/cluster/credentials", ""),
    body("POST /v1/cluster/discovery", ""),
    bare("GET /v1/cluster/fingerprints", ""),
    body("POST /v1/cluster/force-leave", "without_quorum"),
    body("POST /v1/cluster/join", ""),
    bare("POST /v1/cluster/leave", "force"),
    body("POST /v1/cluster/maintenance", ""),
    bare("POST /v1/cluster/measure", "markers, sample, timeout"),
    body("POST /v1/cluster/removals", "without_quorum"),
    body("POST /v1/cluster/safe-to-stop", ""),
    body("POST /v1/diagnose", ""),
    bare("GET /v1/elections", "stale"),
    bare("POST /v1/elections-floor", "token"),
    bare("GET /v1/elections-watch", "stale"),
    bare("GET /v1/elections/{election}", "stale"),
    bare("POST /v1/elections/{election}/campaign", "lease"),
    bare("POST /v1/elections/{election}/renew", "token, id"),
    bare("POST /v1/elections/{election}/resign", "token, id"),
    bare("GET /v1/events", "filter, reply, since"),
    body("POST /v1/holds", ""),
    body("POST /v1/holds/{id}", ""),
    bare("DELETE /v1/holds/{id}", ""),
    bare(
        "GET /v1/kv",
        "prefix, owner, owned, limit, after, after_owner, stale",
    ),
    body("POST /v1/kv", "without_quorum"),
    bare("GET /v1/kv-conflicts", ""),
    bare("GET /v1/kv-watch", "prefix, stale"),
    bare("GET /v1/kv/{key}", "owner, stale"),
    body("PUT /v1/kv/{key}", "owned, without_quorum"),
    bare("DELETE /v1/kv/{key}", "owned, without_quorum"),
    bare("GET /v1/maintenance", ""),
    body("POST /v1/maintenance", ""),
    bare(
        "GET /v1/members",
        "name, state, tag, stale, forgotten, limit, after",
    ),
    bare("GET /v1/members/{name}", ""),
    bare("GET /v1/members/{name}/why", ""),
    bare("GET /v1/node", ""),
    bare("GET /v1/openapi.json", ""),
    bare(
        "GET /v1/owners/{key}",
        "count, service, tag, prefer_local_zone, stale",
    ),
    body("POST /v1/queries/{name}", "tag, timeout"),
    body("POST /v1/replies/{id}", "failed"),
    bare("GET /v1/safe-to-stop", ""),
    body("POST /v1/secret/rotate", ""),
    bare("GET /v1/secret/rotation", ""),
    bare("GET /v1/services", "tag, all, stale"),
    bare("GET /v1/services-pending", "all"),
    bare("GET /v1/services/{name}", "tag, all, stale"),
    bare("GET /v1/status", "members"),
    bare("POST /v1/stop", "wait"),
    bare("GET /v1/tags", ""),
    body("POST /v1/tags", ""),
    bare("GET /v1/targets", "service, tag, all, stale"),
    body("POST /v1/user-events/{name}", "without_quorum"),
];

impl Inputs<'static> {
    /// `route` is the router's pattern.
    pub(super) fn of(method: &Method, route: &str) -> Option<&'static Self> {
        let method = if method == Method::HEAD {
            &Method::GET
        } else {
            method
        };
        // The document has no wildcards.
        let operation = format!("{method} {}", route.replace("{*", "{"));
        ALL.iter().find(|it| it.operation == operation)
    }

    pub(super) fn takes(&self, parameter: &str) -> bool {
        !parameter.is_empty() && self.parameters.split(", ").any(|it| it == parameter)
    }
}

const fn bare<'a>(operation: &'a str, parameters: &'a str) -> Inputs<'a> {
    Inputs {
        operation,
        parameters,
        has_body: false,
    }
}

const fn body<'a>(operation: &'a str, parameters: &'a str) -> Inputs<'a> {
    Inputs {
        has_body: true,
        ..bare(operation, parameters)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;
    use crate::agent::api::openapi;

    #[test]
    fn the_table_agrees_with_the_openapi_document() {
        let document = serde_json::to_value(openapi::annotations()).unwrap();
        let mut count = 0;
        for (route, operations) in document["paths"].as_object().unwrap() {
            for (method, described) in operations.as_object().unwrap() {
                let parameters = described["parameters"].as_array().into_iter().flatten();
                let in_query = parameters.filter(|it| it["in"] == "query");
                let names: Vec<_> = in_query.filter_map(|it| it["name"].as_str()).collect();
                let method = method.to_uppercase();
                let expected = Inputs {
                    operation: &format!("{method} {route}"),
                    parameters: &names.join(", "),
                    has_body: described["requestBody"] != Value::Null,
                };
                assert_eq!(Inputs::of(&method.parse().unwrap(), route), Some(&expected));
                count += 1;
            }
        }
        assert_eq!(ALL.len(), count);
    }
}
