//! What each release can do, and what a member says about itself in its version.
//!
//! Nodes do not negotiate. Each reads a peer's [`Profile::version`](crate::Profile::version), and sends
//! only what that release understands.
//!
//! Architecture Invariant: no other module compares release numbers. A new wire feature gets a
//! [`Capability`], and its callers decide what to do if the answer is [`Supported::Unknown`].

mod announcement;

pub use announcement::{Announcement, NONVOTER, Status, Words, split};

/// Something that earlier releases cannot do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Capability {
    /// It takes part in votes, instead of counting members for quorum.
    Voting,
    /// It has keys, user events, queries and calls.
    Services,
    /// It understands a voter set that is sent as a difference.
    Amendments,
    /// It accepts the TCP connections of crash hints and host checks.
    CrashHints,
    /// It stores and repeats the reports of failing disks.
    DiskReports,
    /// It understands that a call was refused because the callee is draining.
    DrainingResponse,
    /// It announces its keys, and understands inventories, handoffs and relayed queries.
    ExtendedServices,
    /// It grants the leases of leader elections.
    Leases,
    /// It understands token floors, provisional consents and relayed lease messages.
    ExtendedLeases,
    /// It handles the markers that measure gossip.
    Markers,
    /// Under every quorum rule, it claims quorum in a join grant only if it has a voter set.
    QuorumImpliesVoters,
    /// It consents to tokens from the range of an earlier voter set.
    EarlierTokens,
    /// It can read the finding that a suspect's host has answered.
    HostFindings,
    /// It limits its own calls, instead of relying on QUIC's stream limit for back-pressure.
    CallLanes,
    /// It probes the seeds that are missing.
    SeedProbes,
    /// It always answers a request for an introduction, and compares sides before it follows a grant.
    Introductions,
    /// It does not seat a node that has announced its move to another cluster.
    MoveNotices,
    /// It leaves workers out of the voter sets that it proposes.
    Workers,
    /// It also does so beside a member whose release is unknown.
    WorkersBesideUnknown,
}

impl Capability {
    const fn first_release(self) -> Release {
        match self {
            Self::Voting | Self::Services => Release::V0_1_1,
            Self::Amendments
            | Self::CrashHints
            | Self::DiskReports
            | Self::DrainingResponse
            | Self::ExtendedServices
            | Self::Leases => Release::V0_1_2,
            Self::ExtendedLeases | Self::Markers | Self::QuorumImpliesVoters => Release::V0_1_3,
            Self::EarlierTokens | Self::HostFindings => Release::V0_1_4,
            Self::CallLanes | Self::SeedProbes => Release::V0_1_5,
            Self::Introductions | Self::MoveNotices | Self::Workers => Release::V0_1_6,
            Self::WorkersBesideUnknown => Release::V0_1_7,
        }
    }
}

/// Whether a member has a [`Capability`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Supported {
    /// Its release has it.
    Yes,
    /// Its release lacks it.
    No,
    /// It is not listed, or is known only from storage, which keeps no versions.
    Unknown,
}

impl Supported {
    /// Whether the member is known to have the capability.
    pub fn is_yes(self) -> bool {
        self == Self::Yes
    }

    /// Whether the member is known to lack the capability.
    pub fn is_no(self) -> bool {
        self == Self::No
    }
}

/// The releases that have added a capability. A later one counts as the last of them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Release {
    #[default]
    Unknown,
    /// A driver has given the engine a version that names no release.
    Custom,
    V0_1_0,
    V0_1_1,
    V0_1_2,
    V0_1_3,
    V0_1_4,
    V0_1_5,
    V0_1_6,
    V0_1_7,
}

impl Release {
    fn parse(text: &str) -> Self {
        let mut parts = text.split(['.', '-']).map(|part| part.parse::<u64>().ok());
        let mut numbers = || Some((parts.next()??, parts.next()??, parts.next()??));
        match numbers() {
            None if text.is_empty() => Self::Unknown,
            None | Some((0, 0, _)) => Self::Custom,
            Some((0, 1, patch)) => Self::of_patch(patch),
            Some(_) => Self::of_patch(u64::MAX),
        }
    }

    /// The release `0.1.patch`.
    #[inline]
    fn of_patch(patch: u64) -> Self {
        match patch {
            0 => Self::V0_1_0,
            1 => Self::V0_1_1,
            2 => Self::V0_1_2,
            3 => Self::V0_1_3,
            4 => Self::V0_1_4,
            5 => Self::V0_1_5,
            6 => Self::V0_1_6,
            _ => Self::V0_1_7,
        }
    }

    #[inline]
    fn supports(self, capability: Capability) -> Supported {
        match (self, capability) {
            (Self::Unknown, _) => Supported::Unknown,
            // Such a driver would otherwise suspend voting in its own cluster.
            (Self::Custom, Capability::Voting | Capability::DiskReports) => Supported::Yes,
            _ if self >= capability.first_release() => Supported::Yes,
            _ => Supported::No,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Capability::*;
    use super::*;

    #[test]
    fn a_capability_begins_with_its_release_and_is_unknown_without_a_version() {
        let added: [&[Capability]; 7] = [
            &[Voting, Services],
            &[
                Amendments,
                CrashHints,
                DiskReports,
                DrainingResponse,
                ExtendedServices,
                Leases,
            ],
            &[ExtendedLeases, Markers, QuorumImpliesVoters],
            &[EarlierTokens, HostFindings],
            &[CallLanes, SeedProbes],
            &[Introductions, MoveNotices, Workers],
            &[WorkersBesideUnknown],
        ];
        for (first, capabilities) in (1..).zip(added) {
            for &capability in capabilities {
                let ask = |version: &str| Announcement::parse(version).supports(capability);
                for patch in 0..12 {
                    let answer = ask(&format!("0.1.{patch}"));
                    let expected = (patch >= first, patch < first);
                    assert_eq!(
                        (answer.is_yes(), answer.is_no()),
                        expected,
                        "{capability:?}"
                    );
                    assert_eq!(ask(&format!("0.1.{patch}+nonvoter+keys")), answer);
                }
                assert!(ask("0.2.0-rc.1").is_yes() && ask("1.0.0").is_yes());
                assert_eq!(ask(""), Supported::Unknown);
            }
        }
    }

    #[test]
    fn a_driver_with_a_version_of_its_own_votes_but_has_no_services() {
        for release in ["0.0.9", "0.2", "my-driver"].map(Release::parse) {
            assert!(release.supports(Voting).is_yes() && release.supports(Services).is_no());
        }
    }

    #[test]
    fn this_build_has_every_capability() {
        assert_eq!(
            Release::parse(env!("CARGO_PKG_VERSION")),
            Release::of_patch(u64::MAX)
        );
    }
}
