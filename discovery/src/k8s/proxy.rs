//! Selects the proxy for the API server from the environment, as kubectl does.
//!
//! The `kube` crate's own selection ignores the proxy variables in a pod.

use std::net::IpAddr;

use hyper::Uri;
use hyper_util::client::proxy::matcher::Matcher;

use super::error::K8sError;

pub(super) fn from_variables(
    server: &Uri,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<Option<Uri>, K8sError> {
    let set = |name: &str| variable(name).filter(|value| !value.is_empty());
    let either_case = |name: &str| set(name).or_else(|| set(&name.to_lowercase()));
    let (name, default_port) = match server.scheme_str() {
        Some("http") => ("HTTP_PROXY", 80),
        _ => ("HTTPS_PROXY", 443),
    };
    let port = server.port_u16().unwrap_or(default_port);
    let exempt = is_loopback(server)
        || is_listed(server, port, &either_case("NO_PROXY").unwrap_or_default());
    either_case(name)
        .filter(|_| !exempt)
        .map(|url| parse(&url, name))
        .transpose()
}

/// Parses a proxy URL. An error names `origin` rather than the URL, which may contain a password.
pub(super) fn parse(url: &str, origin: &'static str) -> Result<Uri, K8sError> {
    let (scheme, rest) = url.split_once("://").unwrap_or(("http", url));
    let scheme = match scheme {
        "http" | "https" => scheme,
        "socks5" | "socks5h" => "socks5",
        _ => return Err(K8sError::ProxyUrl(origin)),
    };
    format!("{scheme}://{rest}")
        .parse()
        .map_err(|_| K8sError::ProxyUrl(origin))
}

/// Host and port, without credentials.
pub(super) fn label(proxy: &Uri) -> String {
    let authority = proxy
        .authority()
        .map_or_default(|authority| authority.as_str());
    authority.rsplit('@').next().unwrap_or_default().to_owned()
}

fn is_loopback(server: &Uri) -> bool {
    let host = server.host().unwrap_or_default().trim_matches(['[', ']']);
    host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

fn is_listed(server: &Uri, port: u16, no_proxy: &str) -> bool {
    let port = format!(":{port}");
    no_proxy.split(',').map(str::trim).any(|entry| {
        // The matcher knows addresses, networks and domains, but no ports or wildcards.
        let host = entry.trim_suffix(&port).trim_matches(['*', '[', ']']);
        let matcher = Matcher::builder().all("proxy").no(host).build_lossy();
        entry == "*" || matcher.intercept(server).is_none()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_proxy_is_compared_with_the_api_server() {
        for (server, no_proxy, proxied) in [
            ("https://10.96.0.1", "", true),
            ("https://10.96.0.1", "proxy.test", true),
            ("https://10.96.0.1", "10.96.0.1:8443", true),
            ("https://10.96.0.1", "10.96.0.1:443", false),
            ("https://10.96.0.1", "a, 10.96.0.0/12,", false),
            ("https://10.96.0.1", "*", false),
            ("https://[fd00::1]", "fd00::/64", false),
            ("https://kubernetes.default.svc", ".svc", false),
            ("https://kubernetes.default.svc", "*.svc", false),
            ("https://127.0.0.1:6443", "", false),
            ("http://10.96.0.1", "", false),
        ] {
            let proxy = from_variables(&server.parse().unwrap(), |name| match name {
                "https_proxy" => Some("user:password@proxy.test:3128".into()),
                "NO_PROXY" => Some(no_proxy.into()),
                _ => None,
            });
            let proxy = proxy.unwrap().as_ref().map(label);
            assert_eq!(
                proxy.as_deref(),
                proxied.then_some("proxy.test:3128"),
                "{server} {no_proxy}"
            );
        }
    }

    #[test]
    fn an_invalid_url_is_reported_without_its_password() {
        let error = parse("ftp://user:hunter2@proxy.test", "HTTPS_PROXY")
            .unwrap_err()
            .to_string();
        assert!(error.contains("HTTPS_PROXY") && !error.contains("hunter2"));
    }
}
