//! Selects events by kind and name, as in `member_failed,user:deploy-*`.

use std::fmt;
use std::str::FromStr;

use convoke_core::output::EventKind;
use convoke_core::services::check_name;
use wildmatch::WildMatch;

use crate::model::EventObject;
use crate::model::elections::{LEADER_ELECTED, LEADER_ENDED};
use crate::model::services::{CALL, QUERY, USER_EVENT, USER_EVENTS_MISSED};

const TERMS_MAX: usize = 32;

/// How much a reader wants leader events. A member without a vote learns of them only while it
/// observes a voter, at the cost of one message a second.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Interest {
    None,
    /// Its filter is `*`. That is the default, so in a large cluster it adds no load to the voters.
    Implied,
    Named,
}

/// A list of terms, any of which must match.
#[derive(Clone, Debug)]
pub(crate) struct EventFilter(Vec<Term>);

#[derive(Clone, Debug)]
enum Term {
    /// Everything but calls.
    All,
    /// Every membership, partition and quorum event.
    Membership,
    Kind(&'static str),
    Leader(WildMatch),
    User(WildMatch),
    Query(WildMatch),
    Call(String),
}

impl EventFilter {
    /// Everything but calls.
    pub(crate) fn all() -> Self {
        Self(vec![Term::All])
    }

    pub(crate) fn membership() -> Self {
        Self(vec![Term::Membership])
    }

    /// A report of missed events matches if the missed events themselves could have matched.
    pub(crate) fn matches(&self, event: &EventObject) -> bool {
        if event.is_reset() {
            return self.has_member_events();
        }
        let name = event.detail.name.as_deref().unwrap_or_default();
        self.selects(&event.event, name)
    }

    pub(crate) fn matches_query(&self, name: &str) -> bool {
        self.selects(QUERY, name)
    }

    fn selects(&self, kind: &str, name: &str) -> bool {
        self.0.iter().any(|term| match (term, kind) {
            (Term::Call(wanted), kind) => kind == CALL && wanted == name,
            (_, CALL) => false,
            (Term::All, _) | (Term::User(_), USER_EVENTS_MISSED) | (_, "missed") => true,
            (Term::User(pattern), USER_EVENT)
            | (Term::Query(pattern), QUERY)
            | (Term::Leader(pattern), LEADER_ELECTED | LEADER_ENDED) => pattern.matches(name),
            (Term::Membership, kind) => ![
                USER_EVENT,
                USER_EVENTS_MISSED,
                QUERY,
                LEADER_ELECTED,
                LEADER_ENDED,
            ]
            .contains(&kind),
            (Term::Kind(wanted), kind) => *wanted == kind,
            (Term::Leader(_) | Term::User(_) | Term::Query(_), _) => false,
        })
    }

    pub(crate) fn leaders(&self) -> Interest {
        if self.names_leaders() {
            Interest::Named
        } else if self.0.iter().any(|term| matches!(term, Term::All)) {
            Interest::Implied
        } else {
            Interest::None
        }
    }

    /// Whether the filter asks for leader events explicitly, not just through `*`.
    fn names_leaders(&self) -> bool {
        (self.0.iter()).any(|term| {
            matches!(
                term,
                Term::Leader(_) | Term::Kind(LEADER_ELECTED | LEADER_ENDED)
            )
        })
    }

    fn has_member_events(&self) -> bool {
        self.0.iter().any(|term| match term {
            Term::All | Term::Membership => true,
            Term::Kind(kind) => {
                kind.starts_with("member_") || *kind == EventKind::TagsChanged.as_str()
            }
            Term::Leader(_) | Term::User(_) | Term::Query(_) | Term::Call(_) => false,
        })
    }

    pub(crate) fn has_user_events(&self) -> bool {
        (self.0.iter()).any(|term| matches!(term, Term::All | Term::User(_)))
    }

    pub(crate) fn has_queries(&self) -> bool {
        (self.0.iter()).any(|term| matches!(term, Term::All | Term::Query(_)))
    }

    /// The names of the calls that it selects.
    pub(crate) fn calls(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter_map(|term| match term {
            Term::Call(name) => Some(name.as_str()),
            _ => None,
        })
    }

    /// Parses a filter for a stream of events, which cannot carry calls.
    pub(crate) fn for_stream(text: &str) -> Result<Self, String> {
        let filter: Self = text.parse()?;
        if filter.calls().next().is_some() {
            return Err("calls cannot be streamed: serve them with handlers.run".into());
        }
        Ok(filter)
    }
}

impl FromStr for EventFilter {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.split(',').count() > TERMS_MAX {
            return Err(format!("a filter has at most {TERMS_MAX} terms"));
        }
        let terms = text.split(',').map(|term| parse_term(term.trim()));
        terms.collect::<Result<_, _>>().map(Self)
    }
}

fn parse_term(text: &str) -> Result<Term, String> {
    let (kind, name) = text
        .split_once(':')
        .map_or((text, None), |(kind, name)| (kind, Some(name)));
    if let Some(name) = name {
        check_name("name in a filter", name).map_err(|error| error.to_string())?;
    }
    let pattern = WildMatch::new(name.unwrap_or("*"));
    let kinds: Vec<_> = EventKind::ALL
        .into_iter()
        .map(EventKind::as_str)
        .chain([LEADER_ELECTED, LEADER_ENDED])
        .collect();
    let known = kinds.iter().find(|known| **known == kind.replace('-', "_"));
    match (kind, name, known) {
        ("*", None, _) => Ok(Term::All),
        ("membership", None, _) => Ok(Term::Membership),
        ("leader", ..) => Ok(Term::Leader(pattern)),
        ("user", ..) => Ok(Term::User(pattern)),
        ("query", ..) => Ok(Term::Query(pattern)),
        ("call", Some(name), _) if !name.contains(['*', '?']) => Ok(Term::Call(name.into())),
        (_, None, Some(kind)) => Ok(Term::Kind(kind)),
        _ => Err(format!(
            "unknown event filter {text:?}: use *, membership, leader[:NAME], user[:NAME], query[:NAME], call:NAME (without wildcards) or one of {}",
            kinds.join(", ")
        )),
    }
}

impl fmt::Display for EventFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let show = |term: &Term| match term {
            Term::All => "*".into(),
            Term::Membership => "membership".into(),
            Term::Kind(kind) => (*kind).to_owned(),
            Term::Leader(pattern) => format!("leader:{pattern}"),
            Term::User(pattern) => format!("user:{pattern}"),
            Term::Query(pattern) => format!("query:{pattern}"),
            Term::Call(name) => format!("call:{name}"),
        };
        f.write_str(&Vec::from_iter(self.0.iter().map(show)).join(","))
    }
}
