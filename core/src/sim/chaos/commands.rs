//! The operator commands of a chaos run, with their preconditions and expected effects.

use std::time::Duration;

use super::runner::Runner;
use super::schedule::may_move;
use crate::context::output::Target;
use crate::engine::Departure;
use crate::model::member::Admission;
use crate::model::sizes::ISOLATING_PEERS_MIN;
use crate::voting::Removal;

/// The pause after a removal, so that the rumor spreads before a fault can stop its only holder.
const REMOVER_HEARD: Duration = Duration::from_millis(500);

impl Runner {
    // ---- joining ----

    pub(super) fn may_join(&self, node: usize, by: usize) -> bool {
        let able = self.takes_commands(node) || !self.ran.contains(&node);
        let idle = !self.is_joining(node) && !self.is_joining(by);
        let apart = node != by && self.inside.contains(&by) && self.runs(by);
        let member = self.inside.contains(&node);
        able && idle && apart && (member || (self.holds_others(by) && self.knows_removal(by, node)))
    }

    fn holds_others(&self, by: usize) -> bool {
        let engine = self.world.nodes[by].engine();
        let held = |&&other: &&usize| {
            let member = engine.member(self.world.nodes[other].id());
            other != by && !may_move(other) && member.is_some_and(|member| member.is_healthy())
        };
        self.inside.iter().filter(held).count() >= ISOLATING_PEERS_MIN
    }

    /// Whether `by` knows of the latest removal of `node`, if there was one. Otherwise it would
    /// readmit the node in the same join epoch, and that removal would apply again.
    fn knows_removal(&self, by: usize, node: usize) -> bool {
        let Some(&ended) = self.removed.get(&node) else {
            return true;
        };
        let (engine, id) = (self.world.nodes[by].engine(), self.world.nodes[node].id());
        let later = engine.member(id).map(|member| member.standing.life);
        engine
            .tombstone(id)
            .is_some_and(|tombstone| tombstone >= ended)
            || later.is_some_and(|later| later.admission > ended)
    }

    pub(super) fn join(&mut self, node: usize, by: usize) {
        if self.ran.insert(node) {
            self.world.start(node);
        }
        let target = Target::Node(self.world.nodes[by].contact());
        self.note_joining(node, by);
        self.world.checked.note_join(node, by);
        let begun = self
            .world
            .tell(node, |engine, now| engine.join(now, target));
        if let Err(error) = begun {
            self.world.checked.note_not_begun(node, &error);
            self.log(format!("not started: {error}"));
            self.joining.remove(&node);
            self.rejoining.remove(&node);
        }
    }

    // ---- leaving ----

    pub(super) fn may_leave(&self, node: usize) -> bool {
        self.inside.contains(&node) && self.takes_commands(node) && self.may_go(node)
    }

    pub(super) fn leave(&mut self, node: usize) {
        if self.depart(node, Departure::Leave) {
            self.inside.remove(&node);
        }
    }

    pub(super) fn may_shut_down(&self, node: usize) -> bool {
        self.takes_commands(node) && !self.joining.contains_key(&node)
    }

    pub(super) fn shut_down(&mut self, node: usize) {
        if self.depart(node, Departure::Shutdown) {
            self.end(node, true);
        }
    }

    // ---- removing ----

    pub(super) fn may_force_leave(&self, node: usize, by: usize) -> bool {
        let members = self.inside.contains(&by) && self.inside.contains(&node);
        let idle = !self.is_joining(node);
        members && by != node && self.runs(by) && idle && self.may_go(node)
    }

    pub(super) fn force_leave(&mut self, node: usize, by: usize) {
        let (name, admission) = (self.world.nodes[node].name.clone(), self.admission_of(node));
        let earlier = self.world.ended_removals(by, &name).len();
        // The operator insists if the node has no quorum.
        let removal = match self.world.remove_without_quorum(by, &name) {
            Ok(removal) => removal,
            Err(error) => return self.log(format!("failed: {error}")),
        };
        self.removers.insert(by);
        if removal == Removal::Pending {
            // The limit is doubled because the remover's clock may be slow, or it may be too busy to
            // notice its deadline.
            let limit = self.world.config.suspicion_max * 2;
            self.world.run_until(limit, |world| {
                world.ended_removals(by, &name).len() > earlier
            });
        }
        let ended = self.world.nodes[by].engine().tombstone(name.id());
        let ended = ended.unwrap_or_default();
        // A remover that knew only an earlier join epoch has removed only that epoch.
        if ended >= admission {
            self.inside.remove(&node);
            self.removed.insert(node, ended);
        } else {
            self.log(format!("the removal of n{node} applies only to {ended:?}"));
        }
        self.pass(REMOVER_HEARD);
    }

    fn admission_of(&self, node: usize) -> Admission {
        let node = &self.world.nodes[node];
        match &node.process {
            Some(process) => process.engine.membership().admission,
            None => node.memory.membership.admission,
        }
    }
}
