//! The mapping from node names to ports.
//!
//! By default, [`PortRule`] computes the ports from the name. Implement [`PortMap`] to look them up
//! in a service such as EPMD instead.

use std::fmt;
use std::future::Future;
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::pin::Pin;

use convoke_core::NodeName;
use convoke_core::name::{GOSSIP_PORT_BASE, OffsetError, RPC_PORT_BASE};
use thiserror::Error;

/// The boxed future that the asynchronous methods of [`PortMap`] return.
pub type PortFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T, PortError>> + Send + 'a>>;

/// Why the port for a node name could not be found or registered.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum PortError {
    /// The number that ends the name is too large for [`PortRule`].
    #[error(transparent)]
    Offset(#[from] OffsetError),
    /// The port mapping service failed or refused. The text gives the cause and the fix.
    #[error("{0}")]
    Service(String),
    /// The service's host did not respond, so the node may be running. A new node waits for such a seed.
    #[error("{0}")]
    Silent(String),
}

/// Chooses the local node's ports and finds the gossip ports of peers. Set it in
/// [`Options::port_map`](crate::Options::port_map).
pub trait PortMap: fmt::Debug + Send + Sync + 'static {
    /// The gossip ports that the local node may bind. It takes the first that is free.
    ///
    /// # Errors
    /// If no port can be derived from the name.
    fn gossip_ports(&self, own: &NodeName) -> Result<RangeInclusive<u16>, OffsetError>;

    /// The local node's default RPC port; 0 selects a free port.
    ///
    /// # Errors
    /// If no port can be derived from the name.
    fn rpc_port(&self, own: &NodeName) -> Result<u16, OffsetError>;

    /// Registers the local node's advertised gossip port. Called once during startup, before the
    /// node sends its first packet.
    ///
    /// # Errors
    /// An error makes the start fail. Return one if the name is already registered, but not if the
    /// service is merely unreachable.
    fn announce<'a>(&'a self, own: &'a NodeName, port: u16) -> PortFuture<'a, ()>;

    /// Finds the gossip port of the node `name`, whose host has the address `host`. The future must
    /// have its own timeout, and must be cancel safe.
    ///
    /// # Errors
    /// If the node has no known port, or the service does not respond.
    fn look_up<'a>(&'a self, name: &'a NodeName, host: IpAddr) -> PortFuture<'a, u16>;

    /// Describes where ports come from, for diagnostic messages. An example is
    /// `conventional port (4370 + the name's numeric suffix)`.
    #[doc(alias = "description")]
    fn words(&self) -> String;

    /// Whether a node has the same port after a restart. If not, a starting node looks up the ports
    /// of its stored peers again.
    fn is_fixed(&self) -> bool;
}

/// The default [`PortMap`]: port 4370 for gossip and 5370 for RPC, each plus the number just before
/// the `@` in the node name.
///
/// For example, `app2@10.0.0.7` uses 4372 and 5372. The number may be up to 999, and is 0 if
/// absent.
#[derive(Clone, Copy, Debug, Default)]
pub struct PortRule;

impl PortMap for PortRule {
    fn gossip_ports(&self, own: &NodeName) -> Result<RangeInclusive<u16>, OffsetError> {
        let port = GOSSIP_PORT_BASE + own.port_offset()?;
        Ok(port..=port)
    }

    fn rpc_port(&self, own: &NodeName) -> Result<u16, OffsetError> {
        Ok(RPC_PORT_BASE + own.port_offset()?)
    }

    fn announce<'a>(&'a self, _own: &'a NodeName, _port: u16) -> PortFuture<'a, ()> {
        Box::pin(async { Ok(()) })
    }

    fn look_up<'a>(&'a self, name: &'a NodeName, _host: IpAddr) -> PortFuture<'a, u16> {
        Box::pin(async move { Ok(GOSSIP_PORT_BASE + name.port_offset()?) })
    }

    fn words(&self) -> String {
        format!("conventional port ({GOSSIP_PORT_BASE} + the name's numeric suffix)")
    }

    fn is_fixed(&self) -> bool {
        true
    }
}
