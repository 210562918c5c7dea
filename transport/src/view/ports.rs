//! Tags that declare the ports of a member's services.
//!
//! The tag `NAME_port=PORT` declares an instance of the service `NAME`. Tags are a map, so each
//! further instance on the same member has a key of its own, which repeats its port:
//! `http_port=8080` and `http_port.8081=8081`. A reader that knows only the first form still finds
//! one instance. [Held tags](crate::HeldTags) get these keys automatically.
//!
//! An instance has all tags of its member, unless the holders of several instances of one service
//! differ. Then a *scope* says which of them have a tag: `http_port[canary]=8081+8082` limits the tag
//! `canary` to those two ports of the service `http`. A node adds its scopes automatically, as far as
//! they fit beside its other tags.

use std::collections::{BTreeMap, BTreeSet};

const SUFFIX: &str = "_port";

type Tags = BTreeMap<String, String>;

/// The name of the service and the port that a tag declares, in either form.
///
/// ```
/// use convoke::ports::declared;
///
/// assert_eq!(declared("http_port", "8080"), Some(("http", 8080)));
/// assert_eq!(declared("http_port.8081", "8081"), Some(("http", 8081)));
/// assert_eq!(declared("http_port.old", "8081"), None);
/// ```
pub fn declared<'a>(key: &'a str, value: &str) -> Option<(&'a str, u16)> {
    let first = key.strip_suffix(value).and_then(|it| it.strip_suffix('.'));
    first_instance(first.unwrap_or(key), value)
}

/// A warning if a tag's key is `NAME_port`, but its value is no port. The path of a device, as in
/// `serial_port=/dev/ttyS0`, is no mistake.
///
/// ```
/// use convoke::ports::warning;
///
/// for value in ["", "0", "8080/tcp", ":8080", "65536", "$PORT"] {
///     assert!(warning("web_port", value).is_some());
/// }
/// assert_eq!(warning("web_port", "8080"), None);
/// assert_eq!(warning("serial_port", "/dev/ttyS0"), None);
/// assert_eq!(warning("transport", "tcp"), None);
/// ```
#[doc(hidden)]
pub fn warning(key: &str, value: &str) -> Option<String> {
    let is_port_key = first_instance(key, "1").is_some();
    let is_mistaken = is_port_key && declared(key, value).is_none() && !value.starts_with('/');
    is_mistaken.then(|| {
        let tag = format!("{key}={value}");
        format!("the tag {tag:?} declares no service: its value must be a port from 1 to 65535")
    })
}

/// The key that a tag `NAME_port` has as a further instance. `None` for any other tag.
#[doc(hidden)]
pub fn instance_key(key: &str, value: &str) -> Option<String> {
    first_instance(key, value).map(|_| format!("{key}.{value}"))
}

/// Whether the instance of `service` at `port` has the tag `key`, which is one of its member's `tags`.
///
/// ```
/// use convoke::ports::has_tag;
///
/// let tags = [("web", "on"), ("http_port[web]", "8080")];
/// let tags = tags.map(|(key, value)| (key.into(), value.into())).into();
/// assert!(has_tag(&tags, ("http", 8080), "web"));
/// assert!(!has_tag(&tags, ("http", 9000), "web"));
/// ```
#[doc(hidden)]
pub fn has_tag(tags: &Tags, (service, port): (&str, u16), key: &str) -> bool {
    let is_scope = |it: &str| {
        let name = it
            .strip_suffix(']')?
            .strip_suffix(key)?
            .strip_suffix("_port[")?;
        Some(name.eq_ignore_ascii_case(service))
    };
    let scope = tags.iter().find(|it| is_scope(it.0) == Some(true));
    scope.is_none_or(|(_, ports)| ports.split('+').any(|it| it.parse() == Ok(port)))
}

/// Whether a tag's key has the form of a scope.
pub(crate) fn is_scope(key: &str) -> bool {
    key.ends_with(']') && key.contains("_port[")
}

/// The scopes of a node whose holders have these tags, and are active or not. The scopes are largest
/// when all holders are active, and never grow when a holder is removed. A node publishes those that fit
/// into the limit on tags, and [warns](crate::Warning::InstanceTagsLeftOut) about the others.
#[doc(hidden)]
pub fn scopes<'a>(holders: impl IntoIterator<Item = (&'a Tags, bool)>) -> Tags {
    let (mut services, mut published) = (BTreeMap::<_, Vec<_>>::new(), BTreeSet::new());
    for (tags, is_active) in holders {
        let labels = tags.iter().filter(|it| declared(it.0, it.1).is_none());
        let keys = BTreeSet::from_iter(labels.map(|it| it.0));
        for (name, port) in tags.iter().filter_map(|it| declared(it.0, it.1)) {
            let instances = services.entry(name.to_ascii_lowercase()).or_default();
            instances.push((port, keys.clone(), is_active));
        }
        published.extend(keys.into_iter().filter(|_| is_active));
    }
    let mut scopes = Tags::new();
    for (name, instances) in &services {
        for key in &published {
            // A holder with nothing but ports has every tag.
            let (with, without): (Vec<_>, Vec<_>) =
                (instances.iter()).partition(|(_, keys, _)| keys.contains(key) || keys.is_empty());
            let is_elsewhere = |port| with.iter().any(|it| it.0 != port && !it.1.is_empty());
            if without.iter().any(|it| it.2 && is_elsewhere(it.0)) {
                let ports = BTreeSet::from_iter(with.iter().filter(|it| it.2).map(|it| it.0));
                let ports = Vec::from_iter(ports.iter().map(u16::to_string)).join("+");
                scopes.insert(format!("{name}{SUFFIX}[{key}]"), ports);
            }
        }
    }
    scopes
}

fn first_instance<'a>(key: &'a str, value: &str) -> Option<(&'a str, u16)> {
    let (name, suffix) = key.split_at_checked(key.len().checked_sub(SUFFIX.len())?)?;
    let port = value.parse().ok().filter(|port| *port != 0)?;
    (!name.is_empty() && suffix.eq_ignore_ascii_case(SUFFIX)).then_some((name, port))
}
