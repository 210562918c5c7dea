//! The names and records of one member. `docs/dns.md` states these rules for users.

use std::net::IpAddr;

use convoke::Profile;
use convoke::elections::ElectionName;
use convoke::ports::{declared, has_tag};
use convoke::view::serves;
use convoke_core::NodeName;
use hickory_proto::rr::Name;

const LABEL_BYTES_MAX: usize = 63;
/// The label under which the names in `members`, `tag` and `_tcp` exist a second time. Their
/// answers there prefer members in the local zone.
pub(super) const PREFERRING: &str = "prefer-local-zone";
/// The names directly under the domain, which exist even if there is nothing below them.
pub(super) const BRANCHES: [&str; 6] = ["leader", "members", "node", PREFERRING, "tag", "_tcp"];

/// A name under the domain, in lower case. Its labels are stored from right to left, each preceded
/// by its length. A name's key is therefore a prefix of the keys of all names below it, and comes
/// directly before them in a sorted map.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key(Vec<u8>);

impl Key {
    /// Takes the labels from left to right, as they are written.
    pub(super) fn new(labels: impl DoubleEndedIterator<Item = impl AsRef<[u8]>>) -> Self {
        labels.rfold(Self::default(), |key, label| key.child(label))
    }

    fn child(mut self, label: impl AsRef<[u8]>) -> Self {
        let label = label.as_ref();
        self.0.push(u8::try_from(label.len()).unwrap_or(u8::MAX));
        self.0.extend(label.iter().map(u8::to_ascii_lowercase));
        self
    }

    /// The labels from right to left.
    pub(super) fn labels(&self) -> impl Iterator<Item = &[u8]> {
        let mut rest = &self.0[..];
        std::iter::from_fn(move || {
            let length = *rest.split_off_first()?;
            rest.split_off(..usize::from(length))
        })
    }

    /// If the name asks to prefer the local zone, returns the same name without that label.
    pub(super) fn without_preference(&self) -> Option<Self> {
        let mut labels = self.labels().peekable();
        labels.next_if_eq(&PREFERRING.as_bytes())?;
        matches!(*labels.peek()?, b"members" | b"tag" | b"_tcp")
            .then(|| labels.fold(Self::default(), Self::child))
    }

    /// The election in `NAME.leader`.
    pub(super) fn election(&self) -> Option<ElectionName> {
        let (&length, label) = self.0.strip_prefix(b"\x06leader")?.split_first()?;
        let label = str::from_utf8(label)
            .ok()
            .filter(|it| it.len() == usize::from(length))?;
        label.parse().ok()
    }

    /// Whether `other` is this name or one below it.
    pub(super) fn covers(&self, other: &Self) -> bool {
        other.0.starts_with(&self.0)
    }
}

/// The content of a record.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) enum Data {
    Address(IpAddr),
    /// A port of the member with this name and address.
    Service(u16, NodeName, IpAddr),
}

/// Every record of a running member. One that does not serve is in no name of a tag or a service.
pub(super) fn records(member: &Profile, domain: &Name) -> Vec<(Key, Data)> {
    let ip = member.address.ip().to_canonical();
    let branch = |label: &str| Key::default().child(label);
    let offered = member.tags.iter().filter(|_| serves(member));
    let tags = offered.clone().filter_map(|(key, value)| {
        Some((key, branch("tag").child(label(key)?).child(label(value)?)))
    });
    let tags: Vec<_> = tags.collect();
    let own = key(&host(&member.name, domain), domain).into_iter();
    let tagged = tags.iter().map(|(_, name)| name.clone());
    let addressed = own.chain([branch("members")]).chain(tagged);
    let mut records: Vec<_> = addressed.map(|key| (key, Data::Address(ip))).collect();
    for (service, instance @ (_, port)) in offered.filter_map(service) {
        let own = (tags.iter()).filter(|(key, _)| has_tag(&member.tags, instance, key));
        let parents = own.map(|(_, name)| name.clone()).chain([Key::default()]);
        records.extend(parents.map(|parent| {
            let data = Data::Service(port, member.name.clone(), ip);
            (parent.child("_tcp").child(&service), data)
        }));
    }
    records
}

/// The member's own DNS name: `app.10.0.0.1.node.DOMAIN` for `app@10.0.0.1`. The member's id is
/// used instead if its node name is too long, or has capitals. DNS ignores case, so a name with
/// capitals could collide with another.
pub(super) fn host(member: &NodeName, domain: &Name) -> Name {
    let is_exact = !member.as_str().contains(|c: char| c.is_ascii_uppercase());
    let labels: Option<Vec<_>> = member.as_str().split(['@', '.']).map(label).collect();
    let name = (labels.filter(|_| is_exact)).and_then(|labels| under_node(labels, domain));
    name.or_else(|| under_node([member.id().to_string()], domain))
        .expect("the configuration limits the length of the domain")
}

/// The key of a name, or `None` if the name is outside the domain.
pub(super) fn key(name: &Name, domain: &Name) -> Option<Key> {
    let depth = name.iter().len().checked_sub(domain.iter().len())?;
    (domain.zone_of(name)).then(|| Key::new(name.iter().take(depth)))
}

fn under_node(labels: impl IntoIterator<Item = String>, domain: &Name) -> Option<Name> {
    let labels = labels.into_iter().chain(["node".to_owned()]);
    let name = Name::from_labels(labels.map(String::into_bytes)).ok()?;
    name.append_domain(domain).ok()
}

/// The service label and the instance that a tag declares: `http_port=80` gives `_http`, and `http`
/// with 80.
pub(super) fn service<'a>((key, value): (&'a String, &String)) -> Option<(String, (&'a str, u16))> {
    let instance @ (name, _) = declared(key, value)?;
    Some((label(&format!("_{name}"))?.to_ascii_lowercase(), instance))
}

/// Turns text into a label, replacing ASCII punctuation by `-`. Non-ASCII text has no label,
/// because replacing its characters would give unrelated values the same label.
fn label(text: &str) -> Option<String> {
    has_label(text).then(|| text.bytes().map(label_byte).map(char::from).collect())
}

pub(super) fn has_label(text: &str) -> bool {
    text.is_ascii() && (1..=LABEL_BYTES_MAX).contains(&text.len())
}

/// Whether this label of a [`Key`] stands for the text. Does not allocate.
pub(super) fn is_label_of(label: &[u8], text: &str) -> bool {
    let bytes = text.bytes().map(|it| label_byte(it).to_ascii_lowercase());
    label.len() == text.len() && has_label(text) && bytes.eq(label.iter().copied())
}

fn label_byte(byte: u8) -> u8 {
    match byte.is_ascii_alphanumeric() || byte == b'_' {
        true => byte,
        false => b'-',
    }
}
