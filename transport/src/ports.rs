//! Tags that declare the ports of a member's services.
//!
//! The tag `NAME_port=PORT` declares an instance of the service `NAME`. Tags are a map, so each
//! further instance on the same member has a key of its own, which repeats its port:
//! `http_port=8080` and `http_port.8081=8081`. A reader that knows only the first form still finds
//! one instance. [Held tags](crate::HeldTags) get these keys automatically.

const SUFFIX: &str = "_port";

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

/// The key that a tag `NAME_port` has as a further instance. `None` for any other tag.
pub fn instance_key(key: &str, value: &str) -> Option<String> {
    first_instance(key, value).map(|_| format!("{key}.{value}"))
}

fn first_instance<'a>(key: &'a str, value: &str) -> Option<(&'a str, u16)> {
    let (name, suffix) = key.split_at_checked(key.len().checked_sub(SUFFIX.len())?)?;
    let port = value.parse().ok().filter(|port| *port != 0)?;
    (!name.is_empty() && suffix.eq_ignore_ascii_case(SUFFIX)).then_some((name, port))
}
