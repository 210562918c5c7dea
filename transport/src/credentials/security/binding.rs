//! Binds node names to SPIFFE IDs or DNS names, for CAs that cannot issue a `convoke://` URI.

use std::fmt;
use std::str::FromStr;

use convoke_core::NodeName;
use thiserror::Error;

const SPIFFE: &str = "spiffe://";
const DNS: &str = "dns:";

/// A template for the subject alternative name that entitles a certificate to a node name.
///
/// A node whose certificate has no `convoke://` URI states its name in the handshake. Its peer
/// replaces `{name}` and `{host}` by the parts before and after the `@`, and requires the result in
/// the certificate. A wildcard certificate matches nothing.
///
/// This is weaker than the URI: **a certificate can claim every node name for which the template
/// gives the same result.** If the template has no placeholder, it can claim any name, as with a
/// shared secret.
///
/// ```
/// use convoke::security::NameBinding;
///
/// let per_node: NameBinding = "spiffe://example.org/convoke/{host}/{name}".parse()?;
/// let per_host: NameBinding = "dns:{host}".parse()?;
/// # Ok::<(), convoke::security::NameBindingError>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NameBinding(String);

/// Why a text is not a [`NameBinding`].
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum NameBindingError {
    /// It is neither of the two forms.
    #[error("it must be spiffe://<trust domain>/<path> or dns:<name>")]
    Form,
    /// It has a wildcard, an unknown placeholder or another invalid character.
    #[error("it may contain only letters, digits, `.`, `-`, `_`, {{name}} and {{host}}")]
    Character,
    /// The trust domain has a placeholder, which would let a peer choose it, or a capital letter.
    #[error("the trust domain must be in lower case, without placeholders")]
    TrustDomain,
}

impl NameBinding {
    /// The subject alternative name that the node needs, in OpenSSL's notation.
    pub(crate) fn expand(&self, node: &NodeName) -> String {
        let (name, host) = node.as_str().split_once('@').expect("a name has a host");
        let text = self.0.replace("{name}", name).replace("{host}", host);
        match text.strip_prefix(DNS) {
            Some(dns) => format!("DNS:{dns}"),
            None => format!("URI:{text}"),
        }
    }

    /// Whether the certificate entitles its holder to this name.
    pub(crate) fn allows(&self, certificate: &webpki::Cert<'_>, node: &NodeName) -> bool {
        let needed = self.expand(node);
        match needed.strip_prefix("DNS:") {
            Some(dns) => (certificate.valid_dns_names()).any(|it| it.eq_ignore_ascii_case(dns)),
            None => {
                (certificate.valid_uri_names()).any(|it| needed.strip_prefix("URI:") == Some(it))
            }
        }
    }
}

impl FromStr for NameBinding {
    type Err = NameBindingError;

    fn from_str(text: &str) -> Result<Self, NameBindingError> {
        let parts: Vec<_> = match (text.strip_prefix(SPIFFE), text.strip_prefix(DNS)) {
            (Some(id), _) if id.contains('/') => id.split('/').collect(),
            (_, Some(name)) => vec![name],
            _ => return Err(NameBindingError::Form),
        };
        let is_valid = |part: &&str| {
            let literal = part.replace("{name}", "a").replace("{host}", "a");
            (literal.chars()).all(|c| c.is_ascii_alphanumeric() || ".-_".contains(c))
        };
        if parts.contains(&"") {
            Err(NameBindingError::Form)
        } else if !parts.iter().all(is_valid) {
            Err(NameBindingError::Character)
        } else if parts.len() > 1 && parts[0].contains(|c: char| c == '{' || c.is_uppercase()) {
            Err(NameBindingError::TrustDomain)
        } else {
            Ok(Self(text.into()))
        }
    }
}

impl fmt::Display for NameBinding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::NameBindingError::{Character, Form, TrustDomain};
    use super::*;

    #[test]
    fn a_template_expands_or_is_refused_with_the_reason() {
        let node = "app1@n1.example.org".parse().unwrap();
        for (text, expected) in [
            ("dns:{host}", Ok("DNS:n1.example.org")),
            ("dns:{name}.example.org", Ok("DNS:app1.example.org")),
            (
                "spiffe://td/{host}/{name}",
                Ok("URI:spiffe://td/n1.example.org/app1"),
            ),
            ("spiffe://td/ns/a/sa/b", Ok("URI:spiffe://td/ns/a/sa/b")),
            ("{host}", Err(Form)),
            ("dns:", Err(Form)),
            ("spiffe://td", Err(Form)),
            ("spiffe://td/a/", Err(Form)),
            ("dns:*.example.org", Err(Character)),
            ("spiffe://td/{node}", Err(Character)),
            ("spiffe://{host}/a", Err(TrustDomain)),
        ] {
            let expanded = text.parse().map(|it: NameBinding| it.expand(&node));
            assert_eq!(expanded, expected.map(String::from), "{text}");
        }
    }
}
