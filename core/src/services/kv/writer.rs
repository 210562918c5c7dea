//! Numbers the writes of this process, and tracks which of them a peer has.
//!
//! Beyond `writers_max`, every node forgets the oldest runs together with their tombstones. A process that
//! kept its first run would one day have its deletions forgotten before they spread. It therefore begins a
//! new run halfway there, which looks like a restart to its peers.

use std::collections::BTreeMap;

use super::entry::Dot;
use super::store::Store;
use crate::services::context::{Context, RunId, Seen};

#[derive(Debug, Default)]
pub(super) struct Writer {
    current: Option<RunId>,
    /// The runs of this process, for as long as the store remembers them.
    runs: BTreeMap<RunId, Counts>,
}

#[derive(Debug, Default)]
struct Counts {
    written: u64,
    /// The last write that a peer is known to have.
    replicated: u64,
}

impl Writer {
    pub(super) fn next_dot(&mut self, cx: &mut Context, store: &Store) -> Dot {
        let run = match self.current {
            Some(run) if store.is_recent(run, &cx.config, cx.peers.len()) => run,
            _ => self.begin_run(cx, store),
        };
        let counts = self.runs.entry(run).or_default();
        counts.written += 1;
        let sequence = counts.written;
        Dot { run, sequence }
    }

    /// The latest write of this process.
    pub(super) fn last(&self) -> Option<Dot> {
        let run = self.current?;
        let sequence = self.runs.get(&run)?.written;
        Some(Dot { run, sequence })
    }

    pub(super) fn has_written(&self, dot: Dot) -> bool {
        self.runs.contains_key(&dot.run)
    }

    /// The number of writes that no peer is known to have.
    pub(super) fn unreplicated(&self) -> u64 {
        let lag = |counts: &Counts| counts.written.saturating_sub(counts.replicated);
        self.runs.values().map(lag).sum()
    }

    /// A peer has these writes.
    pub(super) fn confirm(&mut self, seen: &Seen) {
        for (run, counts) in &mut self.runs {
            counts.replicated = counts.replicated.max(seen.get(run).copied().unwrap_or(0));
        }
    }

    /// A peer has every write.
    pub(super) fn confirm_all(&mut self) {
        for counts in self.runs.values_mut() {
            counts.replicated = counts.written;
        }
    }

    /// Draws a run that sorts among the newest, even if the clock is behind.
    fn begin_run(&mut self, cx: &mut Context, store: &Store) -> RunId {
        self.runs.retain(|run, _| store.runs().contains_key(run));
        let mut run = cx.new_run();
        if let Some(recent) = store.runs().keys().nth_back(cx.config.writers_max / 4) {
            run = run.after(*recent);
        }
        self.current = Some(run);
        run
    }
}
