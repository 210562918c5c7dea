//! A grid of members by time: how many nodes list each member as suspect or failed, or have reaped
//! it.

use std::collections::BTreeMap;
use std::collections::HashMap;

use convoke_core::sim::protocol::Health;
use convoke_core::sim::report::Note;

use super::clock::Clock;

/// With more members than this, several share a row.
pub(super) const ROWS_MAX: usize = 180;
/// The number of time intervals.
pub(super) const COLUMNS: usize = 360;

/// How many nodes list a member as suspect or as failed, and how many have reaped it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Held {
    pub(super) suspect: u32,
    pub(super) failed: u32,
    pub(super) forgotten: u32,
}

/// The row of one member, or of several consecutive ones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Row {
    /// The first and last member in the row.
    pub(super) subjects: (u32, u32),
    /// The peak counts in each time interval.
    pub(super) cells: Vec<Held>,
}

/// The rows of all members that were ever suspected or declared failed.
pub(super) fn rows(notes: &[Note], clock: &Clock) -> Vec<Row> {
    let mut histories: BTreeMap<u32, Vec<Note>> = BTreeMap::new();
    for note in notes {
        histories.entry(note.subject).or_default().push(*note);
    }
    let accused = histories.into_iter().filter(|(_, notes)| {
        notes
            .iter()
            .any(|note| matches!(note.health, Health::Suspect | Health::Failed))
    });
    let rows: Vec<Row> = accused
        .map(|(subject, notes)| row(subject, &notes, clock))
        .collect();
    let together = rows.len().div_ceil(ROWS_MAX).max(1);
    rows.chunks(together).map(merge).collect()
}

fn row(subject: u32, notes: &[Note], clock: &Clock) -> Row {
    let mut cells = vec![Held::default(); COLUMNS];
    let mut latest: HashMap<u32, Health> = HashMap::new();
    let (mut held, mut column) = (Held::default(), 0);
    for note in notes {
        let next = clock.part(note.at, COLUMNS);
        // The previous counts hold from the previous note's interval through this note's.
        for cell in &mut cells[column..=next.max(column)] {
            *cell = most(*cell, held);
        }
        column = next.max(column);
        let before = latest.insert(note.observer, note.health);
        held = change(held, before, false);
        held = change(held, Some(note.health), true);
        cells[column] = most(cells[column], held);
    }
    for cell in &mut cells[column..] {
        *cell = most(*cell, held);
    }
    Row {
        subjects: (subject, subject),
        cells,
    }
}

/// Adds one node to the count for `health` if `more` is set, and otherwise removes one.
fn change(mut held: Held, health: Option<Health>, more: bool) -> Held {
    let count = match health {
        Some(Health::Suspect) => &mut held.suspect,
        Some(Health::Failed) => &mut held.failed,
        Some(Health::Unknown) => &mut held.forgotten,
        _ => return held,
    };
    *count = if more { *count + 1 } else { *count - 1 };
    held
}

/// The maximum of each count.
fn most(left: Held, right: Held) -> Held {
    Held {
        suspect: left.suspect.max(right.suspect),
        failed: left.failed.max(right.failed),
        forgotten: left.forgotten.max(right.forgotten),
    }
}

fn merge(rows: &[Row]) -> Row {
    let mut rows = rows.iter();
    let mut merged = rows.next().expect("chunks are never empty").clone();
    for row in rows {
        merged.subjects.1 = row.subjects.1;
        for (cell, other) in merged.cells.iter_mut().zip(&row.cells) {
            *cell = most(*cell, *other);
        }
    }
    merged
}

#[cfg(test)]
mod tests {
    use super::*;
    use convoke_core::Instant;
    use std::time::Duration;

    fn clock() -> Clock {
        Clock::new(Instant::ORIGIN, Duration::from_secs(COLUMNS as u64))
    }

    /// A state change in the middle of a column's second.
    fn note(column: u64, observer: u32, subject: u32, health: Health) -> Note {
        Note {
            at: Instant::from_micros(column * 1_000_000 + 500_000),
            observer,
            subject,
            health,
        }
    }

    #[test]
    fn a_row_counts_the_observers_of_each_state() {
        let notes = [
            note(2, 1, 9, Health::Suspect),
            note(3, 2, 9, Health::Suspect),
            note(5, 1, 9, Health::Failed),
            note(7, 2, 9, Health::Alive),
            note(9, 1, 9, Health::Left),
        ];
        let rows = rows(&notes, &clock());
        assert_eq!((rows.len(), rows[0].subjects), (1, (9, 9)));
        let shown: Vec<(u32, u32)> = rows[0].cells[..11]
            .iter()
            .map(|held| (held.suspect, held.failed))
            .collect();
        let expected = [
            (0, 0),
            (0, 0),
            (1, 0),
            (2, 0),
            (2, 0),
            (2, 1),
            (1, 1),
            (1, 1),
            (0, 1),
            (0, 1),
            (0, 0),
        ];
        assert_eq!(shown, expected);
        assert!(
            rows[0].cells[11..]
                .iter()
                .all(|held| *held == Held::default())
        );
    }

    #[test]
    fn the_last_state_extends_to_the_end_of_the_axis() {
        let rows = rows(&[note(350, 1, 2, Health::Failed)], &clock());
        assert!(rows[0].cells[350..].iter().all(|held| held.failed == 1));
    }

    #[test]
    fn reaped_members_are_not_shown_as_alive() {
        let notes = [
            note(2, 1, 9, Health::Failed),
            note(4, 1, 9, Health::Unknown),
            note(6, 1, 9, Health::Alive),
        ];
        let rows = rows(&notes, &clock());
        let forgotten: Vec<u32> = rows[0].cells[3..8]
            .iter()
            .map(|held| held.forgotten)
            .collect();
        assert_eq!(forgotten, [0, 1, 1, 1, 0]);
    }

    #[test]
    fn a_repeated_state_counts_once() {
        let again = [
            note(1, 1, 2, Health::Suspect),
            note(2, 1, 2, Health::Suspect),
        ];
        assert_eq!(rows(&again, &clock())[0].cells[5].suspect, 1);
    }

    #[test]
    fn members_that_were_never_suspected_have_no_row() {
        let well = [note(1, 1, 2, Health::Alive), note(1, 1, 3, Health::Left)];
        assert_eq!(rows(&well, &clock()), []);
    }

    #[test]
    fn many_members_share_rows() {
        let notes: Vec<Note> = (0..1000)
            .map(|n| note(1, 5000, n, Health::Failed))
            .collect();
        let rows = rows(&notes, &clock());
        assert!(rows.len() <= ROWS_MAX, "{}", rows.len());
        assert_eq!(rows[0].subjects, (0, 5));
        assert_eq!(rows.last().unwrap().subjects.1, 999);
        assert!(rows.iter().all(|row| row.cells[2].failed == 1));
    }
}
