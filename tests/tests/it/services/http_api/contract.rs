//! A client that checks every response against the node's OpenAPI document.
//!
//! It is stricter than JSON Schema: an undocumented field or an unknown keyword is an error.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io::BufRead as _;
use std::net::SocketAddr;

use convoke_tests::Node;
use convoke_tests::http::{Request, Response};
use serde_json::{Value, json};

pub(super) struct Api {
    pub(super) address: SocketAddr,
    reader: String,
    document: Value,
    /// The documented paths that have returned a 2xx status.
    pub(super) covered: RefCell<BTreeSet<String>>,
}

impl Api {
    pub(super) fn of(node: &Node) -> Self {
        Self::with_reader(node, node.http_read_token())
    }

    pub(super) fn with_reader(node: &Node, reader: String) -> Self {
        let address = node.http_address();
        Self {
            address,
            document: Request::get("/v1/openapi.json")
                .token(&reader)
                .send(address)
                .json(),
            reader,
            covered: RefCell::default(),
        }
    }

    /// A `GET` request with the read-only token.
    pub(super) fn get(&self, path: &str) -> Request {
        Request::get(path).token(&self.reader)
    }

    /// The documented paths that support `method`, which must be in lower case.
    pub(super) fn paths(&self, method: &str) -> Vec<String> {
        let paths = entries(&self.document["paths"]);
        paths
            .filter(|(_, item)| item.get(method).is_some())
            .map(|(path, _)| path.clone())
            .collect()
    }

    /// Sends a request, and checks the response against the document. For an event stream, the
    /// returned body is the first event.
    #[track_caller]
    pub(super) fn send(&self, request: &Request) -> Response {
        let (mut response, body) = request.open(self.address);
        let mut lines = body.lines().map(|line| line.expect("the body arrives"));
        response.body = match response.header("content-type") {
            Some("text/event-stream") => lines
                .find_map(|line| Some(line.strip_prefix("data: ")?.to_owned()))
                .expect("an event"),
            _ => lines.collect::<Vec<_>>().join("\n"),
        };
        if let Err(error) = self.check(request, &response) {
            panic!("{} {}: {error}\n{response:?}", request.method, request.path);
        }
        response
    }

    #[track_caller]
    pub(super) fn expect(&self, status: u16, request: &Request) -> Response {
        let response = self.send(request);
        assert_eq!(response.status, status, "{request:?}\n{response:?}");
        response
    }

    #[track_caller]
    pub(super) fn expect_problem(&self, status: u16, kind: &str, request: &Request) -> Response {
        let response = self.expect(status, request);
        assert_eq!(
            response.json()["type"],
            format!("urn:convoke:problem:{kind}")
        );
        response
    }

    fn check(&self, request: &Request, response: &Response) -> Result<(), String> {
        let path = request.path.split('?').next().unwrap_or_default();
        let mut templates = entries(&self.document["paths"]).map(|(template, _)| template);
        let template = templates.find(|template| fits(template, path));
        let path = template.map_or(path.to_owned(), String::clone);
        let operation = &self.document["paths"][&path][request.method.to_lowercase()];
        if operation.is_null() {
            return self.validate(
                &self.document["components"]["schemas"]["Problem"],
                &response.json(),
            );
        }
        if response.status == 204 && operation["responses"].get("204").is_some() {
            self.covered.borrow_mut().insert(path);
            return Ok(());
        }
        let media = response
            .header("content-type")
            .and_then(|value| value.split(';').next());
        let media = media.ok_or("no content type")?;
        let content = &operation["responses"][response.status.to_string()]["content"][media];
        let schema = content
            .get("schema")
            .ok_or("undocumented status or content type")?;
        if response.status < 300 {
            self.covered.borrow_mut().insert(path);
        }
        let body = response
            .body
            .parse()
            .unwrap_or_else(|_| json!(response.body));
        self.validate(schema, &body)
    }

    fn validate(&self, schema: &Value, value: &Value) -> Result<(), String> {
        let schema = self.flatten(schema);
        for (keyword, rule) in entries(&schema) {
            let holds = match keyword.as_str() {
                "type" => list(rule).iter().any(|name| has_type(value, name)),
                "enum" => list(rule).contains(value),
                "required" => list(rule)
                    .iter()
                    .all(|key| entries(value).any(|(k, _)| key == k)),
                "minimum" => !value.is_number() || value.as_f64() >= rule.as_f64(),
                "oneOf" => {
                    list(rule)
                        .iter()
                        .filter(|one| self.validate(one, value).is_ok())
                        .count()
                        == 1
                }
                "items" => {
                    list(value)
                        .iter()
                        .try_for_each(|item| self.validate(rule, item))?;
                    true
                }
                "properties" | "additionalProperties" => {
                    for (key, field) in entries(value) {
                        let rule = schema["properties"]
                            .get(key)
                            .or(schema.get("additionalProperties"));
                        self.validate(rule.ok_or(format!("{key} is undocumented"))?, field)?;
                    }
                    true
                }
                "description" | "format" | "propertyNames" => true,
                other => panic!("unsupported schema keyword {other}"),
            };
            if !holds {
                return Err(format!("{value} violates {keyword}: {rule}"));
            }
        }
        Ok(())
    }

    /// Follows `$ref`, and merges the objects of an `allOf`.
    fn flatten(&self, schema: &Value) -> Value {
        if let Some(pointer) = schema["$ref"].as_str() {
            return self.flatten(self.document.pointer(&pointer[1..]).expect(pointer));
        }
        let Some(parts) = schema["allOf"].as_array() else {
            return schema.clone();
        };
        let parts: Vec<_> = parts.iter().map(|part| self.flatten(part)).collect();
        let required: Vec<_> = parts
            .iter()
            .flat_map(|part| list(&part["required"]))
            .collect();
        let properties: BTreeMap<_, _> = parts
            .iter()
            .flat_map(|part| entries(&part["properties"]))
            .collect();
        json!({"type": "object", "required": required, "properties": properties})
    }
}

/// Whether a path is an instance of a template. Only `{key}` may contain slashes.
fn fits(template: &str, path: &str) -> bool {
    if let Some(prefix) = template.strip_suffix("{key}") {
        return path.starts_with(prefix);
    }
    let mut pairs = template.split('/').zip(path.split('/'));
    template.split('/').count() == path.split('/').count()
        && pairs.all(|(wanted, found)| wanted == found || wanted.starts_with('{'))
}

fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

pub(super) fn list(value: &Value) -> &[Value] {
    match value {
        Value::Array(items) => items,
        Value::Null => &[],
        one => std::slice::from_ref(one),
    }
}

fn has_type(value: &Value, name: &Value) -> bool {
    match value {
        Value::Null => name == "null",
        Value::Bool(_) => name == "boolean",
        Value::Number(number) => name == "number" || (name == "integer" && !number.is_f64()),
        Value::String(_) => name == "string",
        Value::Array(_) => name == "array",
        Value::Object(_) => name == "object",
    }
}

#[test]
fn a_response_that_differs_from_the_document_is_noticed() {
    let node = convoke_tests::Fleet::new().start(1);
    let api = Api::of(&node);
    let request = api.get("/v1/status");
    let genuine = api.expect(200, &request);
    for (from, to) in [
        (r#""size":1,"#, ""),
        (r#""size":1"#, r#""size":"1""#),
        (r#""state":"#, r#""extra":1,"state":"#),
    ] {
        let mut altered = genuine.clone();
        altered.body = altered.body.replace(from, to);
        assert!(api.check(&request, &altered).is_err(), "{to}");
    }
}
