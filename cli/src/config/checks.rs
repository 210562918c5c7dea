//! Health checks, as the `[node.checks.NAME]` tables and the `--check-*` flags describe them.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use hyper::Uri;
use hyper::http::uri::Authority;

use super::check_request::{Header, RequestOptions, server_name};
use super::error::nearest;
use super::handler::redacted;
use super::kinds::{Hidden, Tag};
use super::screen::{Content, HAS_QUOTES, has_quotes};
use super::syntax::{self, toml::TABLE};
use super::value::{Parse, Raw, read, show_duration};
use crate::host::supervision::Program;
use crate::model::holds::{CHECKS_MAX, check_name};

/// The range of an interval and of a timeout.
const TIMES: RangeInclusive<Duration> = Duration::from_millis(50)..=Duration::from_secs(3600);
/// The range of `passes` and `failures`.
pub(crate) const COUNTS: RangeInclusive<i64> = 1..=100;
const FIELDS: [&str; 11] = [
    "http",
    "tcp",
    "command",
    "ca_file",
    "server_name",
    "headers",
    "interval",
    "timeout",
    "passes",
    "failures",
    "tags",
];

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Check {
    pub(crate) name: String,
    pub(crate) probe: Probe,
    pub(crate) request: RequestOptions,
    pub(crate) timing: Timing,
    pub(crate) tags: BTreeMap<String, String>,
}

/// What one round of a check does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Probe {
    Http(Uri),
    Tcp(Authority),
    Command(Program),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Timing {
    /// From the start of one probe to the start of the next. Probes never overlap.
    pub(crate) interval: Duration,
    pub(crate) timeout: Duration,
    /// Consecutive successes after which the check passes.
    pub(crate) passes: u32,
    /// Consecutive failures after which the check stops passing.
    pub(crate) failures: u32,
}

impl Default for Timing {
    /// The same defaults as HAProxy's.
    fn default() -> Self {
        Self {
            interval: Duration::from_secs(2),
            timeout: Duration::from_secs(2),
            passes: 2,
            failures: 3,
        }
    }
}

impl Probe {
    pub(crate) fn http(text: &str) -> Result<Self, String> {
        let is_valid = |url: &Uri| {
            matches!(url.scheme_str(), Some("http" | "https"))
                && url.authority().is_some_and(is_host_and_port)
        };
        let url = text.parse().ok().filter(is_valid);
        let expected = "expected a URL without a user name, such as http://127.0.0.1:8080/health";
        url.map(Self::Http).ok_or_else(|| expected.into())
    }

    pub(crate) fn tcp(text: &str) -> Result<Self, String> {
        let is_valid = |it: &Authority| it.port().is_some() && is_host_and_port(it);
        let address = text.parse().ok().filter(is_valid);
        let expected = "expected a host and a port, such as 127.0.0.1:5432";
        address.map(Self::Tcp).ok_or_else(|| expected.into())
    }

    pub(crate) fn command(text: &str) -> Result<Self, String> {
        text.parse().map(Self::Command)
    }

    /// The kind of probe, as it is named in the configuration field and in the flag.
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Self::Http(_) => "http",
            Self::Tcp(_) => "tcp",
            Self::Command(_) => "command",
        }
    }

    pub(crate) fn is_https(&self) -> bool {
        matches!(self, Self::Http(url) if url.scheme_str() == Some("https"))
    }

    pub(crate) fn shell_warning(&self) -> Option<String> {
        match self {
            Self::Command(program) => program.shell_warning(),
            _ => None,
        }
    }

    fn target(&self) -> String {
        match self {
            Self::Http(url) => url.to_string(),
            Self::Tcp(address) => address.to_string(),
            Self::Command(program) => program.to_string(),
        }
    }

    /// The target without a query or arguments, which may hold credentials.
    fn redacted_target(&self) -> String {
        let target = self.target();
        match (self, target.split_once('?')) {
            (Self::Command(program), _) => redacted(program.name(), program),
            (Self::Http(_), Some((resource, _))) => format!("{resource}?(hidden)"),
            (Self::Http(_) | Self::Tcp(_), _) => target,
        }
    }
}

/// Whether the address is a host with an optional valid port. Parsing an `Authority` is not enough:
/// it accepts a user name, and ignores a port that is out of range.
fn is_host_and_port(address: &Authority) -> bool {
    let has_port = address.port_u16().is_some_and(|port| port != 0);
    let (host, text) = (address.host(), address.as_str());
    !host.is_empty() && !text.contains('@') && (has_port || host == text)
}

/// Checks the range of an interval or a timeout.
pub(crate) fn time(time: Duration) -> Result<Duration, String> {
    let [least, most] = [*TIMES.start(), *TIMES.end()].map(show_duration);
    let is_valid = TIMES.contains(&time).then_some(time);
    is_valid.ok_or_else(|| format!("must be from {least} to {most}"))
}

/// The value of `node.checks`, sorted by name.
#[derive(Clone, Debug, Default)]
pub(crate) struct CheckList(pub(crate) Vec<Check>);

impl Parse for CheckList {
    const CONTENT: Content = Content::Commands;

    fn expects() -> String {
        "a table of checks by name".into()
    }

    fn parse(raw: &Raw) -> Result<Self, String> {
        let fields = match raw {
            Raw::Table(fields) => fields.clone(),
            Raw::Word(text) if has_quotes(text) => return Err(HAS_QUOTES.into()),
            Raw::Word(text) => inline_fields(text)?,
            _ if *raw == TABLE => Vec::new(),
            _ => return Err("write each as a table such as [node.checks.web]".into()),
        };
        let mut drafts = Drafts::default();
        for (path, raw) in &fields {
            (drafts.set(path, raw)).map_err(|reason| format!("{path}: {reason}"))?;
        }
        let checks = drafts.0.into_iter().map(|(name, draft)| draft.finish(name));
        checks.collect::<Result<_, _>>().map(Self)
    }

    fn print(&self) -> String {
        self.print_with(Probe::target)
    }

    fn print_redacted(&self) -> String {
        self.print_with(Probe::redacted_target)
    }
}

impl CheckList {
    fn print_with(&self, target: fn(&Probe) -> String) -> String {
        let checks = self.0.iter().map(|it| print(it, &target(&it.probe)));
        format!("{{{}}}", checks.collect::<Vec<_>>().join(", "))
    }
}

/// Reads the inline table of a variable or a flag.
fn inline_fields(text: &str) -> Result<Vec<(String, Raw)>, String> {
    let entries = syntax::toml::parse(&format!("{} = {text}", super::key::CHECKS));
    let example = r#"write it as {web = {tcp = "127.0.0.1:80", tags = ["role=web"]}}"#;
    let entries = entries.or(Err(example))?.into_iter();
    let field = |entry: syntax::Entry| match entry.path.strip_prefix(super::key::CHECK_PREFIX) {
        Some(path) => Some(Ok((path.to_owned(), entry.raw))),
        None => (entry.raw != TABLE).then(|| Err(example.to_owned())),
    };
    entries.filter_map(field).collect()
}

fn print(check: &Check, target: &str) -> String {
    let tags = check
        .tags
        .iter()
        .map(|(key, value)| format!("{key}={value}"));
    let mut fields = vec![
        (check.probe.kind(), target.to_owned().print()),
        ("interval", check.timing.interval.print()),
        ("timeout", check.timing.timeout.print()),
        ("passes", check.timing.passes.print()),
        ("failures", check.timing.failures.print()),
        ("tags", Vec::from_iter(tags).print()),
    ];
    let request = &check.request;
    fields.extend(request.ca_file.as_ref().map(|it| ("ca_file", it.print())));
    fields.extend((request.server_name.as_ref()).map(|it| ("server_name", it.print())));
    let headers = (request.headers.iter()).map(|it| format!("{}: (hidden)", it.name));
    let headers = Some(Vec::from_iter(headers)).filter(|it| !it.is_empty());
    fields.extend(headers.map(|it| ("headers", it.print())));
    let fields = Vec::from_iter(fields.iter().map(|(key, value)| format!("{key} = {value}")));
    format!("{} = {{{}}}", check.name, fields.join(", "))
}

/// The checks that have been read so far, by name.
#[derive(Default)]
pub(super) struct Drafts(BTreeMap<String, Draft>);

#[derive(Default)]
struct Draft {
    probe: Option<Probe>,
    request: RequestOptions,
    timing: Timing,
    tags: BTreeMap<String, String>,
}

impl Drafts {
    /// Sets a field by its path below `node.checks`, such as `web.interval`.
    pub(super) fn set(&mut self, path: &str, raw: &Raw) -> Result<(), String> {
        let (name, field) = path.split_once('.').unwrap_or((path, ""));
        if self.0.len() == CHECKS_MAX && !self.0.contains_key(name) {
            return Err(format!("at most {CHECKS_MAX} checks are allowed"));
        }
        self.0.entry(check_name(name)?).or_default().set(field, raw)
    }
}

impl Draft {
    fn set(&mut self, field: &str, raw: &Raw) -> Result<(), String> {
        match field {
            "" if *raw == TABLE => {}
            "" => {
                return Err("each check is a table with a name, such as [node.checks.web]".into());
            }
            "http" => self.set_probe(Probe::http(&read::<Hidden>(raw)?.0)?)?,
            "tcp" => self.set_probe(Probe::tcp(&read::<String>(raw)?)?)?,
            "command" => self.set_probe(Probe::Command(read(raw)?))?,
            "ca_file" => self.request.ca_file = Some(read(raw)?),
            "server_name" => self.request.server_name = Some(server_name(&read::<String>(raw)?)?),
            "headers" if *raw == TABLE => {}
            "headers" => match raw {
                Raw::List(headers) => headers.iter().try_for_each(|it| self.add_header("", it))?,
                header => self.add_header("", header)?,
            },
            _ if let Some(name) = field.strip_prefix("headers.") => {
                self.add_header(&format!("{name}:"), raw)?;
            }
            "interval" => self.timing.interval = time(read(raw)?)?,
            "timeout" => self.timing.timeout = time(read(raw)?)?,
            "passes" => self.timing.passes = count(raw)?,
            "failures" => self.timing.failures = count(raw)?,
            "tags" if *raw == TABLE => {}
            "tags" => add_tags(&mut self.tags, read(raw)?)?,
            _ => {
                let key = field.strip_prefix("tags.").ok_or_else(|| unknown(field))?;
                if key.contains('=') {
                    return Err("a tag's key must not contain `=`".into());
                }
                let value = raw.text().ok_or("expected a string")?;
                add_tags(&mut self.tags, vec![format!("{key}={value}").parse()?])?;
            }
        }
        Ok(())
    }

    /// A header is never split at its commas, as the items of other lists are.
    fn add_header(&mut self, prefix: &str, raw: &Raw) -> Result<(), String> {
        let text = raw.text().ok_or("expected a string")?;
        (self.request.headers).push(Header::parse(&format!("{prefix}{text}"))?);
        Ok(())
    }

    fn set_probe(&mut self, probe: Probe) -> Result<(), String> {
        match self.probe.replace(probe) {
            Some(_) => Err("a check has only one of http, tcp and command".into()),
            None => Ok(()),
        }
    }

    fn finish(self, name: String) -> Result<Check, String> {
        let missing = || format!("the check {name} needs one of http, tcp and command");
        let probe = self.probe.ok_or_else(missing)?;
        (self.request.validate(&probe)).map_err(|reason| format!("the check {name} {reason}"))?;
        Ok(Check {
            name,
            probe,
            request: self.request,
            timing: self.timing,
            tags: self.tags,
        })
    }
}

/// Adds `tags` to `all`. Fails if a key already has a different value.
pub(crate) fn add_tags(all: &mut BTreeMap<String, String>, tags: Vec<Tag>) -> Result<(), String> {
    for Tag { key, value } in tags {
        if *all.entry(key.clone()).or_insert_with(|| value.clone()) != value {
            return Err(format!("the tag {key:?} has two values: keep one"));
        }
    }
    Ok(())
}

fn count(raw: &Raw) -> Result<u32, String> {
    let count = Some(read::<u32>(raw)?).filter(|it| COUNTS.contains(&i64::from(*it)));
    count.ok_or_else(|| format!("must be from {} to {}", COUNTS.start(), COUNTS.end()))
}

fn unknown(field: &str) -> String {
    match nearest(field, FIELDS.into_iter()) {
        Some(near) => format!("unknown key: did you mean {near}?"),
        None => format!("unknown key: a check has {}", FIELDS.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::super::{Document, check};
    use super::*;

    fn load(text: &str) -> Result<Vec<Check>, String> {
        let path = Path::new("c.toml");
        let loaded = check(&Document::new(path, text.into()));
        (loaded.map(|it| it.settings.checks.0)).map_err(|error| error.to_string())
    }

    #[test]
    fn tables_the_flat_form_and_the_printed_value_are_equivalent() {
        let tables = "[node.checks.web]\ntcp = '[::1]:80'\npasses = 1\ntags = {port = 80}";
        let checks = load(tables).unwrap();
        assert_eq!(checks[0].tags["port"], "80");
        let flat = "node.checks.web.tcp = '[::1]:80'\nnode.checks.web.passes = 1\nnode.checks.web.tags = port=80";
        assert_eq!(load(flat).unwrap(), checks);
        let printed = CheckList(checks.clone()).print();
        assert_eq!(load(&format!("node.checks = {printed}")).unwrap(), checks);
        assert_eq!(CheckList::parse(&Raw::Word(printed)).unwrap().0, checks);
        assert_eq!(load("node.checks = {}").unwrap(), []);
    }

    #[test]
    fn headers_are_a_list_or_a_table_and_their_values_are_not_shown() {
        let with = |headers| load(&format!("[node.checks.a]\nhttp = 'http://h'\n{headers}"));
        let checks = with("headers = ['X-Key: se, cret']").unwrap();
        assert_eq!(checks[0].request.headers[0].value, "se, cret");
        assert_eq!(with("headers = {X-Key = 'se, cret'}").unwrap(), checks);
        let shown = format!("{checks:?}") + &CheckList(checks).print();
        assert!(shown.contains("x-key: (hidden)") && !shown.contains("cret"));
    }

    #[test]
    fn mistakes_are_named_with_their_line() {
        let large = format!("tcp = 'h:1'\ntags = ['a={}']", "x".repeat(505));
        for (fields, expected) in [
            ("", "needs one of"),
            (
                "tcp = 'h:1'\nintervall = '1s'",
                "c.toml:5:13: node.checks.web.intervall: unknown key: did you mean interval?",
            ),
            ("tcp = 'h'", "a host and a port"),
            ("http = 'http://h:99999/'", "expected a URL"),
            ("http = 'h/health'", "expected a URL"),
            ("tcp = 'h:1'\ncommand = 'true'", "only one of"),
            ("tcp = 'h:1'\ntimeout = '0s'", "from 50ms to 1h"),
            ("tcp = 'h:1'\nfailures = 0", "from 1 to 100"),
            ("tcp = 'h:1'\nca_file = 'ca.pem'", "no https"),
            ("tcp = 'h:1'\nserver_name = 'a'", "but no URL"),
            ("http = 'http://h'\nserver_name = 'a:1'", "without a port"),
            ("http = 'http://h'\nheaders = ['a b']", "expected a header"),
            ("http = 'http://h'\nheaders.a = \"1\\nb: 2\"", "line break"),
            ("tcp = 'h:1'\ntags = ['zone=a']", "also in node.tags"),
            (
                "tcp = 'h:1'\ntags = ['a=1']\n[node.checks.x]\ntcp = 'h:1'\ntags = ['a=2']",
                "two values",
            ),
            ("tcp = 'h:1'\n[node.checks.'a b']", "invalid check name"),
            (&large, "512 bytes"),
        ] {
            let text = format!("[node]\ntags = ['zone=a']\n[node.checks.web]\n{fields}");
            let error = load(&text).unwrap_err();
            assert!(error.contains(expected), "{fields}: {error}");
        }
        assert!(load("[checks.web]").unwrap_err().contains("[node.checks"));
    }
}
