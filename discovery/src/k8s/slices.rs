//! The pods of a Service, as its EndpointSlices list them.

use std::collections::BTreeMap;
use std::net::IpAddr;

use convoke_core::NodeName;
use k8s_openapi::api::discovery::v1::{Endpoint, EndpointSlice};
use tracing::debug;

use super::error::K8sError;
use super::names::Naming;
use crate::{SEEDS_MAX, family};

/// Maximum number of slices; further ones are ignored. A slice has up to 100 pods by default.
const SLICES_MAX: usize = 256;

/// A Service's pods, by slice name.
#[derive(Debug, Default)]
pub(super) struct Slices {
    /// The resource version from which a watch continues.
    pub(super) version: String,
    pods: BTreeMap<String, Vec<Pod>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Pod {
    address: IpAddr,
    hostname: Option<String>,
    ready: bool,
}

impl Slices {
    /// Adds or replaces a slice. Returns false if there is no room for it.
    pub(super) fn put(&mut self, slice: &EndpointSlice) -> bool {
        let name = slice.metadata.name.clone().unwrap_or_default();
        if self.pods.len() >= SLICES_MAX && !self.pods.contains_key(&name) {
            debug!(
                slice = name,
                most = SLICES_MAX,
                "too many EndpointSlices; ignoring this one"
            );
            return false;
        }
        // The field is optional from Kubernetes 1.36 on, and this converts both types.
        let endpoints: Option<&Vec<Endpoint>> = (&slice.endpoints).into();
        let pods = endpoints.into_iter().flatten().filter_map(pod);
        self.pods.insert(name, pods.collect());
        true
    }

    pub(super) fn remove(&mut self, slice: &EndpointSlice) {
        self.pods
            .remove(slice.metadata.name.as_deref().unwrap_or_default());
    }

    /// The node names and addresses of all ready pods, then of other pods up to [`SEEDS_MAX`].
    ///
    /// # Errors
    /// If there are pods, but none of them can be named.
    pub(super) fn nodes(
        &self,
        naming: &Naming,
        local: Option<IpAddr>,
    ) -> Result<Vec<(NodeName, IpAddr)>, K8sError> {
        let mut pods: Vec<&Pod> = self.pods.values().flatten().collect();
        // A dual-stack Service lists every pod once per family.
        family::prefer(&mut pods, local, |pod| pod.address);
        let named = |ready| {
            let pods = pods.iter().filter(move |pod| pod.ready == ready);
            pods.filter_map(|pod| {
                Some((
                    naming.name(pod.address, pod.hostname.as_deref())?,
                    pod.address,
                ))
            })
        };
        let mut seeds: Vec<_> = named(true).collect();
        let ready = seeds.len();
        let room = SEEDS_MAX.saturating_sub(ready);
        seeds.extend(named(false).take(room));
        debug!(
            ready,
            not_ready = seeds.len() - ready,
            "listed the Service's pods"
        );
        let pods = pods.len();
        match seeds.is_empty() && pods > 0 {
            true => Err(K8sError::Nameless { pods }),
            false => Ok(seeds),
        }
    }
}

/// The pod behind an endpoint. Only the endpoint's first address is meaningful; the result is `None`
/// if that is not an IP address.
fn pod(endpoint: &Endpoint) -> Option<Pod> {
    Some(Pod {
        address: endpoint.addresses.first()?.parse().ok()?,
        hostname: endpoint.hostname.clone(),
        // The API defines a missing condition as ready.
        ready: endpoint
            .conditions
            .as_ref()
            .and_then(|conditions| conditions.ready)
            .unwrap_or(true),
    })
}

#[cfg(test)]
mod tests {
    use super::super::AddressType;
    use super::*;

    fn naming() -> Naming {
        Naming {
            app: "app".into(),
            service: "svc".into(),
            namespace: "ns".into(),
            suffix: String::new(),
            address_type: AddressType::Ip,
        }
    }

    fn slice(name: &str, pods: impl Iterator<Item = (u16, Option<bool>)>) -> EndpointSlice {
        let endpoint = |(n, ready): (u16, Option<bool>)| {
            let [high, low] = n.to_be_bytes();
            Endpoint {
                addresses: vec![format!("10.0.{high}.{low}"), "10.9.9.9".into()],
                conditions: Some(k8s_openapi::api::discovery::v1::EndpointConditions {
                    ready,
                    ..Default::default()
                }),
                ..Default::default()
            }
        };
        let mut slice = EndpointSlice {
            endpoints: pods.map(endpoint).collect(),
            ..Default::default()
        };
        slice.metadata.name = Some(name.into());
        slice
    }

    fn seeds(slices: &Slices) -> Vec<String> {
        slices
            .nodes(&naming(), None)
            .expect("pods have addresses")
            .iter()
            .map(|(name, _)| name.to_string())
            .collect()
    }

    #[test]
    fn ready_pods_come_first_and_others_are_also_proposed() {
        let mut slices = Slices::default();
        slices.put(&slice("b", [(3, Some(false)), (2, Some(true))].into_iter()));
        slices.put(&slice("a", [(1, None)].into_iter()));
        assert_eq!(
            seeds(&slices),
            ["app@10.0.0.1", "app@10.0.0.2", "app@10.0.0.3"]
        );
        slices.put(&slice("b", [(4, Some(true))].into_iter()));
        assert_eq!(seeds(&slices), ["app@10.0.0.1", "app@10.0.0.4"]);
        slices.remove(&slice("a", std::iter::empty()));
        assert_eq!(seeds(&slices), ["app@10.0.0.4"]);
    }

    #[test]
    fn ready_pods_take_precedence_at_the_seed_limit() {
        let mut slices = Slices::default();
        slices.put(&slice("not", (0..1000).map(|n| (n, Some(false)))));
        slices.put(&slice("ready", (1000..1600).map(|n| (n, Some(true)))));
        let seeds = slices.nodes(&naming(), None).unwrap();
        assert_eq!(seeds.len(), SEEDS_MAX);
        slices.remove(&slice("not", std::iter::empty()));
        let ready = slices.nodes(&naming(), None).unwrap();
        assert_eq!(ready.len(), 600);
        assert_eq!(seeds[..600], ready);
    }

    #[test]
    fn slices_are_bounded_and_invalid_addresses_are_skipped() {
        let mut slices = Slices::default();
        for n in 0..SLICES_MAX {
            assert!(slices.put(&slice(&n.to_string(), std::iter::empty())));
        }
        assert!(!slices.put(&slice("one more", [(1, None)].into_iter())));
        let mut odd = slice("7", [(1, None)].into_iter());
        odd.endpoints[0].addresses = vec!["host.example".into()];
        assert!(slices.put(&odd));
        assert_eq!(seeds(&slices), [""; 0]);
    }
}
