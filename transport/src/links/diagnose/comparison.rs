//! Checks whether two nodes that trust each other can form a cluster, using the peer's hello.

use convoke_core::Version;
use convoke_core::remedy::{Circumstances, choose_a_cluster};

use super::Check;
use super::diagnoser::Diagnoser;
use super::findings::Findings;
use crate::identity::GOSSIP_ALPN;
use crate::links::quic::hello::Hello;

/// The maximum number of characters shown of a string from the peer.
const CHARS_MAX: usize = 100;

/// Truncates a string from the peer and removes control characters, so that it is safe to print.
fn printable(text: &str) -> String {
    let printable = text.chars().filter(|c| !c.is_control());
    printable.take(CHARS_MAX).collect()
}

impl Diagnoser<'_> {
    /// Compares the peer's hello with the local settings.
    pub(super) async fn compare(&self, heard: Option<Hello>, findings: &mut Findings) {
        let Some(heard) = heard else {
            findings.bad(
                Check::Version,
                "the peer did not report its version: it is overloaded or runs an incompatible version",
                "try again; if the problem persists, compare `convoke --version` on both hosts",
            );
            return;
        };
        let ours = self.cluster_name;
        let theirs = printable(&heard.cluster_name);
        if heard.cluster_name == ours {
            let identity = findings.identity.as_deref();
            let identity = identity.map_or_default(|it| format!("identity {}, ", printable(it)));
            let found = format!(
                "{ours:?} on both sides (peer's cluster: {identity}{} running)",
                heard.size
            );
            findings.good(Check::Cluster, found);
        } else {
            findings.bad(
                Check::Cluster,
                format!(
                    "the peer belongs to a cluster named {theirs:?}, but this node is configured for {ours:?}"
                ),
                "check that this is the right peer; if one of the two has never had peers or keys, give it the other's cluster.name and restart it",
            );
        }
        compare_versions(&heard.version, &heard.protocol, findings);
        self.admits(&heard, findings);
        self.is_reached(&heard, findings);
        self.check_advertised(heard.seen_at, findings).await;
    }

    /// Runs last, because any other failure would also stop the join that this one advises.
    pub(super) fn compare_identities(&self, findings: &mut Findings) {
        let (Some(view), Some(peer), None) =
            (self.view, &findings.answered, findings.first_failure())
        else {
            return;
        };
        let Some(ours) = view.identity().map(|it| it.to_string()) else {
            return;
        };
        let known = Circumstances {
            name: Some(view.local()),
            hazards: view.hazards(),
            ..Circumstances::default()
        };
        let theirs = match &findings.identity {
            Some(theirs) if *theirs != ours => printable(theirs),
            // A peer that states no identity may have shown its cluster to discovery.
            None if known.foreign_seed() == Some(peer) => "not stated".to_owned(),
            Some(_) | None => return,
        };
        let found = format!(
            "{peer} runs in another cluster with the same name (its identity is {theirs}, and this node's is {ours})"
        );
        let fix = format!(
            "choose one cluster. {}",
            choose_a_cluster(peer.as_str(), &known)
        );
        findings.bad(Check::Cluster, found, fix);
    }

    fn is_reached(&self, heard: &Hello, findings: &mut Findings) {
        // Behind NAT, the peer tested the translated address, which says nothing about the
        // advertised one.
        let Some(own) = self.advertised.filter(|own| *own == heard.seen_at) else {
            return;
        };
        if heard.reached_back {
            return findings.good(
                Check::Return,
                format!("the peer can initiate traffic to this node at {own}"),
            );
        }
        findings.bad(
            Check::Return,
            format!("the peer cannot initiate traffic to this node at {own}: unsolicited packets to UDP port {} are dropped", own.port()),
            format!("open UDP port {} to new inbound traffic in this host's firewall and any upstream firewall", own.port()),
        );
    }

    fn admits(&self, heard: &Hello, findings: &mut Findings) {
        match (heard.same_name_at, self.advertised) {
            (Some(there), Some(own)) if there != own => findings.bad(
                Check::Admission,
                format!("the peer's cluster already has a member with this node's name at {there}"),
                format!("rename one of the nodes or stop the other one; if that entry is this node, set node.advertise to {there} or wait until the entry is marked failed"),
            ),
            (Some(_), _) => findings.good(Check::Admission, "this node is a member of the peer's cluster"),
            (None, _) => findings.good(Check::Admission, "no name conflict in the peer's cluster"),
        }
    }
}

fn compare_versions(version: &str, protocol: &str, findings: &mut Findings) {
    let (theirs, ours) = (printable(version), env!("CARGO_PKG_VERSION"));
    if protocol.as_bytes() != GOSSIP_ALPN {
        other_version(protocol, findings);
    } else if Version::from(version).is_too_old() {
        findings.bad(
            Check::Version,
            format!("the peer runs {theirs}, which cannot share a cluster with {ours}"),
            "upgrade all members of its cluster to 0.3.0 first",
        );
    } else {
        let found = format!("peer {theirs}, local {ours}, same protocol ({protocol})");
        findings.good(Check::Version, found);
    }
}

/// Records that the peer uses another version of the gossip protocol.
pub(super) fn other_version(theirs: &str, findings: &mut Findings) {
    let (theirs, ours) = (printable(theirs), String::from_utf8_lossy(GOSSIP_ALPN));
    findings.bad(
        Check::Version,
        format!("protocol version mismatch: the peer uses {theirs}, this node uses {ours}"),
        "run the same version of convoke on both hosts (`convoke --version`)",
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_release_before_0_3_0_gets_the_upgrade_step() {
        for (version, is_too_old) in [("0.1.0", true), ("0.2.0+keys", true), ("0.3.0", false)] {
            let mut findings = Findings::default();
            compare_versions(version, str::from_utf8(GOSSIP_ALPN).unwrap(), &mut findings);
            let steps = format!("{:?}", findings.steps);
            assert_eq!(steps.contains("to 0.3.0 first"), is_too_old, "{steps}");
        }
    }
}
