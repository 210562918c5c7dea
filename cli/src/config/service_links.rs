//! The variables that Kubernetes injects into a pod for every Service of its namespace.

const PROTOCOLS: [&str; 3] = ["TCP", "UDP", "SCTP"];

/// Whether a variable has one of the injected forms, for a Service of any name.
pub(super) fn matches(name: &str, value: &str) -> bool {
    let words: Vec<&str> = name.split('_').collect();
    match words.as_slice() {
        [.., "SERVICE", "HOST" | "PORT"] => true,
        _ if name.contains("_SERVICE_PORT_") => true,
        [.., "PORT"] if is_url(value) => true,
        [.., "PORT", port, protocol, "ADDR" | "PORT" | "PROTO"] | [.., "PORT", port, protocol] => {
            is_port(port, protocol)
        }
        _ => false,
    }
}

fn is_port(port: &str, protocol: &str) -> bool {
    port.parse::<u16>().is_ok() && PROTOCOLS.contains(&protocol)
}

fn is_url(value: &str) -> bool {
    let scheme = value
        .split_once("://")
        .map(|(scheme, _)| scheme.to_uppercase());
    scheme.is_some_and(|scheme| PROTOCOLS.contains(&scheme.as_str()))
}
