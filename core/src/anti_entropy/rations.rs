//! Limits how much of the member list a seed sends to joiners that know nobody else.

use std::time::Duration;

use crate::context::Context;
use crate::message::Summaries;
use crate::name::NodeId;
use crate::time::Instant;

/// A peer that lists this many nodes knows only itself and the local node.
const KNOWS_NOBODY: usize = 2;
/// Records per second that such peers get as complete lists.
const RECORDS_PER_SECOND: usize = 16_384;
/// Records that each gets beyond that.
const SAMPLE: usize = 128;

#[derive(Debug, Default)]
pub(crate) struct Rations {
    since: Instant,
    sent: usize,
}

impl Rations {
    pub(super) fn apply(
        &mut self,
        cx: &mut Context<'_>,
        summaries: &Summaries,
        ids: &mut Vec<NodeId>,
    ) {
        if summaries.items.len() > KNOWS_NOBODY {
            return;
        }
        if cx.now.since(self.since) >= Duration::from_secs(1) {
            (self.since, self.sent) = (cx.now, 0);
        }
        if ids.len() > SAMPLE && self.sent + ids.len() > RECORDS_PER_SECOND {
            cx.rng.shuffle(ids);
            ids.truncate(SAMPLE);
        } else {
            self.sent += ids.len();
        }
    }
}
