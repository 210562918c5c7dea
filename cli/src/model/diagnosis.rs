//! The response of `POST /v1/diagnose`: the result of each check, and the first that failed.

use std::fmt::{self, Write};
use std::net::SocketAddr;

use convoke::diagnose::{self, Outcome};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Member;

/// The result of the connectivity checks to a node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Diagnosis {
    /// The peer, as it was given.
    pub(crate) node: String,
    /// Its address, if that is known.
    #[schema(value_type = Option<String>)]
    pub(crate) address: Option<SocketAddr>,
    pub(crate) steps: Vec<Step>,
    /// `ok`, `member`, `myself`, or the name of the first check that failed.
    pub(crate) verdict: String,
    /// Its entry in the member list, if it has one.
    #[serde(default)]
    pub(crate) member: Option<Member>,
}

/// One check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Step {
    pub(crate) step: String,
    /// `ok`, `failed`, or `untested` if an earlier check failed or this one does not apply.
    pub(crate) outcome: String,
    /// What the check found.
    pub(crate) detail: Option<String>,
    /// How to fix it.
    pub(crate) fix: Option<String>,
}

impl Diagnosis {
    /// Combines the checks with the peer's entry in the local member list.
    pub(crate) fn of(found: &diagnose::Diagnosis, member: Option<Member>) -> Self {
        let verdict = match (found.is_myself, found.failed(), &member) {
            (true, _, _) => "myself",
            (false, Some(check), _) => check.as_str(),
            (false, None, Some(_)) => "member",
            (false, None, None) => "ok",
        };
        Self {
            node: found.peer.to_string(),
            address: found.address,
            steps: found.steps.iter().map(Step::of).collect(),
            verdict: verdict.to_owned(),
            member,
        }
    }

    /// The first check that failed.
    pub(crate) fn failed(&self) -> Option<&Step> {
        self.steps.iter().find(|step| step.outcome == "failed")
    }

    fn conclusion(&self) -> String {
        let node = &self.node;
        match (self.failed(), &self.member) {
            _ if self.verdict == "myself" => format!("{node} is the local node."),
            (Some(step), member) => {
                let held = member.as_ref().map_or_default(|member| {
                    format!(" It is a member, {} since {}.", member.state, member.since)
                });
                let fix = step.fix.as_deref().unwrap_or_default();
                format!("{} check failed: {fix}.{held}", step.step)
            }
            (None, Some(member)) => {
                let rtt = member.rtt_ms;
                let rtt = rtt.map_or_default(|rtt| format!(", round trip {rtt} ms"));
                format!(
                    "all checks passed: {node} is a member, {} since {}{rtt}.",
                    member.state, member.since
                )
            }
            (None, None) => format!(
                "all checks passed: {node} is reachable but is not a member of this cluster."
            ),
        }
    }
}

impl Step {
    fn of((check, outcome): &(diagnose::Check, Outcome)) -> Self {
        let (outcome, detail, fix) = match outcome {
            Outcome::Good(found) => ("ok", Some(found), None),
            Outcome::Bad { found, fix } => ("failed", Some(found), Some(fix)),
            Outcome::Untested => ("untested", None, None),
        };
        Self {
            step: check.to_string(),
            outcome: outcome.to_owned(),
            detail: detail.cloned(),
            fix: fix.cloned(),
        }
    }
}

/// One line for each check that ran, then the conclusion.
impl fmt::Display for Diagnosis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = String::new();
        for Step {
            step,
            outcome,
            detail,
            ..
        } in &self.steps
        {
            if let Some(detail) = detail {
                writeln!(text, "  {step:<9}  {outcome:<6}  {detail}")?;
            }
        }
        write!(f, "{text}{}", self.conclusion())
    }
}

#[cfg(test)]
mod tests {
    use convoke::Peer;
    use convoke::diagnose::Check;

    use super::*;

    fn found(bad: Option<Check>) -> diagnose::Diagnosis {
        let outcome = |check| match bad {
            Some(bad) if bad == check => Outcome::Bad {
                found: "it is broken".into(),
                fix: "mend it".into(),
            },
            Some(bad) if bad < check => Outcome::Untested,
            _ => Outcome::Good("fine".into()),
        };
        diagnose::Diagnosis {
            peer: Peer::Name("b@10.0.0.2".parse().unwrap()),
            address: None,
            answered: None,
            is_myself: false,
            steps: Check::FOR_JOIN.map(|check| (check, outcome(check))).into(),
        }
    }

    #[test]
    fn the_first_failed_check_gives_the_verdict_and_the_fix() {
        for check in Check::FOR_JOIN {
            let diagnosis = Diagnosis::of(&found(Some(check)), None);
            assert_eq!(diagnosis.verdict, check.as_str());
            let text = diagnosis.to_string();
            assert!(
                text.ends_with(&format!("{check} check failed: mend it.")),
                "{text}"
            );
        }
        assert_eq!(Diagnosis::of(&found(None), None).verdict, "ok");
    }

    #[test]
    fn the_json_has_the_keys_that_scripts_read() {
        let diagnosis = Diagnosis::of(&found(Some(Check::Port)), None);
        let json = serde_json::to_value(&diagnosis).unwrap();
        let step = &json["steps"][1];
        assert_eq!(step["step"], "port");
        assert_eq!(step["outcome"], "failed");
        assert_eq!(step["detail"], "it is broken");
        assert_eq!(step["fix"], "mend it");
        assert_eq!(json["steps"][2]["outcome"], "untested");
        assert_eq!(
            (&json["node"], &json["verdict"]),
            (&"b@10.0.0.2".into(), &"port".into())
        );
    }
}
