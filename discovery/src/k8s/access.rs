//! Finds the API server and its credentials: the pod's service account, or else a kubeconfig.

use std::time::Duration;

use kube::Client;
use kube::config::{Cluster, Config, KubeConfigOptions, Kubeconfig};
use rustls::crypto::CryptoProvider;
use tokio::time::timeout;

use super::error::{K8sError, without_excerpt};
use super::{K8sOptions, certificates, proxy};
use crate::blocking;

/// Time limit for connecting to the API server.
const CONNECT_LIMIT: Duration = Duration::from_secs(5);
/// Time limit for the credential plugin of a kubeconfig.
const PLUGIN_TIMEOUT: Duration = Duration::from_secs(9);

/// Reads the credentials. With `direct`, an in-cluster configuration ignores `HTTPS_PROXY` and
/// `HTTP_PROXY`.
pub(super) async fn config(options: &K8sOptions, direct: bool) -> Result<Config, K8sError> {
    let (mut config, direct) = match (&options.kubeconfig, in_pod(options)) {
        (Some(file), _) => (
            load(Kubeconfig::read_from(file).map_err(unusable)?).await?,
            false,
        ),
        (None, Ok(config)) => (config, direct),
        (None, Err(in_pod)) => {
            let kubeconfig = Kubeconfig::read().map_err(|outside| {
                let outside = without_excerpt(outside);
                match options.apiserver {
                    Some(_) => K8sError::NoCredentials { in_pod, outside },
                    None => K8sError::Nowhere { in_pod, outside },
                }
            })?;
            (load(kubeconfig).await?, false)
        }
    };
    if let Some(file) = &config.root_cert_file {
        certificates::check_authority(file)?;
    }
    if let Some(apiserver) = &options.apiserver {
        config.cluster_url = apiserver.parse().or(Err(K8sError::Url))?;
    }
    if config.proxy_url.is_none() && !direct {
        config.proxy_url =
            proxy::from_variables(&config.cluster_url, |name| std::env::var(name).ok())?;
    }
    config.connect_timeout = Some(CONNECT_LIMIT);
    // The watch loop retries with its own backoff.
    config.default_retry = false;
    Ok(config)
}

/// Loads the kubeconfig's current context. The result has a proxy only if the file names one.
async fn load(mut kubeconfig: Kubeconfig) -> Result<Config, K8sError> {
    let mut proxy = None;
    if let Some(cluster) = current_cluster(&mut kubeconfig) {
        certificates::normalize_cluster(cluster)?;
        let url = cluster.proxy_url.as_deref().filter(|url| !url.is_empty());
        proxy = url.map(|url| proxy::parse(url, "proxy-url in the kubeconfig"));
    }
    let config = Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await;
    let mut config = config.map_err(unusable)?;
    config.proxy_url = proxy.transpose()?;
    certificates::normalize_user(&mut config.auth_info)?;
    Ok(config)
}

fn current_cluster(file: &mut Kubeconfig) -> Option<&mut Cluster> {
    let current = file.current_context.as_ref()?;
    let context = file.contexts.iter().find(|named| named.name == *current)?;
    let name = &context.context.as_ref()?.cluster;
    let cluster = file.clusters.iter_mut().find(|named| named.name == *name)?;
    cluster.cluster.as_mut()
}

/// Uses the pod's service account. If `apiserver` is set, the `KUBERNETES_SERVICE_*` environment
/// variables are not needed.
fn in_pod(options: &K8sOptions) -> Result<Config, String> {
    let config = match options.apiserver {
        Some(_) => Config::incluster_dns(),
        None => Config::incluster(),
    };
    config.map_err(|error| error.to_string())
}

pub(super) async fn client(config: Config) -> Result<Client, K8sError> {
    // Install a default crypto provider for the process. Without one, the client fails if two
    // providers are linked.
    if CryptoProvider::get_default().is_none() {
        // This fails only if another thread has just installed one.
        let _ = crate::crypto::provider().install_default();
    }
    // Building the client runs the credential plugin synchronously.
    let build = blocking::run(|| Client::try_from(config).map_err(|it| K8sError::of_client(&it)));
    match timeout(PLUGIN_TIMEOUT, build).await {
        Ok(built) => built.map_err(unusable)?,
        Err(_) => Err(unusable(format!(
            "the credential plugin did not finish within {PLUGIN_TIMEOUT:?}"
        ))),
    }
}

fn unusable(error: impl std::fmt::Display) -> K8sError {
    K8sError::Credentials(without_excerpt(error))
}
