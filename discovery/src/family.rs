//! Chooses between the IPv4 and IPv6 addresses of dual-stack peers.

use std::net::IpAddr;

/// Whether `ip` is in the family of `local`. Any family is, while that is unknown.
pub(crate) fn is_local(ip: IpAddr, local: Option<IpAddr>) -> bool {
    local.is_none_or(|local| ip.is_ipv4() == local.to_canonical().is_ipv4())
}

/// Keeps the candidates in the family of `local`, or all of them if there is none in that family.
pub(crate) fn prefer<T>(candidates: &mut Vec<T>, local: Option<IpAddr>, ip: impl Fn(&T) -> IpAddr) {
    let matches = |candidate: &T| is_local(ip(candidate), local);
    if candidates.iter().any(matches) {
        candidates.retain(matches);
    }
}
