//! Normalizes the Kubernetes client's certificates and keys with [`Pem`].
//!
//! The client library silently skips some PEM blocks, so the blocks are rewritten in the strict PEM
//! form before the library reads them.

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kube::config::{AuthInfo, Cluster};
use secrecy::ExposeSecret as _;
use zeroize::Zeroizing;

use super::error::K8sError;
use crate::pem::{Kind, Pem, PemError};

/// Replaces `certificate-authority` by `certificate-authority-data` in the strict form.
pub(super) fn normalize_cluster(cluster: &mut Cluster) -> Result<(), K8sError> {
    cluster.certificate_authority_data = normalized(
        "certificate-authority",
        Kind::Certificate,
        cluster.certificate_authority_data.as_deref(),
        cluster.certificate_authority.as_deref(),
    )?;
    Ok(())
}

/// Like [`normalize_cluster`], for `client-certificate` and `client-key`.
pub(super) fn normalize_user(user: &mut AuthInfo) -> Result<(), K8sError> {
    user.client_certificate_data = normalized(
        "client-certificate",
        Kind::Certificate,
        user.client_certificate_data.as_deref(),
        user.client_certificate.as_deref(),
    )?;
    let data = user.client_key_data.as_ref().map(|it| it.expose_secret());
    let key = normalized("client-key", Kind::Key, data, user.client_key.as_deref())?;
    user.client_key_data = key.map(Into::into);
    Ok(())
}

/// Checks a service account's CA file, which the client library reads and reloads itself.
pub(super) fn check_authority(file: &Path) -> Result<(), K8sError> {
    let read = Pem::read(file).and_then(|pem| pem.certificates());
    read.map(drop)
        .map_err(|error| K8sError::Credentials(format!("{}: {error}", file.display())))
}

/// The normalized base64 value for the kubeconfig field `<key>-data`. It is built from `data` if that
/// is set, and otherwise from `file`.
fn normalized(
    key: &str,
    kind: Kind,
    data: Option<&str>,
    file: Option<&str>,
) -> Result<Option<String>, K8sError> {
    let (source, pem) = match (data, file) {
        (Some(data), _) => {
            let source = format!("{key}-data");
            let decoded = STANDARD.decode(data).map(Zeroizing::new);
            let invalid = |_| K8sError::Credentials(format!("{source} is not valid base64"));
            let pem = Pem::parse(&decoded.map_err(invalid)?);
            (source, pem)
        }
        (None, Some(file)) => (format!("{key} {file:?}"), Pem::read(file.as_ref())),
        (None, None) => return Ok(None),
    };
    let encode = |pem: Pem| -> Result<_, PemError> {
        let wanted = pem.require(kind)?.into_iter().cloned().collect();
        for block in pem.of(Kind::Other).chain(pem.of(Kind::Crl)).take(1) {
            tracing::warn!("{source} in the kubeconfig: {}", block.unused());
        }
        Ok(Some(STANDARD.encode(&*Pem(wanted).to_text())))
    };
    pem.and_then(encode)
        .map_err(|error| K8sError::Credentials(format!("{source}: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    const BLOCK: &str = "-----BEGIN CERTIFICATE-----\nMAA=\n-----END CERTIFICATE-----\n";

    #[test]
    fn a_joined_chain_reaches_the_client_whole_and_a_cut_one_is_refused() {
        let normalize = |text: &str| {
            let mut user = AuthInfo {
                client_certificate_data: Some(STANDARD.encode(text)),
                ..AuthInfo::default()
            };
            normalize_user(&mut user).map(|()| user.client_certificate_data)
        };
        let joined = format!("\u{feff}{}{BLOCK}", BLOCK.trim_end());
        let whole = STANDARD.encode(BLOCK.repeat(2));
        assert_eq!(normalize(&joined).unwrap(), Some(whole));
        let error = normalize(&format!("{BLOCK}{}", &BLOCK[..30])).unwrap_err();
        let cause = "client-certificate-data: the block at line 4 is damaged";
        assert!(error.to_string().contains(cause), "{error}");
    }
}
