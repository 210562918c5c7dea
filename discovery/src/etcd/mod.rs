//! Discovery through keys in etcd v3.
//!
//! Each node registers its address under `<prefix>/<cluster name>/nodes/<node name>`. The key has a
//! lease, which the node renews while it runs and revokes when it leaves or shuts down. Each node
//! lists the keys once and then watches them. There is no lock: nodes that start together find each
//! other, and the membership protocol merges them.
//!
//! ```text
//!   register ──▶ lease ◀── kept alive      discover ──▶ keys of the cluster, at a revision
//!                  │                                                │
//!                 key: address                     changed ──▶ watch from that revision
//! ```

mod client;
mod connection;
mod entry;
mod error;
mod http2;
mod keep_alive;
mod keys;
mod listing;
mod login;
mod probe;
mod proto;
mod registration;
mod server;
mod tcp;
mod tls;
mod tries;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

pub use self::login::Credentials;
pub use self::server::{Server, ServerError};
pub use self::tls::{ClientFiles, TlsFiles};

use self::client::Client;
use self::keys::Keys;
use self::listing::Listing;
use self::registration::Registration;
use crate::{BoxFuture, DiscoverError, Me, Seed, Strategy};

/// The settings of [`Etcd`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EtcdOptions {
    /// The etcd endpoints. One is used at a time, and the next if it fails. Default
    /// `http://127.0.0.1:2379`.
    pub servers: Vec<Server>,
    /// The prefix of all keys. Default `convokecl`.
    pub prefix: String,
    /// The TTL of the lease, in whole seconds: how long a crashed node stays listed. etcd may
    /// extend a very short one. Default 60 s.
    pub node_ttl: Duration,
    /// The TLS files, which `https://` endpoints require. Default none.
    pub tls: Option<TlsFiles>,
    /// The user and password, if etcd requires authentication. Default none.
    pub credentials: Option<Credentials>,
}

impl Default for EtcdOptions {
    fn default() -> Self {
        Self {
            servers: vec![
                "http://127.0.0.1:2379"
                    .parse()
                    .expect("the default is an address"),
            ],
            prefix: "convokecl".into(),
            node_ttl: Duration::from_secs(60),
            tls: None,
            credentials: None,
        }
    }
}

/// A strategy that registers the local node in etcd and finds the other registered nodes.
pub struct Etcd {
    client: Arc<Client>,
    me: Me,
    listing: Listing,
    registration: Registration,
}

impl Etcd {
    /// Creates the strategy for the local node `me`. It does not connect until the first pass,
    /// which reports any error.
    pub fn new(me: &Me, options: EtcdOptions) -> Self {
        let keys = Keys::new(&options.prefix, &me.cluster);
        let EtcdOptions {
            servers,
            tls,
            credentials,
            node_ttl,
            ..
        } = options;
        let client = Arc::new(Client::new(servers, tls, credentials, keys.key_prefix()));
        let own = keys.of(&me.name);
        let registration =
            Registration::new(client.clone(), own.clone(), entry::write(me), node_ttl);
        Self {
            listing: Listing::new(client.clone(), keys, own),
            client,
            me: me.clone(),
            registration,
        }
    }
}

impl Strategy for Etcd {
    fn name(&self) -> &'static str {
        "etcd"
    }

    fn source(&self) -> String {
        let at: Vec<String> = self.client.servers().map(ToString::to_string).collect();
        format!(
            "keys under {} at {}",
            self.listing.key_prefix(),
            at.join(", ")
        )
    }

    fn discover(&self) -> BoxFuture<'_, Result<Vec<Seed>, DiscoverError>> {
        Box::pin(async {
            let found = self.listing.read().await.map_err(DiscoverError::source)?;
            self.registration.seen(found.has_own_key, found.revision);
            Ok(found.seeds)
        })
    }

    fn invalidate_cache(&self) {
        self.listing.close();
        self.client.allow_login();
    }

    fn set_local_address(&self, address: SocketAddr) {
        let me = Me {
            address,
            ..self.me.clone()
        };
        self.registration.set_value(entry::write(&me));
    }

    fn register(&self) -> BoxFuture<'_, Result<(), DiscoverError>> {
        Box::pin(async {
            self.registration
                .hold()
                .await
                .map_err(DiscoverError::source)
        })
    }

    fn withdraw(&self) -> BoxFuture<'_, Result<(), DiscoverError>> {
        Box::pin(async {
            self.registration
                .withdraw()
                .await
                .map_err(DiscoverError::source)
        })
    }

    fn changed(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            tokio::select! {
                () = self.listing.changed() => {}
                () = self.registration.changed() => {}
            }
        })
    }

    fn may_rest(&self) -> bool {
        true
    }
}
