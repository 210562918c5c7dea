//! Names that select members by several tags, or prefer the local zone.
//!
//! A member has too many combinations of tags to index, so each of these names is evaluated as a
//! filter over the members.

use convoke::Profile;
use convoke::ports::has_tag;
use convoke::view::serves;

use super::names::{self, Data, Key, has_label, is_label_of};

/// What a name asks for, in the labels of its [`Key`].
pub(super) struct Selection<'a> {
    /// The keys and values of the tags that a member must have.
    tags: Vec<(&'a [u8], &'a [u8])>,
    wanted: Wanted<'a>,
}

enum Wanted<'a> {
    Addresses,
    /// The ports of a service, such as `_http`.
    Service(&'a [u8]),
    /// A name without records, whose first label is `_tcp` or a tag's key. It exists if any name
    /// below it exists.
    Parent(&'a [u8]),
}

impl<'a> Selection<'a> {
    /// `None` for a name that does not select members.
    pub(super) fn parse(key: &'a Key) -> Option<Self> {
        let labels: Vec<_> = key.labels().collect();
        let (mut tags, mut rest) = match &labels[..] {
            [b"members"] => (Vec::new(), &[][..]),
            rest @ [b"_tcp", _] => (Vec::new(), rest),
            [b"tag", key, value, rest @ ..] => (vec![(*key, *value)], rest),
            _ => return None,
        };
        let wanted = loop {
            match rest {
                [] => break Wanted::Addresses,
                [parent] => break Wanted::Parent(parent),
                [b"_tcp", service] => break Wanted::Service(service),
                [b"_tcp", ..] => return None,
                [key, value, tail @ ..] => {
                    tags.push((*key, *value));
                    rest = tail;
                }
            }
        };
        Some(Self { tags, wanted })
    }

    /// Whether the zone's index, which is built from [`names::records`], can answer for this name.
    pub(super) fn is_indexed(&self) -> bool {
        self.tags.len() <= 1 && !matches!(self.wanted, Wanted::Parent(label) if label != b"_tcp")
    }

    /// The member's records for this name. `None` if the member matches neither this name nor any
    /// name below it.
    pub(super) fn records(&self, member: &Profile) -> Option<Vec<Data>> {
        let is_plain = self.tags.is_empty() && matches!(self.wanted, Wanted::Addresses);
        if !self.is_met(member, |_| true) || !(is_plain || serves(member)) {
            return None;
        }
        let ip = member.address.ip().to_canonical();
        let services = member.tags.iter().filter_map(names::service);
        let mut services =
            services.filter(|it| self.is_met(member, |key| has_tag(&member.tags, it.1, key)));
        match self.wanted {
            Wanted::Addresses => Some(vec![Data::Address(ip)]),
            Wanted::Service(wanted) => {
                let ports = services.filter(|(service, _)| service.as_bytes() == wanted);
                let records =
                    ports.map(|(_, (_, port))| Data::Service(port, member.name.clone(), ip));
                Some(Vec::from_iter(records)).filter(|records| !records.is_empty())
            }
            Wanted::Parent(b"_tcp") => services.next().map(|_| Vec::new()),
            Wanted::Parent(key) => (member.tags.iter())
                .any(|tag| is_label_of(key, tag.0) && has_label(tag.1))
                .then(Vec::new),
        }
    }

    /// Whether the member has all required tags, among those whose key `counts`.
    fn is_met(&self, member: &Profile, counts: impl Fn(&str) -> bool) -> bool {
        self.tags.iter().all(|(key, value)| {
            let mut tags = member.tags.iter();
            tags.any(|it| is_label_of(key, it.0) && is_label_of(value, it.1) && counts(it.0))
        })
    }
}
