//! Whether an outnumbered node's member list has caught up with the partition.
//!
//! The node pings the listed members that have not answered yet: few while most are silent, and more
//! once they answer.

use std::collections::BTreeSet;

use crate::context::{Context, Purpose};
use crate::model::name::NodeId;
use crate::model::time::Instant;

const BATCH_MIN: usize = 2;
const BATCH_MAX: usize = 32;
/// If more members than this are still to be asked, [`STREAK_MIN`] answers in a row stand in for them.
const EXHAUSTIVE_MAX: usize = 128;
const STREAK_MIN: usize = 40;
/// A list that has not shrunk for this multiple of `suspicion_max` is as short as it will get.
const SETTLED_AFTER: u32 = 2;

#[derive(Debug)]
pub(super) struct ListCheck {
    asked: Vec<NodeId>,
    /// The number of members that have answered since one did not.
    streak: usize,
    /// The least number of live members so far, and when the list reached it.
    shortest: (usize, Instant),
}

impl ListCheck {
    pub(super) fn new(cx: &Context<'_>) -> Self {
        Self {
            asked: Vec::new(),
            streak: 0,
            shortest: (cx.roster.present(), cx.now),
        }
    }

    /// Judges the last batch, and asks the next one unless the list has caught up.
    pub(super) fn is_done(&mut self, cx: &mut Context<'_>, answered: &BTreeSet<NodeId>) -> bool {
        self.streak = match self.asked.iter().all(|id| answered.contains(id)) {
            true => self.streak + self.asked.len(),
            false => 0,
        };
        let listed = cx.roster.present();
        if listed < self.shortest.0 {
            self.shortest = (listed, cx.now);
        }
        let unheard = cx.roster.present_ids().filter(|id| !answered.contains(id));
        self.asked = unheard.collect();
        let unheard = self.asked.len();
        let is_settled = cx.now.since(self.shortest.1) >= cx.config.suspicion_max * SETTLED_AFTER;
        if unheard == 0
            || (unheard > EXHAUSTIVE_MAX && self.streak >= STREAK_MIN)
            || (is_settled && unheard * 2 < listed)
        {
            return true;
        }
        let batch = (self.streak * 4).clamp(BATCH_MIN, BATCH_MAX).min(unheard);
        for index in 0..batch {
            self.asked.swap(index, cx.rng.usize(index..unheard));
            cx.ping(self.asked[index], Purpose::Contact, None);
        }
        self.asked.truncate(batch);
        false
    }
}
