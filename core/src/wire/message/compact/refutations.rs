//! The compact form of a refutation: 10 bytes instead of about 60.
//!
//! A refutation repeats the member's profile at a higher incarnation. The compact form carries the low 16
//! bits of that incarnation, the member's partition side, and a digest of the whole profile. The receiver
//! rebuilds the profile from its own copy and accepts it only if the digest matches.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::{IdPrefix, PREFIX_BYTES};
use crate::model::member::{Incarnation, Life, Profile};
use crate::model::name::NodeId;

/// A batch of refutations.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refutations {
    /// The partition sides that the entries refer to. See [`Profile::side`].
    pub sides: Vec<Option<NodeId>>,
    /// The entries.
    pub living: Vec<Refutation>,
}

/// A refutation in a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refutation {
    /// The member.
    pub prefix: IdPrefix,
    /// The low 16 bits of its new incarnation.
    #[serde(with = "postcard::fixint::le")]
    pub incarnation: u16,
    /// An index into [`Refutations::sides`].
    pub side: u16,
    /// A digest of its encoded profile.
    #[serde(with = "postcard::fixint::le")]
    pub digest: u32,
}

/// Size of an entry, excluding its side index.
const REFUTATION_BYTES: usize = PREFIX_BYTES + 2 + 4;
const SIDE_BYTES: usize = 1 + 10;
/// Buffer size that avoids reallocation when a typical profile is hashed.
const USUAL_PROFILE_BYTES: usize = 128;

impl Refutations {
    /// An upper bound on the bytes that one more entry takes.
    pub(crate) fn bytes_of(&self, profile: &Profile) -> usize {
        let listed = self.sides.contains(&profile.side);
        REFUTATION_BYTES + index_bytes(&self.sides) + if listed { 0 } else { SIDE_BYTES }
    }

    pub(crate) fn push(&mut self, profile: &Profile) {
        self.living.push(Refutation {
            prefix: IdPrefix::of(profile.id()),
            incarnation: profile.life.incarnation.0 as u16,
            side: index_of(&mut self.sides, profile.side),
            digest: digest(profile),
        });
    }
}

impl Refutation {
    /// Rebuilds the profile from the `held` one. Returns `None` if the held profile is newer or
    /// differs in other fields.
    pub(crate) fn restate(self, held: &Arc<Profile>, side: Option<NodeId>) -> Option<Arc<Profile>> {
        let Life {
            admission,
            incarnation,
        } = held.life;
        let ahead = self.incarnation.wrapping_sub(incarnation.0 as u16);
        let ahead = u64::try_from(ahead.cast_signed()).ok()?;
        if ahead == 0 {
            // The common case: a duplicate from another neighbor.
            return (digest(held) == self.digest).then(|| held.clone());
        }
        let said = Arc::new(Profile {
            life: Life {
                admission,
                incarnation: Incarnation(incarnation.0.checked_add(ahead)?),
            },
            side,
            ..(**held).clone()
        });
        let said = (digest(&said) == self.digest).then_some(said);
        #[cfg(feature = "sim")]
        let said = said.map(super::intern::share);
        said
    }
}

fn digest(profile: &Profile) -> u32 {
    let room = Vec::with_capacity(USUAL_PROFILE_BYTES);
    let bytes = postcard::serialize_with_flavor(profile, room).expect("a Vec takes every byte");
    xxh3_64(&bytes) as u32
}

/// The index of an item, which is appended if it is new.
fn index_of<T: PartialEq>(list: &mut Vec<T>, item: T) -> u16 {
    let known = list.iter().position(|known| *known == item);
    let number = known.unwrap_or_else(|| {
        list.push(item);
        list.len() - 1
    });
    u16::try_from(number).expect("a packet has room for fewer")
}

/// An upper bound on the encoded size of the next index.
fn index_bytes<T>(list: &[T]) -> usize {
    1 + usize::from(list.len() >= 128)
}
