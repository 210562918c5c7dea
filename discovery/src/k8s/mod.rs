//! Discovery of the pods behind a Kubernetes Service.
//!
//! The strategy lists the Service's EndpointSlices once and then watches them, so it needs the
//! permissions `list` and `watch` on `endpointslices`. It sends no requests while the watch is
//! open.
//!
//! Pods are returned as seeds whether or not they are ready, because readiness may depend on forming
//! a cluster first. If there are too many seeds for one pass, ready pods take precedence.

mod access;
mod api;
mod certificates;
mod error;
mod informer;
mod names;
mod options;
mod proxy;
mod slices;

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use convoke_core::NodeName;

pub use self::options::{AddressType, K8sOptions, K8sOptionsError};

use self::api::SliceApi;
use self::error::K8sError;
use self::informer::Informer;
use self::names::Naming;
use self::slices::Slices;
use crate::{BoxFuture, DiscoverError, Seed, Strategy, backoff};

/// Finds the pods behind a Service. Seeds are node names; [`Strategy::addresses_of`] gives the IP
/// addresses of their pods.
pub struct K8s {
    options: K8sOptions,
    informer: Informer,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Dropped after a failure, so that the credentials are read again.
    api: Option<Arc<SliceApi>>,
    /// Whether the last attempt failed at the proxy. If so, the next attempt bypasses the proxy,
    /// because pods often inherit one that cannot reach the cluster network.
    proxy_failed: bool,
    local: Option<IpAddr>,
    addresses: HashMap<NodeName, Vec<IpAddr>>,
}

impl K8s {
    /// Creates the strategy. It does not connect until the first pass, which reports any error. Use
    /// [`K8sOptions::check`] to validate the options beforehand.
    pub fn new(options: K8sOptions) -> Self {
        Self {
            options,
            informer: Informer::default(),
            state: Mutex::default(),
        }
    }

    async fn find(&self) -> Result<Vec<Seed>, K8sError> {
        if let Some(cached) = self.informer.cached(|api, slices| self.seeds(api, slices)) {
            return cached;
        }
        let (api, slices) = self.list().await.inspect_err(|error| {
            self.informer.reset(None);
            let mut state = self.state();
            state.api = None;
            state.proxy_failed = matches!(error, K8sError::Proxy { .. } | K8sError::ProxyUrl(_));
        })?;
        let seeds = self.seeds(&api, &slices);
        // Watch the list even if no pod has a node name yet, because other pods may appear.
        self.informer.reset(Some((api, slices)));
        seeds
    }

    async fn list(&self) -> Result<(Arc<SliceApi>, Slices), K8sError> {
        let (api, direct) = {
            let state = self.state();
            (state.api.clone(), state.proxy_failed)
        };
        let api = match api {
            Some(api) => api,
            None => Arc::new(SliceApi::new(&self.options, direct).await?),
        };
        self.state().api = Some(api.clone());
        let slices = api.list().await?;
        Ok((api, slices))
    }

    /// Names the pods and records their addresses.
    fn seeds(&self, api: &SliceApi, slices: &Slices) -> Result<Vec<Seed>, K8sError> {
        let naming = Naming {
            app: self.options.app_name.clone(),
            service: self.options.service_name.clone(),
            namespace: api.namespace.clone(),
            suffix: self.options.suffix.clone(),
            address_type: self.options.address_type,
        };
        let (mut state, mut seeds) = (self.state(), Vec::new());
        state.addresses.clear();
        for (name, ip) in slices.nodes(&naming, state.local)? {
            state.addresses.entry(name.clone()).or_default().push(ip);
            seeds.push(Seed::Name(name));
        }
        Ok(seeds)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Strategy for K8s {
    fn name(&self) -> &'static str {
        "k8s"
    }

    fn source(&self) -> String {
        let K8sOptions {
            service_name,
            namespace,
            ..
        } = &self.options;
        let used = self.state().api.as_ref().map(|api| api.namespace.clone());
        let namespace = used.or_else(|| namespace.clone());
        let within = namespace.map_or_default(|name| format!(", namespace {name}"));
        format!("the EndpointSlices of the Service {service_name}{within}")
    }

    fn discover(&self) -> BoxFuture<'_, Result<Vec<Seed>, DiscoverError>> {
        Box::pin(async { self.find().await.map_err(DiscoverError::source) })
    }

    fn addresses_of(&self, name: &NodeName) -> Vec<IpAddr> {
        let mut addresses = self
            .state()
            .addresses
            .get(name)
            .cloned()
            .unwrap_or_default();
        // Shuffle, because a replaced pod may be listed twice, and its old address must not always
        // come first.
        fastrand::Rng::with_seed(backoff::jitter_seed()).shuffle(&mut addresses);
        addresses
    }

    fn invalidate_cache(&self) {
        self.informer.reset(None);
    }

    fn set_local_address(&self, address: SocketAddr) {
        self.state().local = Some(address.ip());
    }

    fn changed(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.informer.changed())
    }

    fn may_rest(&self) -> bool {
        true
    }
}
