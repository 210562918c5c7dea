//! Looks up the host names of seeds that have just gone missing, because a replacement may have another
//! address. Discovery would find that only with its next pass.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use convoke_core::{Contact, Host, NodeId, Target};
use tokio::time::Instant;

use super::SEEDS_MAX;
use crate::links::quic::address_of;
use crate::links::shared::Shared;
use crate::net::address::{lookup_host, serves_family};
use crate::seeds::table::SeedTable;

/// For how long a missing seed's name is looked up as often as the seed is probed.
const LOOK_UP_FOR: Duration = Duration::from_secs(60);

/// The missing seeds that have host names, by their last addresses.
#[derive(Default)]
pub(super) struct Names(BTreeMap<SocketAddr, Name>);

struct Name {
    seed: Target,
    host: Host,
    until: Instant,
    next: Instant,
    /// Held by the lookup in progress, so that a slow resolver gets one at a time.
    lookup: Weak<()>,
}

impl Names {
    /// Begins to watch the `missing` seeds, and stops for those that have returned. A seed whose name no
    /// longer resolves drops out of that list, but is still watched.
    pub(super) fn follow(
        &mut self,
        missing: &[Target],
        seeds: &SeedTable,
        is_missing: impl Fn(SocketAddr, Option<NodeId>) -> bool,
    ) {
        let now = Instant::now();
        self.0.retain(|&address, name| {
            let id = match &name.seed {
                Target::Node(contact) => Some(contact.id()),
                Target::Address(_) => seeds.node_at(address),
            };
            let is_listed = missing.iter().any(|it| address_of(it) == address);
            is_listed || (now < name.until && is_missing(address, id))
        });
        for seed in missing {
            if self.0.len() < 2 * SEEDS_MAX
                && let Some(host) = seeds.host(seed)
            {
                self.0.entry(address_of(seed)).or_insert(Name {
                    seed: seed.clone(),
                    host,
                    until: now + LOOK_UP_FOR,
                    next: now,
                    lookup: Weak::new(),
                });
            }
        }
    }

    pub(super) fn are_watched(&self) -> bool {
        self.0.values().any(|name| Instant::now() < name.until)
    }

    /// Starts the lookups of a round of this `period`. Their results go to `seeds`.
    pub(super) fn look_up(
        &mut self,
        shared: &Arc<Shared>,
        seeds: &Arc<SeedTable>,
        period: Duration,
    ) {
        let (now, mut started) = (Instant::now(), Vec::new());
        for name in self.0.values_mut() {
            let is_due = (name.next..name.until).contains(&now) && name.lookup.strong_count() == 0;
            let seed = (name.host.clone(), address_of(&name.seed).port());
            if is_due && !started.contains(&seed) {
                let running = Arc::new(());
                (name.next, name.lookup) = (now + period / 2, Arc::downgrade(&running));
                let lookup = look_up(
                    shared.clone(),
                    seeds.clone(),
                    name.seed.clone(),
                    seed.0.clone(),
                );
                shared.tasks.spawn(async move {
                    lookup.await;
                    drop(running);
                });
            }
            started.push(seed);
        }
    }
}

async fn look_up(shared: Arc<Shared>, seeds: Arc<SeedTable>, seed: Target, host: Host) {
    // Discovery reports a name that does not resolve.
    let ips = lookup_host(&*shared.network, host.clone(), SEEDS_MAX)
        .await
        .unwrap_or_default();
    let (port, local) = (address_of(&seed).port(), shared.bound().gossip.ip());
    for ip in ips.into_iter().filter(|&ip| serves_family(local, ip)) {
        let address = SocketAddr::new(ip, port);
        if !seeds.is_proposed(address) {
            let found = match &seed {
                Target::Node(Contact { name, .. }) => Target::Node(Contact {
                    name: name.clone(),
                    address,
                }),
                Target::Address(_) => Target::Address(address),
            };
            seeds.set_host(&host, &[address], shared.now());
            seeds.propose(&found, shared.now());
        }
    }
}
