//! `GET /v1/members/{name}/why`: several nodes' recent failure detector decisions about a member,
//! in time order.

pub(crate) mod describe;

use std::net::SocketAddr;

use convoke::{LogEntry, Way, What, Witness};
use convoke_core::NodeName;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::report::Report;
use super::{Member, rfc3339};

/// The failure detector's recent decisions about a member.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Account {
    #[schema(value_type = String)]
    pub(crate) node: NodeName,
    /// The member as this node lists it; null if it is not listed.
    pub(crate) member: Option<Member>,
    pub(crate) asked: Vec<Asked>,
    /// All findings, oldest first.
    pub(crate) findings: Vec<Found>,
    /// What the member says about itself. Absent if it did not answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) report: Option<Report>,
    /// Why a listed member gave no report.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) report_error: Option<String>,
}

/// A node that was queried.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Asked {
    #[schema(value_type = String)]
    pub(crate) name: NodeName,
    /// Why the query failed.
    pub(crate) error: Option<String>,
}

/// One entry of a node's decision log. Keys that do not apply to it are absent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Found {
    pub(crate) at: String,
    /// The node that logged it.
    pub(crate) node: String,
    pub(crate) finding: String,
    /// The finding in words, with `node` as the subject. The wording may change.
    #[serde(default)]
    pub(crate) description: String,
    pub(crate) incarnation: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub(crate) by: Option<NodeName>,
    /// The node that relayed the report.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub(crate) via: Option<NodeName>,
    /// How the member was checked: `probe`, `trial` (a confirmation probe) or `knock` (a port
    /// check).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) way: Option<String>,
    /// Whether the member's port was closed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) refused: Option<bool>,
    /// The relays of an indirect probe that could not reach the member either.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Vec<String>>)]
    pub(crate) heard_nothing: Option<Vec<NodeName>>,
    /// The relays that did not respond.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Vec<String>>)]
    pub(crate) said_nothing: Option<Vec<NodeName>>,
    /// The nodes that suspected the member when this node declared it failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Vec<String>>)]
    pub(crate) accusers: Option<Vec<NodeName>>,
    /// How many nodes suspected it, according to another node's failure declaration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) accusers_count: Option<u8>,
    /// The address of the process that now has the name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub(crate) address: Option<SocketAddr>,
}

impl Account {
    /// Merges the nodes' decision logs. `None` if the name is not a member and no node has an entry
    /// for it.
    pub(crate) fn of(
        node: NodeName,
        member: Option<Member>,
        witnesses: Vec<Witness>,
    ) -> Option<Self> {
        let (mut asked, mut findings) = (Vec::new(), Vec::new());
        for Witness { node, answer } in witnesses {
            let error = match answer {
                Ok(told) => {
                    findings.extend(told.into_iter().map(|told| (told, node.clone())));
                    None
                }
                Err(error) => Some(error.to_string()),
            };
            asked.push(Asked { name: node, error });
        }
        findings.sort_by(|(a, by_a), (b, by_b)| (a.at, by_a).cmp(&(b.at, by_b)));
        let known = member.is_some() || !findings.is_empty();
        let findings = findings.into_iter();
        let findings = findings.map(|(told, by)| Found::of(told, &by, &node));
        known.then_some(Self {
            findings: findings.collect(),
            node,
            member,
            asked,
            report: None,
            report_error: None,
        })
    }
}

impl Found {
    fn of(told: LogEntry, node: &NodeName, about: &NodeName) -> Self {
        let found = Self {
            at: rfc3339(told.at),
            node: node.to_string(),
            incarnation: told.incarnation.0,
            ..Self::default()
        };
        let found = match told.what.host_answered(about) {
            Some(answered) => Self {
                finding: if answered {
                    "host_answered"
                } else {
                    "host_silent"
                }
                .to_owned(),
                ..found
            },
            None => found.with(told.what),
        };
        Self {
            description: describe::describe(&found),
            ..found
        }
    }

    fn with(self, what: What) -> Self {
        let named = |finding: &str, found: Self| Self {
            finding: finding.to_owned(),
            ..found
        };
        match what {
            _ if what == What::CRASH_HINT => named("crash_hint", self),
            What::Silent { way, refused } => named("silent", self.tried(way, refused)),
            What::Accused { by, via, refused } => Self {
                by,
                via,
                refused: Some(refused),
                ..named("accused", self)
            },
            What::Answered => named("answered", self),
            What::AnsweredLate => named("answered_late", self),
            What::Refuted => named("refuted", self),
            What::Withdrawn => named("withdrawn", self),
            What::Convicted { accusers, refused } => Self {
                accusers: Some(accusers),
                refused: Some(refused),
                ..named("convicted", self)
            },
            What::Believed {
                by,
                via,
                accusers,
                refused,
            } => Self {
                by,
                via,
                accusers_count: Some(accusers).filter(|count| *count > 0),
                refused: Some(refused),
                ..named("believed", self)
            },
            What::Confirmed => named("confirmed", self),
            What::Returned => named("returned", self),
            What::Restarted => named("restarted", self),
            What::Left => named("left", self),
            What::Removed { via } => Self {
                via,
                ..named("removed", self)
            },
            What::Forgotten => named("forgotten", self),
            What::Denied { by } => Self {
                by,
                ..named("denied", self)
            },
            What::GaveWay => named("gave_way", self),
            What::Replaced { at } => Self {
                address: Some(at),
                ..named("replaced", self)
            },
            What::Missed { refused } => Self {
                refused: Some(refused),
                ..named("missed", self)
            },
            What::Moved { at } => Self {
                address: Some(at),
                ..named("moved", self)
            },
            What::Admitted => named("admitted", self),
        }
    }

    fn tried(self, way: Way, refused: bool) -> Self {
        let (word, helpers) = match way {
            Way::Probe {
                heard_nothing,
                said_nothing,
            } => ("probe", Some((heard_nothing, said_nothing))),
            Way::Trial => ("trial", None),
            Way::Knock => ("knock", None),
        };
        let (heard_nothing, said_nothing) = helpers.unzip();
        Self {
            way: Some(word.to_owned()),
            refused: Some(refused),
            heard_nothing,
            said_nothing,
            ..self
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, SystemTime};

    use convoke::{Incarnation, RpcError};

    use super::*;

    fn name(text: &str) -> NodeName {
        text.parse().unwrap()
    }

    fn told(secs: u64, what: What) -> LogEntry {
        LogEntry {
            at: SystemTime::UNIX_EPOCH + Duration::from_secs(secs),
            incarnation: Incarnation(7),
            what,
        }
    }

    #[test]
    fn findings_of_several_nodes_are_sorted_by_time() {
        let (a, b, c) = (name("a@h"), name("b@h"), name("c@h"));
        let accused = What::Accused {
            by: Some(b.clone()),
            via: None,
            refused: true,
        };
        let witnesses = vec![
            Witness {
                node: a,
                answer: Ok(vec![told(2, accused), told(9, What::Refuted)]),
            },
            Witness {
                node: b,
                answer: Ok(vec![told(1, What::Answered), told(3, What::Forgotten)]),
            },
            Witness {
                node: c.clone(),
                answer: Err(RpcError::OtherCluster),
            },
        ];
        let account = Account::of(name("x@h"), None, witnesses).unwrap();
        let order: Vec<_> = account
            .findings
            .iter()
            .map(|f| f.finding.as_str())
            .collect();
        assert_eq!(order, ["answered", "accused", "forgotten", "refuted"]);
        assert_eq!(account.asked[2].name, c);
        assert!(account.asked[2].error.is_some() && account.asked[1].error.is_none());
        let json = serde_json::to_string(&account.findings[1]).unwrap();
        let expected = r#"{"at":"1970-01-01T00:00:02.000Z","node":"a@h","finding":"accused","description":"learned that b@h suspects it; port unreachable","incarnation":7,"by":"b@h","refused":true}"#;
        assert_eq!(json, expected);
    }

    #[test]
    fn an_unknown_name_has_no_account() {
        let witness = |told| Witness {
            node: name("a@h"),
            answer: Ok(told),
        };
        assert!(Account::of(name("x@h"), None, vec![witness(Vec::new())]).is_none());
        let removed = told(1, What::Removed { via: None });
        let account = Account::of(name("x@h"), None, vec![witness(vec![removed])]);
        assert_eq!(account.unwrap().findings.len(), 1);
    }
}
