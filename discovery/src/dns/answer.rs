//! Caches a DNS answer for its TTL.

use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use crate::{ListedHost, Seed};

/// Minimum cache time, so that passes in quick succession share one query.
const TTL_MIN: Duration = Duration::from_secs(1);
/// Maximum cache time, whatever the TTL.
const TTL_MAX: Duration = Duration::from_secs(300);
/// Minimum time until an expired answer triggers a pass, so that a TTL of 0 does not flood the
/// server. Regular passes may still come sooner.
const REFRESH_MIN: Duration = Duration::from_secs(5);
/// Jitter added to the refresh time, as a fraction of that time, so that nodes do not all query at once.
const JITTER: f64 = 0.1;

/// The result of a lookup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Answer {
    pub(super) seeds: Vec<Seed>,
    /// The shortest TTL of the records that it is based on.
    pub(super) time_to_live: Duration,
    /// The SRV targets that have an address or were looked up.
    pub(super) hosts: Vec<ListedHost>,
}

impl Answer {
    /// Whether an SRV target did not resolve. Every regular pass then asks again, but no earlier one is due.
    fn is_partial(&self) -> bool {
        self.hosts.iter().any(|host| host.failure.is_some())
    }
}

/// The cached answer, and the time at which to refresh it.
#[derive(Debug)]
pub(super) struct Cache(watch::Sender<Option<Entry>>);

#[derive(Clone, Debug)]
struct Entry {
    seeds: Vec<Seed>,
    expires: Instant,
    /// When to signal the expiry. `None` once it was signalled or a new query has started.
    refresh_at: Option<Instant>,
}

impl Default for Cache {
    fn default() -> Self {
        Self(watch::Sender::new(None))
    }
}

impl Cache {
    /// The cached seeds, unless they have expired.
    pub(super) fn fresh(&self, now: Instant) -> Option<Vec<Seed>> {
        let entry = self.0.borrow();
        let entry = entry.as_ref().filter(|entry| now < entry.expires);
        entry.map(|entry| entry.seeds.clone())
    }

    pub(super) fn clear(&self) {
        self.0.send_replace(None);
    }

    pub(super) fn store(&self, answer: Answer, now: Instant) {
        let used = answer.time_to_live.clamp(TTL_MIN, TTL_MAX);
        let mut rng = fastrand::Rng::with_seed(RandomState::new().hash_one(0));
        let refresh = used.max(REFRESH_MIN).mul_f64(1.0 + JITTER * rng.f64());
        self.0.send_replace(Some(Entry {
            expires: now + if answer.is_partial() { TTL_MIN } else { used },
            seeds: answer.seeds,
            refresh_at: Some(now + refresh),
        }));
    }

    /// Cancels the expiry signal, because a new query is starting. It stays cancelled if that query
    /// fails.
    pub(super) fn on_query(&self) {
        self.0.send_if_modified(|entry| {
            let pending = entry.as_mut().and_then(|entry| entry.refresh_at.take());
            pending.is_some()
        });
    }

    /// Completes when the answer is due for a refresh, once per answer. Cancel safe.
    pub(super) async fn expired(&self) {
        let mut entry = self.0.subscribe();
        loop {
            let refresh_at = entry
                .borrow_and_update()
                .as_ref()
                .and_then(|h| h.refresh_at);
            tokio::select! {
                () = sleep_until(refresh_at.unwrap_or_else(Instant::now)), if refresh_at.is_some() => {
                    self.on_query();
                    return;
                }
                // This cannot fail, because `self` holds the sender.
                _ = entry.changed() => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{advance, timeout};

    use super::*;

    fn answer(seconds: u64) -> Answer {
        Answer {
            seeds: vec!["a@10.0.0.7".parse().unwrap()],
            time_to_live: Duration::from_secs(seconds),
            hosts: Vec::new(),
        }
    }

    async fn expires_within(cache: &Cache, limit: Duration) -> bool {
        timeout(limit, cache.expired()).await.is_ok()
    }

    const SOON: Duration = Duration::from_millis(1);

    #[tokio::test(start_paused = true)]
    async fn a_partial_answer_is_not_cached_and_causes_no_early_pass() {
        let mut partial = answer(300);
        partial.hosts.push(ListedHost {
            name: "gone.test".into(),
            port: 4370,
            failure: Some("no address".into()),
        });
        let cache = Cache::default();
        cache.store(partial, Instant::now());
        assert!(!expires_within(&cache, Duration::from_secs(299)).await);
        assert_eq!(cache.fresh(Instant::now()), None);
    }

    #[tokio::test(start_paused = true)]
    async fn an_answer_is_cached_for_its_ttl_and_signals_expiry_once() {
        let (cache, second) = (Cache::default(), Duration::from_secs(1));
        assert!(!expires_within(&cache, 1000 * second).await, "nothing yet");
        cache.store(answer(30), Instant::now());
        advance(29 * second).await;
        assert!(cache.fresh(Instant::now()).is_some());
        assert!(!expires_within(&cache, SOON).await);
        assert!(expires_within(&cache, 5 * second).await);
        assert_eq!(cache.fresh(Instant::now()), None);
        assert!(
            !expires_within(&cache, 1000 * second).await,
            "already signalled"
        );
        cache.store(answer(30), Instant::now());
        assert!(expires_within(&cache, 34 * second).await, "a new answer");
    }

    #[tokio::test(start_paused = true)]
    async fn a_ttl_of_zero_does_not_cause_a_query_loop() {
        let cache = Cache::default();
        for _ in 0..100 {
            let at = Instant::now();
            cache.store(answer(0), at);
            cache.expired().await;
            assert!(at.elapsed() >= REFRESH_MIN && at.elapsed() <= REFRESH_MIN * 2);
            assert_eq!(cache.fresh(Instant::now()), None);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_very_long_ttl_is_capped() {
        let cache = Cache::default();
        cache.store(answer(u64::from(u32::MAX)), Instant::now());
        assert!(expires_within(&cache, 2 * TTL_MAX).await);
        assert_eq!(cache.fresh(Instant::now()), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_server_that_fails_is_left_to_the_next_pass() {
        let cache = Cache::default();
        cache.store(answer(10), Instant::now());
        advance(Duration::from_secs(60)).await;
        cache.on_query();
        assert!(!expires_within(&cache, Duration::from_secs(1000)).await);
    }

    #[tokio::test(start_paused = true)]
    async fn an_expiry_without_a_waiter_is_signalled_later() {
        let cache = Cache::default();
        cache.store(answer(10), Instant::now());
        advance(Duration::from_secs(60)).await;
        assert!(expires_within(&cache, SOON).await);
    }
}
