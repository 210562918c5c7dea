//! Classifies Kubernetes errors, and describes them with their remedies.

use std::error::Error;

use convoke_core::setting_names::{Setting, either};
use kube::client::AuthError;

use crate::certificate;

const ADDRESS_TYPE: Setting = Setting("cluster.k8s.address_type");
const API_SERVER: Setting = Setting("cluster.k8s.apiserver");

/// Maximum depth to which an error's sources are followed.
const DEPTH_MAX: usize = 16;

/// Why the pods could not be listed. The next pass retries.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum K8sError {
    /// There is neither an in-cluster configuration nor a kubeconfig.
    #[error(
        "cannot locate the Kubernetes API server: no in-cluster configuration ({in_pod}) and no kubeconfig ({outside}): run in a pod with a service account, or set KUBECONFIG"
    )]
    Nowhere {
        /// Why the in-cluster configuration is unusable.
        in_pod: String,
        /// Why the kubeconfig is unusable.
        outside: String,
    },
    /// The same, but the server is configured.
    #[error(
        "no credentials for the server in {API_SERVER}: no service account ({in_pod}) and no kubeconfig ({outside}): run in a pod with a service account, or set KUBECONFIG"
    )]
    NoCredentials { in_pod: String, outside: String },
    /// The credentials cannot be read or used.
    #[error("cannot load the API server credentials: {0}")]
    Credentials(String),
    /// The configured API server URL is malformed.
    #[error("the API server's URL is not valid: set {API_SERVER} to https://host:port")]
    Url,
    /// The account lacks permission.
    #[error(
        "this account is not allowed to {verb} EndpointSlices in the namespace {namespace:?}: add this rule to a Role in that namespace and bind it to the account with a RoleBinding: {{apiGroups: [\"discovery.k8s.io\"], resources: [\"endpointslices\"], verbs: [\"list\", \"watch\"]}} (API server: {words})"
    )]
    Forbidden {
        verb: &'static str,
        namespace: String,
        /// The API server's message.
        words: String,
    },
    /// The API server rejected the credentials.
    #[error(
        "the API server rejected the credentials ({0}): check whether the token has expired or belongs to another cluster"
    )]
    Unauthorized(String),
    /// The server has no EndpointSlice API.
    #[error(
        "the server does not serve EndpointSlices (discovery.k8s.io/v1, Kubernetes 1.21 or later): check {API_SERVER} (cause: {0})"
    )]
    NoApi(String),
    /// The server's certificate is not signed by the trusted CA.
    #[error(
        "cannot verify the API server's certificate ({0}): check the CA in the kubeconfig, or {API_SERVER}"
    )]
    Authority(String),
    /// The server cannot be reached.
    #[error("cannot reach the API server: {0}")]
    Unreachable(String),
    /// The server's certificate is defective.
    #[error("the API server's certificate {defect} ({cause})")]
    Certificate { defect: &'static str, cause: String },
    /// The server cannot be reached through the proxy.
    #[error(
        "cannot reach the API server through the proxy {proxy} ({cause}): check the proxy, or add the API server to NO_PROXY"
    )]
    Proxy { proxy: String, cause: String },
    /// The proxy setting is malformed.
    #[error("{0} is not a valid proxy URL: expected http://, https:// or socks5://host:port")]
    ProxyUrl(&'static str),
    /// There are pods, but the configured address type gives none of them a node name.
    #[error(
        "the Service has {pods} pods, but none has a hostname to derive a node name from: use a StatefulSet whose serviceName is this Service, or set {ADDRESS_TYPE} to {}",
        either("\"ip\"", "AddressType::Ip")
    )]
    Nameless { pods: usize },
    /// Any other error status.
    #[error("the API server refused to {verb} EndpointSlices: {words}")]
    Refused {
        verb: &'static str,
        /// The API server's message.
        words: String,
    },
}

impl K8sError {
    /// Classifies a failed request.
    pub(super) fn of(verb: &'static str, namespace: &str, error: &kube::Error) -> Self {
        match error {
            kube::Error::Api(status) => {
                let words = status.message.clone();
                match status.code {
                    401 => Self::Unauthorized(words),
                    403 => Self::Forbidden {
                        verb,
                        namespace: namespace.to_owned(),
                        words,
                    },
                    404 => Self::NoApi(words),
                    _ => Self::Refused { verb, words },
                }
            }
            kube::Error::SerdeError(error) => Self::NoApi(error.to_string()),
            kube::Error::Auth(_) => Self::of_client(error),
            error => transport(error),
        }
    }

    /// A failure to get credentials. A plugin's arguments, environment and output are left out.
    pub(super) fn of_client(error: &kube::Error) -> Self {
        Self::Credentials(match error {
            kube::Error::Auth(AuthError::AuthExecRun { out, .. }) => {
                let message = String::from_utf8_lossy(&out.stderr);
                format!("the credential plugin failed ({}) {message}", out.status)
                    .trim_end()
                    .to_owned()
            }
            error => without_excerpt(error),
        })
    }
}

/// The first line of an error. A YAML error goes on to quote its input, which may have a token.
pub(super) fn without_excerpt(error: impl std::fmt::Display) -> String {
    let message = error.to_string();
    message.lines().next().unwrap_or_default().to_owned()
}

/// Classifies a connection error by its innermost cause, which is the most specific.
fn transport(error: &kube::Error) -> K8sError {
    let mut deepest: &(dyn Error + 'static) = error;
    for _ in 0..DEPTH_MAX {
        if let Some(tls) = find_tls(deepest) {
            if let rustls::Error::InvalidCertificate(cause) = tls
                && let Some(defect) = certificate::defect(cause)
            {
                return K8sError::Certificate {
                    defect,
                    cause: cause.to_string(),
                };
            }
            return K8sError::Authority(tls.to_string());
        }
        match deepest.source() {
            Some(source) => deepest = source,
            None => break,
        }
    }
    K8sError::Unreachable(deepest.to_string())
}

/// Finds a certificate error, which may be nested in I/O errors.
fn find_tls<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a rustls::Error> {
    let mut error = error;
    for _ in 0..DEPTH_MAX {
        if let Some(tls) = error.downcast_ref() {
            return Some(tls).filter(|tls| matches!(tls, rustls::Error::InvalidCertificate(_)));
        }
        error = error.downcast_ref::<std::io::Error>()?.get_ref()?;
    }
    None
}
