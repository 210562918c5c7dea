//! The instances whose holders have crashed or vanished, which lists of all instances keep showing.
//!
//! An instance stays until another holder has its port, or for a day. A hold that ends in order leaves nothing.
//! The [record](super::returning) carries the instances through a restart of the agent.

use std::time::Duration;

use convoke::ports::declared;
use tokio::time::Instant;

use super::Tags;

/// A service that has moved to another port has no successor, so its instance must end by itself.
const LIFETIME: Duration = Duration::from_hours(24);
/// `run` closes its stream before it ends its hold. This is the time for that request.
const END_WAIT: Duration = Duration::from_secs(1);
/// A further holder replaces the oldest.
const HOLDERS_MAX: usize = 32;

/// Oldest first.
#[derive(Default)]
pub(super) struct Lost(Vec<Holder>);

struct Holder {
    /// Its id, if it has only disconnected and may still end its hold.
    id: Option<String>,
    tags: Tags,
    listed_from: Instant,
    listed_until: Instant,
}

impl Lost {
    pub(super) fn on_crash(&mut self, now: Instant, tags: &Tags) {
        self.restore(now, tags, LIFETIME);
    }

    /// Lists a crash for the time that `remains` of its day.
    pub(super) fn restore(&mut self, now: Instant, tags: &Tags, remains: Duration) {
        self.forget(tags);
        self.add(None, tags, now, remains.min(LIFETIME));
    }

    /// Notes a holder of the previous process, which has crashed unless its port is held by the `deadline`.
    pub(super) fn expect(&mut self, deadline: Instant, tags: &Tags) {
        self.on_crash(deadline, tags);
    }

    pub(super) fn on_disconnected(&mut self, now: Instant, id: &str, tags: &Tags) {
        self.add(Some(id.into()), tags, now + END_WAIT, LIFETIME);
    }

    /// Notes a client's request to end a hold, which may have disconnected before.
    pub(super) fn on_ended(&mut self, id: &str) {
        if let Some(holder) = self.0.iter().find(|it| it.id.as_deref() == Some(id)) {
            self.forget(&holder.tags.clone());
        }
    }

    /// Drops the instances that these tags declare.
    pub(super) fn forget(&mut self, tags: &Tags) {
        let is_among = |(service, port): (&str, u16)| {
            ports(tags).any(|it| it.1 == port && it.0.eq_ignore_ascii_case(service))
        };
        self.0.retain_mut(|holder| {
            (holder.tags).retain(|key, value| !declared(key, value).is_some_and(is_among));
            ports(&holder.tags).next().is_some()
        });
    }

    /// Drops what has expired, and returns the tags to list.
    pub(super) fn review(&mut self, now: Instant) -> Vec<Tags> {
        self.0.retain(|it| now < it.listed_until);
        let listed = self.0.iter().filter(|it| it.listed_from <= now);
        listed.map(|it| it.tags.clone()).collect()
    }

    /// When the result of a review at `now` changes by itself.
    pub(super) fn next_review(&self, now: Instant) -> Option<Instant> {
        let times = (self.0.iter()).flat_map(|it| [it.listed_from, it.listed_until]);
        times.filter(|at| *at > now).min()
    }

    /// The tags of each holder, listed yet or not, and when it expires.
    pub(super) fn all(&self) -> Vec<(Tags, Instant)> {
        let describe = |it: &Holder| (it.tags.clone(), it.listed_until);
        self.0.iter().map(describe).collect()
    }

    fn add(&mut self, id: Option<String>, tags: &Tags, listed_from: Instant, lasts: Duration) {
        if ports(tags).next().is_none() {
            return;
        }
        if self.0.len() == HOLDERS_MAX {
            self.0.remove(0);
        }
        let tags = tags.clone();
        self.0.push(Holder {
            id,
            tags,
            listed_from,
            listed_until: listed_from + lasts,
        });
    }
}

pub(super) fn ports(tags: &Tags) -> impl Iterator<Item = (&str, u16)> {
    tags.iter().filter_map(|(key, value)| declared(key, value))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn web(port: usize) -> Tags {
        Tags::from([("web_port".into(), port.to_string())])
    }

    #[test]
    fn a_crash_is_listed_until_its_port_has_another_holder_or_for_a_day() {
        let mut lost = Lost::default();
        let now = Instant::now();
        for tags in [
            web(80),
            web(81),
            web(80),
            [("role".into(), "web".into())].into(),
        ] {
            lost.on_crash(now, &tags);
        }
        assert_eq!(lost.review(now), [web(81), web(80)]);
        lost.forget(&[("WEB_port".into(), "81".into())].into());
        assert_eq!(lost.review(now), [web(80)]);
        assert_eq!(lost.next_review(now), Some(now + LIFETIME));
        assert!(lost.review(now + LIFETIME).is_empty());

        (1..=HOLDERS_MAX + 1).for_each(|port| lost.on_crash(now, &web(port)));
        assert_eq!(lost.review(now)[0], web(2));
    }

    #[test]
    fn a_holder_that_disconnects_is_listed_only_if_it_does_not_end_its_hold() {
        let mut lost = Lost::default();
        let now = Instant::now();
        lost.on_crash(now, &web(80));
        lost.on_disconnected(now, "a", &web(80));
        lost.on_disconnected(now, "b", &web(81));
        lost.on_ended("a");
        assert!(lost.review(now).is_empty());
        assert_eq!(lost.next_review(now), Some(now + END_WAIT));
        assert_eq!(lost.review(now + END_WAIT), [web(81)]);
    }
}
