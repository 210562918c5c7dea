//! The `NAME_port[KEY]` tags of release 0.1.5, which say which instances of a service have a tag.

use std::collections::BTreeMap;

use super::golden::{assert_golden, golden};
use crate::view::ports::{has_tag, scopes};

/// The tags of each holder on one node.
const HOLDERS: [&str; 4] = [
    "web=on http_port=80",
    "web=on canary=on HTTP_port=81",
    "admin=on http_port=90",
    "web=on canary=on admin=on http_port=82",
];

#[test]
fn scopes_are_written_as_released() {
    let holders = HOLDERS.map(parse);
    let written = scopes(&BTreeMap::new(), &holders.each_ref());
    let words: Vec<_> = written.iter().map(|(k, v)| format!("{k}={v}")).collect();
    assert_golden("tags.scopes", words.join(" ").as_bytes());
}

#[test]
fn released_scopes_select_the_same_instances() {
    let mut tags = parse(&String::from_utf8(golden("tags.scopes")).unwrap());
    tags.extend(parse("web=on canary=on admin=on zone=a"));
    for (key, expected) in [
        ("web", &[80, 81, 82][..]),
        ("canary", &[81, 82]),
        ("admin", &[82, 90]),
        ("zone", &[80, 81, 82, 90]),
    ] {
        let mut ports = vec![80, 81, 82, 90];
        ports.retain(|&port| has_tag(&(&tags).into(), ("http", port), key));
        assert_eq!(ports, expected, "{key}");
    }
}

fn parse(text: &str) -> BTreeMap<String, String> {
    let pairs = text.split(' ').map(|tag| tag.split_once('=').unwrap());
    pairs.map(|(key, it)| (key.into(), it.into())).collect()
}
