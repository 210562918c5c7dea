//! Which node each address in the bootstrap condition stands for.

use std::collections::HashMap;
use std::net::SocketAddr;

use convoke_core::NodeName;
use convoke_core::voting::{Bootstrap, Seed as BootstrapSeed};

#[derive(Debug)]
pub(crate) struct BootstrapSeeds {
    /// As configured.
    bootstrap: Bootstrap,
    /// The nodes that answered at the addresses in `bootstrap`.
    names: HashMap<SocketAddr, NodeName>,
}

impl BootstrapSeeds {
    pub(crate) fn new(bootstrap: Bootstrap) -> Self {
        let names = HashMap::new();
        Self { bootstrap, names }
    }

    pub(crate) fn set(&mut self, bootstrap: Bootstrap) {
        for (address, name) in std::mem::replace(self, Self::new(bootstrap)).names {
            self.identify(address, &name);
        }
    }

    /// The bootstrap condition, with each address replaced by the node that answered there or
    /// advertises it. A seed then counts even if it advertises another address, and only once if it
    /// is listed in several forms.
    pub(crate) fn named(&self, advertiser: impl Fn(SocketAddr) -> Option<NodeName>) -> Bootstrap {
        let mut named = self.bootstrap.clone();
        if let Bootstrap::Seeds(seeds) = &mut named {
            for seed in seeds {
                if let BootstrapSeed::Address(at) = *seed
                    && let Some(name) = self.names.get(&at).cloned().or_else(|| advertiser(at))
                {
                    *seed = BootstrapSeed::Name(name);
                }
            }
        }
        named
    }

    /// Whether the bootstrap condition lists this address.
    pub(crate) fn lists(&self, address: SocketAddr) -> bool {
        let seed = BootstrapSeed::Address(address);
        matches!(&self.bootstrap, Bootstrap::Seeds(seeds) if seeds.contains(&seed))
    }

    /// Records which node answered at an address. Returns whether [`Self::named`] may have changed.
    pub(crate) fn identify(&mut self, address: SocketAddr, name: &NodeName) -> bool {
        self.lists(address) && self.names.insert(address, name.clone()).as_ref() != Some(name)
    }
}
