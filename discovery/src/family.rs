//! Chooses between the IPv4 and IPv6 addresses of dual-stack peers.

use std::net::IpAddr;

/// Keeps the candidates in the family of `local`, or all of them if there is none in that family.
pub(crate) fn prefer<T>(candidates: &mut Vec<T>, local: Option<IpAddr>, ip: impl Fn(&T) -> IpAddr) {
    let Some(local) = local else { return };
    let matches = |candidate: &T| ip(candidate).is_ipv4() == local.to_canonical().is_ipv4();
    if candidates.iter().any(matches) {
        candidates.retain(matches);
    }
}
