//! What a name asks for, as a filter over the members. `docs/dns.md` states these rules for users.

use convoke::Profile;
use convoke::ports::{declared, has_tag};
use convoke::view::serves;
use hickory_proto::rr::Name;

use super::names::{self, Data, Key, has_label, is_label_of, is_label_of_service};

/// A label of a [`Key`].
type Label = Vec<u8>;

pub(super) struct Selection {
    /// The keys and values of the tags that a member must have.
    tags: Vec<(Label, Label)>,
    wanted: Wanted,
}

enum Wanted {
    Addresses,
    /// The ports of a service, such as `_http`.
    Service(Label),
    /// A name that begins with `_tcp`. It has no records, but exists if any name below it does.
    AnyService,
    /// The same for a name that begins with this key of a tag.
    AnyValue(Label),
    /// The labels under `node`, from right to left: a member's own name, or one above it.
    Host(Vec<Label>),
}

impl Selection {
    /// `None` for a name that does not select members.
    pub(super) fn parse(key: &Key) -> Option<Self> {
        let labels: Vec<_> = key.labels().collect();
        let mut tags = Vec::new();
        let mut rest = &[][..];
        let only = |wanted| {
            Some(Self {
                tags: Vec::new(),
                wanted,
            })
        };
        match &labels[..] {
            [b"members"] => {}
            [b"_tcp", _] => rest = &labels,
            [b"tag", key] => return only(Wanted::AnyValue(key.to_vec())),
            [b"tag", key, value, tail @ ..] => {
                tags.push((key.to_vec(), value.to_vec()));
                rest = tail;
            }
            [b"node", host @ ..] if !host.is_empty() => {
                return only(Wanted::Host(host.iter().map(|it| it.to_vec()).collect()));
            }
            _ => return None,
        }
        let wanted = loop {
            match rest {
                [] => break Wanted::Addresses,
                [b"_tcp"] => break Wanted::AnyService,
                [key] => break Wanted::AnyValue(key.to_vec()),
                [b"_tcp", service] => break Wanted::Service(service.to_vec()),
                [b"_tcp", ..] => return None,
                [key, value, tail @ ..] => {
                    tags.push((key.to_vec(), value.to_vec()));
                    rest = tail;
                }
            }
        };
        Some(Self { tags, wanted })
    }

    /// The member's records for this name. `None` if the member matches neither this name nor any name below it.
    /// One that does not serve is in no name of a tag or a service.
    pub(super) fn records(&self, member: &Profile, domain: &Name) -> Option<Vec<Data>> {
        if !self.is_met(member, |_| true) {
            return None;
        }
        let ip = member.address.ip().to_canonical();
        let instances = |label| {
            let all = member
                .tags
                .iter()
                .filter_map(|(key, value)| declared(key, value));
            let named = all.filter(move |it| is_label_of_service(label, it.0));
            named.filter(|&it| self.is_met(member, |key| has_tag(&member.tags, it, key)))
        };
        let records = match &self.wanted {
            Wanted::Host(labels) => {
                let depth = names::depth_below(&member.name, domain, labels)?;
                return Some(
                    (depth == 0)
                        .then_some(Data::Address(ip))
                        .into_iter()
                        .collect(),
                );
            }
            Wanted::Addresses if self.tags.is_empty() => return Some(vec![Data::Address(ip)]),
            Wanted::Addresses => vec![Data::Address(ip)],
            Wanted::Service(label) => {
                let record = |(_, port)| Data::Service(port, member.name.clone(), ip);
                let records: Vec<_> = instances(Some(label)).map(record).collect();
                (!records.is_empty()).then_some(records)?
            }
            Wanted::AnyService => instances(None).next().map(|_| Vec::new())?,
            Wanted::AnyValue(key) => (member.tags.iter())
                .any(|tag| is_label_of(key, tag.0) && has_label(tag.1))
                .then(Vec::new)?,
        };
        serves(member).then_some(records)
    }

    /// Whether the member has all required tags, among those whose key `counts`.
    fn is_met(&self, member: &Profile, counts: impl Fn(&str) -> bool) -> bool {
        self.tags.iter().all(|(key, value)| {
            let mut tags = member.tags.iter();
            tags.any(|it| is_label_of(key, it.0) && is_label_of(value, it.1) && counts(it.0))
        })
    }
}
