//! Tags that declare the ports of a member's services.
//!
//! The tag `NAME_port=PORT` declares an instance of the service `NAME`. Tags are a map, so each
//! further instance on the same member has a key of its own, which repeats its port:
//! `http_port=8080` and `http_port.8081=8081`. A reader that knows only the first form still finds
//! one instance. [Held tags](crate::HeldTags) get these keys automatically.
//!
//! A tag that is held together with ports belongs only to those ports. Every other tag of a member belongs
//! to all of its instances. A *scope* tells readers which ports have a tag: `http_port[canary]=8081+8082`
//! limits the tag `canary` to those two ports of the service `http`, and `*_port[canary]=8081+8082` does so
//! for all services. A node adds its scopes automatically, as far as they fit beside its other tags.

use std::collections::{BTreeMap, BTreeSet};

use convoke_core::MemberTags;

const SUFFIX: &str = "_port";
/// Stands for the service in a scope that applies to all.
const ALL_SERVICES: &str = "*";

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
pub fn has_tag(tags: &MemberTags, (service, port): (&str, u16), key: &str) -> bool {
    let applies = |scope: &str| {
        scope_service(scope, key)
            .is_some_and(|name| name == ALL_SERVICES || name.eq_ignore_ascii_case(service))
    };
    let mut scopes = tags.iter().filter(|(scope, _)| applies(scope));
    scopes.all(|(_, ports)| ports.split('+').any(|it| it.parse() == Ok(port)))
}

/// Whether a tag's key has the form of a scope.
pub(crate) fn is_scope(key: &str) -> bool {
    key.ends_with(']') && key.contains("_port[")
}

/// The service that `scope` names, if it is a scope of the tag `key`.
pub(crate) fn scope_service<'a>(scope: &'a str, key: &str) -> Option<&'a str> {
    scope
        .strip_suffix(']')?
        .strip_suffix(key)?
        .strip_suffix("_port[")
}

/// Whether a scope applies to all services.
pub(crate) fn is_general(scope: &str) -> bool {
    scope.starts_with(ALL_SERVICES)
}

/// The scopes of a node with these plain tags and active holders. A node publishes those that fit into the
/// limit on tags, and [warns](crate::Warning::InstanceTagsLeftOut) about the others.
pub(crate) fn scopes(plain: &Tags, holders: &[&Tags]) -> Tags {
    let mut services = BTreeMap::<_, BTreeSet<_>>::new();
    for (name, port) in holders.iter().copied().chain([plain]).flat_map(instances) {
        let ports = services.entry(name.to_ascii_lowercase()).or_default();
        ports.insert(port);
    }
    let mut scopes = Tags::new();
    for (key, owners) in ports_by_key(holders) {
        for (name, ports) in services.iter().filter(|(_, it)| !it.is_subset(&owners)) {
            // One scope excludes all other services, so that its size does not grow with their number.
            // Release 0.3.0 reads only the scopes that name a service.
            let (name, ports) = if ports.is_disjoint(&owners) {
                (ALL_SERVICES, owners.clone())
            } else {
                (name.as_str(), ports & &owners)
            };
            let ports: Vec<_> = ports.iter().map(u16::to_string).collect();
            scopes.insert(format!("{name}{SUFFIX}[{key}]"), ports.join("+"));
        }
    }
    scopes
}

/// The keys that are held only together with ports, each with those ports.
fn ports_by_key<'a>(holders: &[&'a Tags]) -> BTreeMap<&'a String, BTreeSet<u16>> {
    let mut owners = BTreeMap::<_, BTreeSet<_>>::new();
    for &tags in holders {
        for (key, _) in tags.iter().filter(|it| declared(it.0, it.1).is_none()) {
            let ports = instances(tags).map(|(_, port)| port);
            owners.entry(key).or_default().extend(ports);
        }
    }
    for tags in holders.iter().filter(|it| instances(it).next().is_none()) {
        owners.retain(|key, _| !tags.contains_key(*key));
    }
    owners
}

fn instances(tags: &Tags) -> impl Iterator<Item = (&str, u16)> {
    tags.iter().filter_map(|(key, value)| declared(key, value))
}

fn first_instance<'a>(key: &'a str, value: &str) -> Option<(&'a str, u16)> {
    let (name, suffix) = key.split_at_checked(key.len().checked_sub(SUFFIX.len())?)?;
    let port = value.parse().ok().filter(|port| *port != 0)?;
    (!name.is_empty() && suffix.eq_ignore_ascii_case(SUFFIX)).then_some((name, port))
}
