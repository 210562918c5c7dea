//! What goes wrong with Kubernetes, in words that say how to mend it.

use std::error::Error;

use crate::certificate;

/// How deep the reason of an error is looked for.
const DEPTH_MAX: usize = 16;

/// Why the API server tells no pods. It is asked again by the next pass.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum K8sError {
    /// There are neither credentials of a pod nor a kubeconfig.
    #[error(
        "cannot locate the Kubernetes API server: no in-cluster configuration ({in_pod}) and no kubeconfig ({outside}): run in a pod with a service account, or set KUBECONFIG"
    )]
    Nowhere {
        /// Why not as a pod.
        in_pod: String,
        /// Why not otherwise.
        outside: String,
    },
    /// The credentials can't be read or used.
    #[error("cannot load the API server credentials: {0}")]
    Credentials(String),
    /// The configured address is none.
    #[error("{0:?} is not a valid API server URL: set cluster.k8s.apiserver to https://host:port")]
    Url(String),
    /// The account may not do it.
    #[error(
        "this account is not allowed to {verb} EndpointSlices in the namespace {namespace:?}: add this rule to a Role in that namespace and bind it to the account with a RoleBinding: {{apiGroups: [\"discovery.k8s.io\"], resources: [\"endpointslices\"], verbs: [\"list\", \"watch\"]}} (API server: {words})"
    )]
    Forbidden {
        /// What was asked.
        verb: &'static str,
        /// Where.
        namespace: String,
        /// The API server's own words.
        words: String,
    },
    /// The API server does not know who asks.
    #[error(
        "the API server rejected the credentials ({0}): check whether the token has expired or belongs to another cluster"
    )]
    Unauthorized(String),
    /// It has no such API.
    #[error(
        "the server does not serve EndpointSlices (discovery.k8s.io/v1, Kubernetes 1.21 or later): check cluster.k8s.apiserver (cause: {0})"
    )]
    NoApi(String),
    /// Its certificate is signed by somebody else.
    #[error(
        "cannot verify the API server's certificate ({0}): check the CA in the kubeconfig, or cluster.k8s.apiserver"
    )]
    Authority(String),
    /// It can't be reached.
    #[error("cannot reach the API server: {0}")]
    Unreachable(String),
    /// Its certificate is defective.
    #[error("the API server's certificate {defect} ({cause})")]
    Certificate { defect: &'static str, cause: String },
    /// It cannot be reached through the proxy.
    #[error(
        "cannot reach the API server through the proxy {proxy} ({cause}): check the proxy, or add the API server to NO_PROXY"
    )]
    Proxy { proxy: String, cause: String },
    /// The proxy setting is malformed.
    #[error("{0} is not a valid proxy URL: expected http://, https:// or socks5://host:port")]
    ProxyUrl(&'static str),
    /// There are pods, and none can be named as it is configured.
    #[error(
        "the Service has {pods} pods, but none has a hostname to derive a node name from: use a StatefulSet whose serviceName is this Service, or set cluster.k8s.address_type to \"ip\""
    )]
    Nameless {
        /// How many there are.
        pods: usize,
    },
    /// Something else.
    #[error("the API server refused to {verb} EndpointSlices: {words}")]
    Refused {
        /// What was asked.
        verb: &'static str,
        /// What it says.
        words: String,
    },
}

impl K8sError {
    /// What it means that a question was not answered.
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
            kube::Error::Auth(error) => Self::Credentials(error.to_string()),
            error => transport(error),
        }
    }
}

/// The deepest reason says most.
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

/// A certificate that is not believed, which errors of input or output may hide, one in another.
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
