//! The Kubernetes strategy's settings and their validation.

use std::path::PathBuf;

use convoke_core::NodeName;
use thiserror::Error;

/// How a pod's node name is formed. It must match the name that the node in the pod uses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AddressType {
    /// From the pod's IP address: `app@10.1.2.3`. The default.
    #[default]
    Ip,
    /// From the pod's DNS name: `app@10-1-2-3.<namespace>.<suffix>`. Without a suffix, the same as
    /// [`AddressType::Ip`].
    Dns,
    /// From the pod's host name, as in a StatefulSet:
    /// `app@<host name>.<service>.<namespace>.<suffix>`, or `app@<host name>` without a suffix.
    Hostname,
}

/// The settings of [`K8s`](super::K8s). `service_name` and `app_name` are empty by default, and
/// must be set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct K8sOptions {
    /// The API server's URL, `https://host:port`. Default: the one in the in-cluster configuration
    /// or the kubeconfig.
    pub apiserver: Option<String>,
    /// The name of the Service that selects the cluster's pods.
    pub service_name: String,
    /// The Service's namespace. Default: the pod's own, or else the kubeconfig's.
    pub namespace: Option<String>,
    /// The form of the node names. Default [`AddressType::Ip`].
    pub address_type: AddressType,
    /// The part before the `@` in every node's name. It also determines the nodes' ports.
    pub app_name: String,
    /// The domain that ends the node names, such as `pod.cluster.local` or `svc.cluster.local`, up
    /// to 128 bytes. Default empty.
    pub suffix: String,
    /// The kubeconfig file to use outside a cluster. Default: `KUBECONFIG`, or else
    /// `~/.kube/config`.
    pub kubeconfig: Option<PathBuf>,
}

/// Why [`K8sOptions`] are invalid. Each variant holds the value, truncated to 80 characters.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum K8sOptionsError {
    /// [`K8sOptions::service_name`] is not a valid DNS label.
    #[error(
        "{0:?} is not a valid Service name: expected up to 63 lower-case letters, digits and -, such as \"convoke\""
    )]
    Service(String),
    /// [`K8sOptions::namespace`] is not a valid DNS label.
    #[error(
        "{0:?} is not a valid namespace: expected up to 63 lower-case letters, digits and -, such as \"default\""
    )]
    Namespace(String),
    /// [`K8sOptions::app_name`] is not valid as the part of a node name before the `@`.
    #[error(
        "{0:?} is not a valid app name (the part of a node name before the @): use letters, digits, - and _"
    )]
    App(String),
    /// [`K8sOptions::suffix`] is not a valid domain, or is too long.
    #[error(
        "{0:?} is not a valid suffix: expected a domain without a leading or trailing dot, such as \"svc.cluster.local\""
    )]
    Suffix(String),
}

impl K8sOptions {
    /// Validates the options without contacting the API server.
    ///
    /// # Errors
    /// If the Service name, the namespace, the app name or the suffix is malformed.
    pub fn check(&self) -> Result<(), K8sOptionsError> {
        let namespace = self.namespace.as_deref();
        let app = format!("{}@127.0.0.1", self.app_name).parse::<NodeName>();
        if !is_label(&self.service_name) {
            return Err(K8sOptionsError::Service(shortened(&self.service_name)));
        }
        if let Some(namespace) = namespace.filter(|namespace| !is_label(namespace)) {
            return Err(K8sOptionsError::Namespace(shortened(namespace)));
        }
        if !app.is_ok_and(|app| app.local_part() == self.app_name) {
            return Err(K8sOptionsError::App(shortened(&self.app_name)));
        }
        let suffix = self.suffix.as_str();
        let ends_names = suffix.is_empty() || suffix.split('.').all(is_label);
        match ends_names && suffix.len() <= SUFFIX_BYTES_MAX {
            true => Ok(()),
            false => Err(K8sOptionsError::Suffix(shortened(suffix))),
        }
    }
}

/// Leaves room in a node name for the host name, Service and namespace before the suffix.
const SUFFIX_BYTES_MAX: usize = 128;

/// Whether the text is an RFC 1123 DNS label.
fn is_label(text: &str) -> bool {
    let inner = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    let dash = text.starts_with('-') || text.ends_with('-');
    (1..=63).contains(&text.len()) && text.bytes().all(inner) && !dash
}

fn shortened(text: &str) -> String {
    text.chars().take(80).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options() -> K8sOptions {
        K8sOptions {
            service_name: "convoke".into(),
            app_name: "convoke".into(),
            ..K8sOptions::default()
        }
    }

    #[test]
    fn valid_kubernetes_names_are_accepted() {
        for suffix in ["", "pod.cluster.local", "svc.cluster-2.local"] {
            let suffix = suffix.to_owned();
            assert_eq!(
                K8sOptions {
                    suffix,
                    ..options()
                }
                .check(),
                Ok(())
            );
        }
        let namespace = Some("kube-system".to_owned());
        assert_eq!(
            K8sOptions {
                namespace,
                ..options()
            }
            .check(),
            Ok(())
        );
    }

    #[test]
    fn invalid_names_are_refused() {
        let long = "a".repeat(64);
        for text in [
            "a b", "-a", "a-", "A", "a_b", "a/b", &long, "a.b.", ".a", "a..b",
        ] {
            let text = || text.to_owned();
            let suffix = K8sOptions {
                suffix: text(),
                ..options()
            };
            assert_eq!(suffix.check(), Err(K8sOptionsError::Suffix(text())));
            let service = K8sOptions {
                service_name: text(),
                ..options()
            };
            assert_eq!(service.check(), Err(K8sOptionsError::Service(text())));
            let namespace = K8sOptions {
                namespace: Some(text()),
                ..options()
            };
            assert_eq!(namespace.check(), Err(K8sOptionsError::Namespace(text())));
        }
        for app in ["", "a@b", "a b", "é"] {
            let wrong = K8sOptions {
                app_name: app.into(),
                ..options()
            };
            assert_eq!(wrong.check(), Err(K8sOptionsError::App(app.into())));
        }
    }
}
