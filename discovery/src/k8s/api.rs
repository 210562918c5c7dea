//! Requests for a Service's EndpointSlices, each with a deadline.

use std::time::Duration;

use futures_util::stream::BoxStream;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::Api;
use kube::api::{ListParams, WatchEvent, WatchParams};
use tokio::time::timeout;

use super::error::K8sError;
use super::slices::Slices;
use super::{K8sOptions, access, proxy};

/// Slices per list request.
const PAGE: u32 = 100;
/// The label that ties a slice to its Service.
const SERVICE_LABEL: &str = "kubernetes.io/service-name";
/// Time limit for one page of a list, or for the response headers of a watch.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(8);
/// Time after which the API server ends a watch.
pub(super) const WATCH_DURATION: Duration = Duration::from_secs(120);

pub(super) type Events = BoxStream<'static, kube::Result<WatchEvent<EndpointSlice>>>;

pub(super) struct SliceApi {
    api: Api<EndpointSlice>,
    selector: String,
    proxy: Option<String>,
    pub(super) namespace: String,
}

impl SliceApi {
    /// Loads the credentials. With `direct`, an in-cluster configuration ignores `HTTPS_PROXY` and
    /// `HTTP_PROXY`.
    pub(super) async fn new(options: &K8sOptions, direct: bool) -> Result<Self, K8sError> {
        let config = access::config(options, direct).await?;
        let namespace = options
            .namespace
            .as_ref()
            .unwrap_or(&config.default_namespace)
            .clone();
        Ok(Self {
            proxy: config.proxy_url.as_ref().map(proxy::label),
            api: Api::namespaced(access::client(config).await?, &namespace),
            selector: format!("{SERVICE_LABEL}={}", options.service_name),
            namespace,
        })
    }

    pub(super) async fn list(&self) -> Result<Slices, K8sError> {
        let mut params = ListParams::default().labels(&self.selector).limit(PAGE);
        let mut slices = Slices::default();
        loop {
            let page = self.request("list", self.api.list(&params)).await?;
            slices.version = page.metadata.resource_version.unwrap_or_default();
            let has_room = page.items.iter().all(|slice| slices.put(slice));
            match page.metadata.continue_ {
                Some(token) if has_room && !token.is_empty() => {
                    params = params.continue_token(&token);
                }
                _ => return Ok(slices),
            }
        }
    }

    pub(super) async fn watch(&self, version: &str) -> Result<Events, K8sError> {
        let params = WatchParams::default()
            .labels(&self.selector)
            .timeout(WATCH_DURATION.as_secs() as u32);
        let events = self.request("watch", self.api.watch(&params, version));
        Ok(Box::pin(events.await?))
    }

    async fn request<T>(
        &self,
        verb: &'static str,
        response: impl Future<Output = kube::Result<T>>,
    ) -> Result<T, K8sError> {
        let error = match timeout(REQUEST_TIMEOUT, response).await {
            Ok(Ok(response)) => return Ok(response),
            Ok(Err(error)) => K8sError::of(verb, &self.namespace, &error),
            Err(_) => K8sError::Unreachable(format!(
                "no response to a {verb} request within {REQUEST_TIMEOUT:?}"
            )),
        };
        Err(match (error, self.proxy.clone()) {
            (K8sError::Unreachable(cause) | K8sError::Authority(cause), Some(proxy)) => {
                K8sError::Proxy { proxy, cause }
            }
            (error, _) => error,
        })
    }
}
