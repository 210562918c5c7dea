//! The record of member state changes that a plot shows.
//!
//! A partition of 2,000 nodes has millions of changes. A record that simply ended when full would lack
//! the heal, so a full record drops every second member instead, and keeps the others' whole history.

use super::super::protocol::Health;
use super::super::report::{Note, Run};

#[derive(Debug, Default)]
pub(super) struct Timeline {
    /// For each member, how many others were suspected or declared failed before it.
    ranks: Vec<Option<u32>>,
    ranked: u32,
}

impl Timeline {
    /// Adds a change to the run's notes, if it is about a member that they cover.
    pub(super) fn add(&mut self, run: &mut Run, note: Note) {
        let Some(rank) = self.rank(note) else {
            return;
        };
        while run.notes.len() >= Run::NOTES_MAX && self.ranked > 1 << run.notes_halved {
            run.notes_halved += 1;
            let halved = run.notes_halved;
            run.notes.retain(|note| {
                self.ranks[note.subject as usize].is_some_and(|rank| is_kept(rank, halved))
            });
        }
        if !is_kept(rank, run.notes_halved) {
            return;
        }
        if run.notes.len() < Run::NOTES_MAX {
            run.notes.push(note);
        } else {
            // One member's history fills the record.
            run.notes_end.get_or_insert(note.at);
        }
    }

    /// `None` until the member is first suspected or declared failed.
    fn rank(&mut self, note: Note) -> Option<u32> {
        let subject = note.subject as usize;
        if self.ranks.len() <= subject {
            self.ranks.resize(subject + 1, None);
        }
        let rank = &mut self.ranks[subject];
        if rank.is_none() && matches!(note.health, Health::Suspect | Health::Failed) {
            *rank = Some(self.ranked);
            self.ranked += 1;
        }
        *rank
    }
}

fn is_kept(rank: u32, halved: u32) -> bool {
    rank.trailing_zeros() >= halved
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::time::Instant;

    /// The record after every observer has seen every member fail, and later return.
    fn recorded(members: u32, observers: u32) -> Run {
        let mut timeline = Timeline::default();
        let mut run = Run::default();
        for (micros, health) in [(1, Health::Failed), (2, Health::Alive)] {
            for observer in 0..observers {
                for subject in 0..members {
                    let at = Instant::from_micros(micros);
                    timeline.add(
                        &mut run,
                        Note {
                            at,
                            observer,
                            subject,
                            health,
                        },
                    );
                }
            }
        }
        run
    }

    #[test]
    fn a_full_record_keeps_the_whole_history_of_fewer_members() {
        let run = recorded(660, 330);
        assert_eq!((run.notes_halved, run.notes_end), (2, None));
        for health in [Health::Failed, Health::Alive] {
            let notes = run.notes.iter().filter(|note| note.health == health);
            assert_eq!(notes.count(), 660 / 4 * 330);
        }
    }

    #[test]
    fn the_record_ends_if_one_member_fills_it() {
        let run = recorded(2, 150_000);
        assert_eq!(run.notes.len(), Run::NOTES_MAX);
        assert_eq!(run.notes_end, Some(Instant::from_micros(2)));
    }
}
