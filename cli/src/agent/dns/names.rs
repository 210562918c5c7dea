//! DNS names, and how those of members and tags are spelled. `docs/dns.md` states these rules for users.

use std::net::IpAddr;

use convoke::elections::ElectionName;
use convoke_core::{NodeId, NodeName};
use hickory_proto::rr::Name;

const LABEL_BYTES_MAX: usize = 63;
/// With a length byte for each label, and one for the root.
const NAME_BYTES_MAX: usize = 255;
/// The label under which the names in `members`, `tag` and `_tcp` exist a second time. Their
/// answers there prefer members in the local zone.
pub(super) const PREFERRING: &str = "prefer-local-zone";
/// The names directly under the domain, which exist even if there is nothing below them.
pub(super) const BRANCHES: [&str; 6] = ["leader", "members", "node", PREFERRING, "tag", "_tcp"];

/// A name under the domain, in lower case. Its labels are stored from right to left, each preceded
/// by its length. A name's key is therefore a prefix of the keys of all names below it.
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

    /// The members whose own name this may be: the inverse of [`host`].
    pub(super) fn hosts(&self) -> Vec<NodeId> {
        let mut labels: Vec<_> = self.labels().map(String::from_utf8_lossy).collect();
        labels.reverse();
        if labels.pop().is_none_or(|it| it != "node") {
            return Vec::new();
        }
        let Some((first, host)) = labels.split_first() else {
            return Vec::new();
        };
        let host = host.join(".");
        let names = [host.replace('-', ":"), host].map(|host| format!("{first}@{host}").parse());
        let named = names.iter().flatten().map(NodeName::id);
        named
            .chain(u64::from_str_radix(first, 16).map(NodeId))
            .collect()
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

/// The member's own DNS name: `app.10.0.0.1.node.DOMAIN` for `app@10.0.0.1`. The member's id is
/// used instead if its node name is too long, or has capitals. DNS ignores case, so a name with
/// capitals could collide with another.
pub(super) fn host(member: &NodeName, domain: &Name) -> Name {
    let labels: Vec<_> = if is_spelled_out(member, domain) {
        words(member)
            .map(|word| word.bytes().map(label_byte).collect())
            .collect()
    } else {
        vec![member.id().to_string().into_bytes()]
    };
    let name = Name::from_labels(labels.into_iter().chain([b"node".to_vec()]));
    (name.and_then(|it| it.append_domain(domain)))
        .expect("the configuration limits the length of the domain")
}

/// Whether the member's own name is the one with these labels under `node`, or lies below it. The labels run
/// from right to left. Returns how many labels the member's name has in addition.
pub(super) fn depth_below(member: &NodeName, domain: &Name, labels: &[Vec<u8>]) -> Option<usize> {
    if !is_spelled_out(member, domain) {
        return (labels == [member.id().to_string().into_bytes()]).then_some(0);
    }
    let mut words = words(member).rev();
    let is_next = |label: &Vec<u8>| words.next().is_some_and(|word| is_label_of(label, word));
    labels.iter().all(is_next).then(|| words.count())
}

fn words(member: &NodeName) -> impl DoubleEndedIterator<Item = &str> {
    member.as_str().split(['@', '.'])
}

fn is_spelled_out(member: &NodeName, domain: &Name) -> bool {
    let labels = [member.as_str().as_bytes(), b"node"]
        .into_iter()
        .chain(domain);
    labels.map(|label| label.len() + 1).sum::<usize>() < NAME_BYTES_MAX
        && !member.as_str().contains(|c: char| c.is_ascii_uppercase())
        && words(member).all(has_label)
}

/// The key of a name, or `None` if the name is outside the domain.
pub(super) fn key(name: &Name, domain: &Name) -> Option<Key> {
    let depth = name.iter().len().checked_sub(domain.iter().len())?;
    (domain.zone_of(name)).then(|| Key::new(name.iter().take(depth)))
}

/// Whether the text can be a label, in which `-` replaces ASCII punctuation. Non-ASCII text cannot, because
/// replacing its characters would give unrelated values the same label.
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

/// Whether this label stands for the service: `_http` for `http`. Without a label, whether any does.
pub(super) fn is_label_of_service(label: Option<&[u8]>, service: &str) -> bool {
    let is_it = |label: &[u8]| {
        label
            .strip_prefix(b"_")
            .is_some_and(|it| is_label_of(it, service))
    };
    label.map_or(service.is_ascii() && service.len() < LABEL_BYTES_MAX, is_it)
}
