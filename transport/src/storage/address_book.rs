//! Reads and writes `state.json.members`, the address book of a large cluster.
//!
//! Every vote and every term of an election replaces `state.json`, and waits for that. So a large address
//! book has its own file, and `state.json` keeps a sample: the voters and a few other members. That is enough
//! to find the cluster if this file is lost or damaged.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use convoke_core::{Admission, KnownPeer, Membership, NodeId, State};
use serde::{Deserialize, Serialize};

use crate::error::StoreError;
use crate::storage::frame;

const FILE: &str = "state.json.members";
/// A smaller address book takes less time to write than the `fsync` that follows.
pub(super) const INLINE_MAX: usize = 256;
/// The members in the sample that do not vote.
const SAMPLED_MAX: usize = 3;

/// Where a state's address book is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Place {
    /// All of it is in `state.json`.
    Inline,
    /// It is to be written to its own file, and `state.json` gets this sample.
    Beside { sample: Vec<KnownPeer> },
    /// Its file is left as it is. The state's contacts are only the sample.
    Unchanged,
}

#[derive(Serialize, Deserialize)]
struct Content<'a> {
    cluster_id: String,
    admission: Admission,
    address_book: Cow<'a, [KnownPeer]>,
}

/// The voters, and the other members that are most likely to answer.
pub(super) fn sample(all: &[KnownPeer], voters: &BTreeSet<NodeId>) -> Vec<KnownPeer> {
    let votes = |it: &&KnownPeer| voters.contains(&it.name.id());
    let others = |is_alive| {
        let others = all.iter().filter(|it| !votes(it));
        others.filter(move |it| (it.standing.state == State::Alive && !it.forgotten) == is_alive)
    };
    let others = others(true).chain(others(false)).take(SAMPLED_MAX);
    all.iter().filter(votes).chain(others).cloned().collect()
}

/// Blocks until the file is on disk.
pub(super) fn write(dir: &Path, of: &Membership, all: &[KnownPeer]) -> Result<(), StoreError> {
    let content = Content {
        cluster_id: of.cluster.to_string(),
        admission: of.admission,
        address_book: all.into(),
    };
    frame::replace(dir, FILE, frame::to_text(&content))
}

/// The file is ignored unless `state.json` refers to it, so a failure only wastes space.
pub(super) fn remove(dir: &Path) {
    let _ = fs::remove_file(dir.join(FILE));
}

/// The address book of this membership. A crash between the two writes of a move leaves another's.
pub(super) fn read(dir: &Path, of: &Membership) -> Result<Vec<KnownPeer>, String> {
    let bytes = frame::read(&dir.join(FILE)).map_err(|error| error.to_string())?;
    let bytes = bytes.ok_or_else(|| format!("{FILE} is missing"))?;
    let content: Content<'_> =
        frame::from_bytes(&bytes).map_err(|error| format!("{FILE} is unreadable: {error}"))?;
    if (content.cluster_id, content.admission) != (of.cluster.to_string(), of.admission) {
        return Err(format!("{FILE} is from before the node's last join"));
    }
    Ok(content.address_book.into_owned())
}
