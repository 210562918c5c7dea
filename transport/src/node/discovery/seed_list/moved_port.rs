//! Explains a seed that misses the node's own port.
//!
//! The number at the end of a name moves the node's port, but a seed that names only a host means the base
//! port. Nodes such as `web1@web1` that list their hosts therefore never meet. A host may also run several
//! nodes, so this is only advice.

use std::net::SocketAddr;

use convoke_core::Seed;
use convoke_core::name::GOSSIP_PORT_BASE;
use convoke_discovery::Me;

/// The advice, if no seed stands for this node, and a silent one would without the number in its name.
pub(super) fn advice(me: &Me, seeds: &[Seed], silent: &[SocketAddr]) -> Option<String> {
    let (name, own) = (&me.name, me.address);
    let offset = name.port_offset().ok()?;
    let is_moved = offset > 0 && own.port() == GOSSIP_PORT_BASE + offset;
    let is_listed =
        seeds.contains(&Seed::Name(name.clone())) || seeds.contains(&Seed::Address(own));
    // On loopback, another node at the base port is the usual case.
    if !is_moved || is_listed || own.ip().is_loopback() {
        return None;
    }
    let seed = silent.iter().find(|at| {
        // Debian's hosts file maps the machine's own name to 127.0.1.1.
        let is_own_host = at.ip() == own.ip() || at.ip().is_loopback();
        is_own_host && at.port() == GOSSIP_PORT_BASE && seeds.contains(&Seed::Address(**at))
    })?;
    Some(format!(
        "the seed {seed} is on this host, but this node listens on port {}, because the number in its \
         name is added to {GOSSIP_PORT_BASE}. If that seed means this node, list the seeds on every \
         node by their node names, such as {name}. Otherwise start the node that it means",
        own.port()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_silent_base_port_on_the_own_host_is_explained() {
        for (name, own, seeds, is_explained) in [
            ("web1@web1", "10.0.0.1:4371", "10.0.0.1:4370", true),
            ("web1@web1", "10.0.0.1:4371", "127.0.1.1:4370", true),
            ("web1@web1", "10.0.0.1:4371", "10.0.0.2:4370", false),
            ("web1@web1", "10.0.0.1:4371", "10.0.0.1:4372", false),
            ("web1@web1", "10.0.0.1:4999", "10.0.0.1:4370", false),
            ("web@web1", "10.0.0.1:4370", "127.0.1.1:4370", false),
            (
                "a1@h",
                "10.0.0.1:4371",
                "10.0.0.1:4370 10.0.0.1:4371",
                false,
            ),
            ("a1@127.0.0.1", "127.0.0.1:4371", "127.0.0.1:4370", false),
        ] {
            let me = Me {
                name: name.parse().unwrap(),
                address: own.parse().unwrap(),
                cluster: String::new(),
            };
            let silent: Vec<_> = seeds.split(' ').map(|it| it.parse().unwrap()).collect();
            let listed: Vec<_> = silent.iter().copied().map(Seed::Address).collect();
            let found = advice(&me, &listed, &silent);
            assert_eq!(found.is_some(), is_explained, "{name} {own} {seeds}");
            assert_eq!(advice(&me, &listed, &[]), None);
        }
    }
}
