//! Member states, versions and profiles, and the precedence of updates.
//!
//! Nodes that have received the same updates about a member hold the same state, whatever the order
//! of the updates and however often they were repeated. The ordering of [`Standing`] defines which
//! update wins. Suspicion is local to a node and is not merged.
//!
//! The rule is that of SWIM §4.2, extended by a join epoch ([`Admission`]) so that a removal
//! outranks every incarnation of the removed member.

use std::cmp::Ordering;
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::model::name::{NodeId, NodeName};
use crate::model::release::Version;
use crate::model::tags::MemberTags;
use crate::model::time::Instant;

/// Maximum total size of a member's tags, in bytes. Each tag counts as its key, its value and two
/// more bytes. The limit keeps a profile within one datagram.
pub const TAGS_BYTES_MAX: usize = 512;

/// A member's join epoch, which rises when its name joins the cluster again as a new member. It
/// survives restarts, and a removal ends it permanently.
#[doc(alias = "join epoch")]
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Admission(pub u32);

/// A member's version number within one [`Admission`].
///
/// Only the member raises it, to refute a suspicion or to announce a change. At startup it is at
/// least the Unix time in milliseconds, so that a restarted process outranks its predecessor.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Incarnation(pub u64);

/// A member's version, ordered by admission and then by incarnation.
#[doc(alias = "member version")]
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Life {
    /// The join epoch.
    pub admission: Admission,
    /// The version number within that epoch.
    pub incarnation: Incarnation,
}

/// Identifies one process of a node.
///
/// It consists of the start time in Unix milliseconds followed by 22 random bits, so an instance
/// that started earlier compares as less.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Instance(#[serde(with = "postcard::fixint::le")] pub(crate) u64);

/// A member's gossiped state. A suspect is still `Alive`: see [`Member::suspected`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum State {
    /// The member takes part in the cluster.
    Alive,
    /// The failure detector declared the member failed. A higher incarnation revives it.
    Failed,
    /// The member left gracefully. A higher incarnation, as after a restart, revives it.
    Left,
    /// An operator removed the member. Only a new [`Admission`] brings it back.
    Removed,
}

/// A member's state at one version. Of two values, the greater takes precedence.
#[doc(alias = "versioned state")]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Standing {
    /// The version that the state applies to.
    pub life: Life,
    /// The state at that version.
    pub state: State,
}

/// A member's description of itself. To change it, the member announces a new profile at a higher
/// incarnation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Profile {
    /// The node name, which determines the id.
    pub name: NodeName,
    /// The member's version when it announced this profile.
    pub life: Life,
    /// The process that announced it.
    pub instance: Instance,
    /// The advertised gossip address.
    pub address: SocketAddr,
    /// The port of the RPC endpoint on the same host.
    pub rpc_port: u16,
    /// The Convoke release that the member runs, and the state that it announces.
    pub version: Version,
    /// The member's side of a partition when it announced this profile, identified by the lowest id
    /// on that side. `None` if it knew of no partition.
    pub side: Option<NodeId>,
    /// Application-defined labels, limited to [`TAGS_BYTES_MAX`].
    pub tags: MemberTags,
}

/// An entry of the local member list.
#[derive(Clone, Debug)]
pub struct Member {
    /// The member's latest known profile.
    pub profile: Arc<Profile>,
    /// The member's state and version.
    pub standing: Standing,
    /// Whether this node currently suspects the member.
    pub suspected: bool,
    /// When the member last changed between alive, suspect, failed and left, or another process
    /// took its name.
    pub since: Instant,
    /// For a failed member: whether its port was found closed.
    pub refused: bool,
    /// For a failed member: whether a node on this side still receives its packets, which indicates
    /// a one-way partition.
    pub heard: bool,
    /// For a failed member: whether it was lost to an active partition, which keeps it from being
    /// reaped.
    pub held: bool,
}

/// An order-independent hash of the live members and their versions. Two nodes with different live
/// members or versions have the same fingerprint with a probability of about 2⁻⁶⁴.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Fingerprint(#[serde(with = "postcard::fixint::le")] pub u64);

impl Life {
    /// The lowest version.
    pub const ZERO: Self = Self {
        admission: Admission(0),
        incarnation: Incarnation(0),
    };

    /// The version with the same admission, and an incarnation one above the greater of
    /// `self.incarnation` and `other`. Saturates at [`u64::MAX`].
    #[must_use]
    pub fn above(self, other: Incarnation) -> Self {
        let incarnation = Incarnation(self.incarnation.max(other).0.saturating_add(1));
        Self {
            incarnation,
            ..self
        }
    }
}

impl Instance {
    const RANDOM_BITS: u32 = 22;
    /// The placeholder for a member whose process is unknown, because only its stored record
    /// exists. Any real instance takes precedence.
    pub(crate) const UNKNOWN: Self = Self(u64::MAX);

    /// Creates the instance of a process that started at `started_ms`, in Unix milliseconds. The
    /// low 22 bits of `random` distinguish processes that start in the same millisecond.
    pub fn new(started_ms: u64, random: u64) -> Self {
        Self(started_ms << Self::RANDOM_BITS | random & ((1 << Self::RANDOM_BITS) - 1))
    }

    /// When the process started, in Unix milliseconds by its own clock.
    pub fn started_ms(self) -> u64 {
        self.0 >> Self::RANDOM_BITS
    }
}

impl fmt::Debug for Instance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl Standing {
    /// The alive state at this version.
    pub const fn alive(life: Life) -> Self {
        Self {
            life,
            state: State::Alive,
        }
    }

    /// The failed state at this version.
    pub const fn failed(life: Life) -> Self {
        Self {
            life,
            state: State::Failed,
        }
    }

    /// The left state at this version.
    pub const fn left(life: Life) -> Self {
        Self {
            life,
            state: State::Left,
        }
    }

    /// The removed state for this admission. Its incarnation is always [`u64::MAX`], so all
    /// removals of one admission are equal.
    pub const fn removed(admission: Admission) -> Self {
        let life = Life {
            admission,
            incarnation: Incarnation(u64::MAX),
        };
        Self {
            life,
            state: State::Removed,
        }
    }

    /// Returns whichever of the two takes precedence.
    #[must_use]
    pub fn merge(self, other: Self) -> Self {
        self.max(other)
    }

    /// Whether the state is [`State::Alive`].
    pub const fn is_present(self) -> bool {
        matches!(self.state, State::Alive)
    }

    /// This state's contribution to a hash over members, such as the fingerprint.
    pub(crate) fn digest(self, id: NodeId) -> u64 {
        let mut bytes = [0; 21];
        bytes[..8].copy_from_slice(&id.0.to_le_bytes());
        bytes[8..12].copy_from_slice(&self.life.admission.0.to_le_bytes());
        bytes[12..20].copy_from_slice(&self.life.incarnation.0.to_le_bytes());
        bytes[20] = self.state as u8;
        xxh3_64_with_seed(&bytes, 0x636f_6e76_6f6b_6531)
    }
}

/// The precedence of updates. The higher admission wins. Within an admission a removal wins, then
/// the higher incarnation, and at equal incarnations left outranks failed, which outranks alive.
impl Ord for Standing {
    fn cmp(&self, other: &Self) -> Ordering {
        let removed = |s: &Self| s.state == State::Removed;
        let key = |s: &Self| (s.life.admission, removed(s), s.life.incarnation, s.state);
        key(self).cmp(&key(other))
    }
}

impl PartialOrd for Standing {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Profile {
    /// The member's id.
    pub fn id(&self) -> NodeId {
        self.name.id()
    }

    /// A minimal profile for a member of which only the name, address and version are stored.
    pub(crate) fn remembered(name: NodeName, address: SocketAddr, life: Life) -> Self {
        Self {
            name,
            life,
            instance: Instance::UNKNOWN,
            address,
            rpc_port: 0,
            version: "".into(),
            side: None,
            tags: MemberTags::default(),
        }
    }

    /// Whether this profile takes precedence over `other`. The higher version wins, and at equal
    /// versions the process that started first.
    pub fn supersedes(&self, other: &Self) -> bool {
        (self.life, other.instance) > (other.life, self.instance)
    }

    /// Whether this is `before` at a slightly later incarnation, as after a refutation.
    pub(crate) fn restates(&self, before: &Self) -> bool {
        let age = |profile: &Self| profile.life.incarnation.0;
        let ahead = age(self).checked_sub(age(before));
        ahead.is_some_and(|ahead| ahead < 1 << 15)
            && self.life.admission == before.life.admission
            && self.instance == before.instance
            && self.address == before.address
            && (self.rpc_port, &self.version) == (before.rpc_port, &before.version)
            && self.tags == before.tags
    }

    /// Whether the tags satisfy [`tags_fit`] and the encoded version has at most 128 bytes. The
    /// decoder rejects other profiles.
    pub fn is_within_bounds(&self) -> bool {
        tags_fit(&self.tags) && self.version.is_within_bounds()
    }
}

/// Whether the tags are within [`TAGS_BYTES_MAX`].
pub fn tags_fit<T: AsRef<str>>(tags: impl IntoIterator<Item = (T, T)>) -> bool {
    let bytes = |(key, value): (T, T)| key.as_ref().len() + value.as_ref().len() + 2;
    tags.into_iter().map(bytes).sum::<usize>() <= TAGS_BYTES_MAX
}

impl Member {
    /// Whether the member is live: alive or suspect.
    pub fn is_present(&self) -> bool {
        self.standing.is_present()
    }

    /// Whether the member was declared failed.
    pub fn is_failed(&self) -> bool {
        self.standing.state == State::Failed
    }

    /// Whether the member is alive and not suspect.
    pub fn is_healthy(&self) -> bool {
        self.is_present() && !self.suspected
    }
}

impl Fingerprint {
    /// Adds one member's digest. [`Self::without`] undoes it.
    #[must_use]
    pub(crate) fn with(self, digest: u64) -> Self {
        Self(self.0.wrapping_add(digest))
    }

    /// Removes one member's digest.
    #[must_use]
    pub(crate) fn without(self, digest: u64) -> Self {
        Self(self.0.wrapping_sub(digest))
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl fmt::Debug for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STATES: [State; 4] = [State::Alive, State::Failed, State::Left, State::Removed];

    fn life(admission: u32, incarnation: u64) -> Life {
        Life {
            admission: Admission(admission),
            incarnation: Incarnation(incarnation),
        }
    }

    /// Every state, over three admissions and three incarnations.
    fn facts() -> Vec<Standing> {
        let mut all = Vec::new();
        for admission in 1..=3 {
            for incarnation in 1..=3 {
                for state in STATES {
                    all.push(match state {
                        State::Removed => Standing::removed(Admission(admission)),
                        state => Standing {
                            life: life(admission, incarnation),
                            state,
                        },
                    });
                }
            }
        }
        all
    }

    #[test]
    fn merging_states_is_idempotent_commutative_and_associative() {
        let facts = facts();
        for &a in &facts {
            assert_eq!(a.merge(a), a);
            for &b in &facts {
                assert_eq!(a.merge(b), b.merge(a));
                for &c in &facts {
                    assert_eq!(a.merge(b).merge(c), a.merge(b.merge(c)));
                }
            }
        }
    }

    #[test]
    fn states_that_compare_equal_are_identical() {
        let facts = facts();
        for a in &facts {
            for b in &facts {
                assert_eq!(a.cmp(b) == Ordering::Equal, a == b, "{a:?} {b:?}");
            }
        }
    }

    #[test]
    fn the_precedence_is_that_of_the_protocol() {
        let ascending = [
            Standing::alive(life(1, 1)),
            Standing::failed(life(1, 1)),
            Standing::left(life(1, 1)),
            Standing::alive(life(1, 2)),
            Standing::failed(life(1, 2)),
            Standing::left(life(1, 2)),
            Standing::removed(Admission(1)),
            Standing::alive(life(2, 1)),
            Standing::removed(Admission(2)),
        ];
        assert!(ascending.is_sorted_by(|a, b| a < b));
    }

    #[test]
    fn no_state_of_an_ended_admission_undoes_its_removal() {
        for fact in facts() {
            let after = Standing::removed(Admission(2)).merge(fact);
            assert_eq!(
                after.is_present(),
                fact.is_present() && fact.life.admission > Admission(2)
            );
        }
    }

    #[test]
    fn of_two_processes_at_one_version_the_earlier_started_wins() {
        let profile = |started, incarnation| Profile {
            name: "a@127.0.0.1".parse().unwrap(),
            life: life(1, incarnation),
            instance: Instance::new(started, 7),
            address: "127.0.0.1:4370".parse().unwrap(),
            rpc_port: 5370,
            version: "0".into(),
            side: None,
            tags: MemberTags::default(),
        };
        assert!(profile(10, 1).supersedes(&profile(20, 1)));
        assert!(!profile(20, 1).supersedes(&profile(10, 1)));
        assert!(profile(20, 2).supersedes(&profile(10, 1)));
        assert!(!profile(10, 1).supersedes(&profile(10, 1)));
    }

    #[test]
    fn instances_order_by_start() {
        assert!(Instance::new(1_782_120_000_000, u64::MAX) < Instance::new(1_782_120_000_001, 0));
        assert_eq!(
            Instance::new(1_782_120_000_000, u64::MAX).started_ms(),
            1_782_120_000_000
        );
    }
}
