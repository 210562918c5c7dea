//! Collects the results of the connectivity checks.

use std::net::SocketAddr;

use convoke_core::NodeName;

use super::{Check, Outcome};
use crate::links::quic::hello::RpcHello;
use crate::setting_names::renamed;

/// The results so far, with what the checks have learned about the peer.
#[derive(Default)]
pub(super) struct Findings {
    pub(super) address: Option<SocketAddr>,
    pub(super) answered: Option<NodeName>,
    pub(super) rpc: Option<RpcHello>,
    /// The identity of the peer's cluster.
    pub(super) identity: Option<String>,
    pub(super) steps: Vec<(Check, Outcome)>,
}

impl Findings {
    pub(super) fn failed(check: Check, found: String, fix: impl Into<String>) -> Self {
        let mut findings = Self::default();
        findings.bad(check, found, fix);
        findings
    }

    pub(super) fn first_failure(&self) -> Option<Check> {
        let failures = self
            .steps
            .iter()
            .filter(|(_, outcome)| matches!(outcome, Outcome::Bad { .. }));
        failures.map(|(check, _)| *check).min()
    }

    /// Whether the named node answered.
    pub(super) fn reached(&self, name: &NodeName) -> bool {
        self.answered.as_ref() == Some(name)
    }

    /// Whether nothing answered, or a different node did.
    pub(super) fn is_wrong_address(&self) -> bool {
        matches!(self.first_failure(), Some(Check::Udp | Check::Identity))
    }

    pub(super) fn good(&mut self, check: Check, found: impl Into<String>) {
        self.steps.push((check, Outcome::Good(found.into())));
    }

    /// Adds a clause to a check that passed.
    pub(super) fn add(&mut self, check: Check, clause: &str) {
        if let Some((_, Outcome::Good(found))) = self.steps.iter_mut().find(|it| it.0 == check) {
            *found = format!("{found}; {clause}");
        }
    }

    /// Adds a sentence to the fix of each check that failed.
    pub(super) fn add_to_fixes(&mut self, sentence: &str) {
        for (_, outcome) in &mut self.steps {
            if let Outcome::Bad { fix, .. } = outcome {
                *fix = format!("{fix}. {sentence}");
            }
        }
    }

    /// Records a failure, which replaces an earlier outcome of the check.
    pub(super) fn bad(&mut self, check: Check, found: impl Into<String>, fix: impl Into<String>) {
        let (found, fix) = (renamed(&found.into()), renamed(&fix.into()));
        self.steps.retain(|(other, _)| *other != check);
        self.steps.push((check, Outcome::Bad { found, fix }));
    }
}
