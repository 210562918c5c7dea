//! Token buckets for rate limits.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::Duration;

use tokio::time::Instant;

/// A burst size and a sustained rate per second.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Rate {
    pub(super) burst: u32,
    pub(super) per_second: u32,
}

/// A token bucket.
#[derive(Clone, Copy, Debug)]
pub(super) struct Budget {
    rate: Rate,
    left: f64,
    seen: Instant,
}

impl Budget {
    /// A full bucket.
    pub(super) fn new(rate: Rate, now: Instant) -> Self {
        Self {
            rate,
            left: f64::from(rate.burst),
            seen: now,
        }
    }

    /// Takes a token, and returns whether there was one.
    pub(super) fn take(&mut self, now: Instant) -> bool {
        self.fill(now);
        let there = self.left >= 1.0;
        if there {
            self.left -= 1.0;
        }
        there
    }

    /// The time until a token is available.
    pub(super) fn wait(&self) -> Duration {
        let missing = (1.0 - self.left).max(0.0);
        Duration::from_secs_f64(missing / f64::from(self.rate.per_second))
    }

    fn fill(&mut self, now: Instant) {
        let passed = now.saturating_duration_since(self.seen).as_secs_f64();
        let filled = self.left + passed * f64::from(self.rate.per_second);
        self.left = filled.min(f64::from(self.rate.burst));
        self.seen = now;
    }

    fn is_full(&mut self, now: Instant) -> bool {
        self.fill(now);
        self.left >= f64::from(self.rate.burst)
    }
}

/// Maximum number of hosts with their own bucket. Further hosts are limited only by the shared
/// bucket.
const HOSTS_MAX: usize = 1024;

/// One bucket per host, and one that all hosts share.
#[derive(Debug)]
pub(super) struct Budgets {
    each: Rate,
    all: Budget,
    hosts: HashMap<IpAddr, Budget>,
}

impl Budgets {
    pub(super) fn new(each: Rate, all: Rate, now: Instant) -> Self {
        Self {
            each,
            all: Budget::new(all, now),
            hosts: HashMap::new(),
        }
    }

    /// Takes a token from the host's bucket and from the shared one. Returns whether both had one.
    pub(super) fn take(&mut self, host: IpAddr, now: Instant) -> bool {
        if !self.hosts.contains_key(&host) && self.hosts.len() >= HOSTS_MAX {
            // A full bucket equals a new one, so it can be dropped.
            self.hosts.retain(|_, budget| !budget.is_full(now));
        }
        if !self.hosts.contains_key(&host) && self.hosts.len() >= HOSTS_MAX {
            return self.all.take(now);
        }
        let each = self.each;
        let own = self
            .hosts
            .entry(host)
            .or_insert_with(|| Budget::new(each, now));
        own.take(now) && self.all.take(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn host(n: u32) -> IpAddr {
        std::net::Ipv4Addr::from(0x0a00_0000 + n).into()
    }

    #[test]
    fn a_budget_is_spent_and_fills_again() {
        let rate = Rate {
            burst: 4,
            per_second: 2,
        };
        let at = Instant::now();
        let mut budget = Budget::new(rate, at);
        let taken = |budget: &mut Budget, now| (0..100).filter(|_| budget.take(now)).count();
        assert_eq!(taken(&mut budget, at), 4);
        assert_eq!(budget.wait(), SECOND / 2);
        assert_eq!(taken(&mut budget, at + SECOND), 2);
        assert_eq!(taken(&mut budget, at), 0, "a clock that goes back");
        assert_eq!(
            taken(&mut budget, at + 1000 * SECOND),
            4,
            "capped at the burst size"
        );
    }

    #[test]
    fn one_host_cannot_use_up_the_shared_budget() {
        let (each, all) = (
            Rate {
                burst: 4,
                per_second: 1,
            },
            Rate {
                burst: 100,
                per_second: 10,
            },
        );
        let at = Instant::now();
        let mut budgets = Budgets::new(each, all, at);
        let taken =
            |budgets: &mut Budgets, n, now| (0..100).filter(|_| budgets.take(host(n), now)).count();
        assert_eq!(taken(&mut budgets, 1, at), 4);
        assert_eq!(taken(&mut budgets, 2, at), 4);
        let rest: usize = (3..1000).map(|n| taken(&mut budgets, n, at)).sum();
        assert_eq!(rest, 92, "the shared bucket limits the total");
    }

    #[test]
    fn the_table_of_hosts_is_bounded() {
        let rate = Rate {
            burst: 2,
            per_second: 1,
        };
        let at = Instant::now();
        let mut budgets = Budgets::new(rate, rate, at);
        for n in 0..5000 {
            budgets.take(host(n), at);
        }
        assert!(budgets.hosts.len() <= HOSTS_MAX);
        budgets.take(host(9000), at + 10 * SECOND);
        assert_eq!(budgets.hosts.len(), 1, "idle hosts are removed");
    }
}
