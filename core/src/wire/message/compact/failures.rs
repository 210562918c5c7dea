//! The compact form of a failure declaration: 9 bytes instead of 28.
//!
//! A 16-bit tag stands for the member's version. One in 65,536 other versions has the same tag, in which
//! case the member is wrongly declared failed and refutes.

use serde::{Deserialize, Serialize};

use super::{IdPrefix, PREFIX_BYTES};
use crate::model::member::{Life, Standing};
use crate::model::name::NodeId;
use crate::wire::message::Failed;

/// The compact form of a [`Failed`], used in batches.
#[doc(alias = "batched failure declaration")]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Short {
    /// The failed member.
    pub prefix: IdPrefix,
    /// A hash of the member's id and the version that failed.
    #[serde(with = "postcard::fixint::le")]
    pub life: u16,
    /// The author of the declaration.
    pub judge: IdPrefix,
    /// From the lowest bit: `may_be_isolated`, `refused`, `heard`, then five bits of `reporters`. See
    /// [`Failed`].
    pub flags: u8,
}

pub(crate) const SHORT_BYTES: usize = 2 * PREFIX_BYTES + 2 + 1;
const MAY_BE_ISOLATED: u8 = 1;
const REFUSED: u8 = 2;
const HEARD: u8 = 4;
const FLAGS: u32 = 3;

pub(crate) fn version_tag(id: NodeId, life: Life) -> u16 {
    (Standing::alive(life).digest(id) >> 48) as u16
}

impl Short {
    pub(crate) fn of(failed: &Failed) -> Self {
        let flag = |holds: bool, flag: u8| if holds { flag } else { 0 };
        Self {
            prefix: IdPrefix::of(failed.id),
            life: version_tag(failed.id, failed.life),
            judge: IdPrefix::of(failed.by),
            flags: failed.reporters.min(u8::MAX >> FLAGS) << FLAGS
                | flag(failed.may_be_isolated, MAY_BE_ISOLATED)
                | flag(failed.refused, REFUSED)
                | flag(failed.heard, HEARD),
        }
    }

    /// Expands the declaration, given the ids and the version that the receiver matched.
    pub(crate) fn about(self, id: NodeId, life: Life, by: NodeId) -> Failed {
        Failed {
            id,
            life,
            by,
            reporters: self.flags >> FLAGS,
            may_be_isolated: self.flags & MAY_BE_ISOLATED != 0,
            refused: self.flags & REFUSED != 0,
            heard: self.flags & HEARD != 0,
        }
    }
}
