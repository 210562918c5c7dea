//! The trait that every discovery strategy implements.

use std::error::Error;
use std::future::Future;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use convoke_core::NodeName;

use crate::Seed;

/// The boxed future that [`Strategy`] methods return, which keeps the trait usable as
/// `dyn Strategy`.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// A source of seeds, which may also register the local node.
///
/// Only [`name`](Self::name) and [`discover`](Self::discover) are required. A strategy needs no
/// schedule, retries or timeouts of its own: [`watch`](crate::watch) supplies them. It calls
/// `discover` at the start, at every interval, on request and after [`changed`](Self::changed)
/// returns, but never twice at once.
pub trait Strategy: Send + Sync + 'static {
    /// A short name for logs and status output, such as `static` or `dns`.
    fn name(&self) -> &'static str;

    /// Describes the source for an operator, such as
    /// `A records of nodes.example.org at 10.0.0.53:53`. It must not contain passwords. Default:
    /// the name.
    fn source(&self) -> String {
        self.name().to_owned()
    }

    /// An optional one-line note for status output, about a condition that is not an error.
    /// It is also logged with an empty answer. Default: none.
    fn remark(&self) -> Option<String> {
        None
    }

    /// Returns the current seeds. The list may be empty, contain duplicates or include the local
    /// node.
    ///
    /// # Errors
    /// If the source does not respond, or its response is invalid. The loop retries with backoff.
    ///
    /// # Cancel safety
    /// Must be cancel safe: the future is dropped after
    /// [`WatchOptions::timeout`](crate::WatchOptions::timeout).
    fn discover(&self) -> BoxFuture<'_, Result<Vec<Seed>, DiscoverError>>;

    /// The IP addresses that the source lists for a [`Seed::Name`] of the last `discover`. Dial
    /// these instead of resolving the name, because DNS may lag behind the source. Default: none.
    fn addresses_of(&self, _name: &NodeName) -> Vec<IpAddr> {
        Vec::new()
    }

    /// The hosts that the source listed in the last `discover`, if the strategy resolves them itself. One
    /// that does not resolve yields no seed, but a new node waits for it. Default: none.
    #[doc(hidden)]
    fn listed_hosts(&self) -> Vec<ListedHost> {
        Vec::new()
    }

    /// Makes the next `discover` query the source instead of a cache. Default: does nothing.
    fn invalidate_cache(&self) {}

    /// Sets the local node's gossip address. The next `register` publishes the address. For
    /// dual-stack peers, addresses of the same IP family are preferred. Default: does nothing.
    fn set_local_address(&self, _address: SocketAddr) {}

    /// Says, before the first pass, that the node can also reach the family that its address is not in.
    /// Default: does nothing.
    #[doc(hidden)]
    fn set_dual_stack(&self) {}

    /// Registers the local node with the source. Default: does nothing.
    ///
    /// An enabled loop calls this in every pass, concurrently with `discover`. It should be cheap while the
    /// registration is valid, and should register again if the source has lost the registration.
    ///
    /// # Errors
    /// If the source refuses or does not respond. The seeds from `discover` are still proposed, and
    /// the next pass tries again.
    ///
    /// # Cancel safety
    /// Must be cancel safe, like `discover`.
    fn register(&self) -> BoxFuture<'_, Result<(), DiscoverError>> {
        Box::pin(async { Ok(()) })
    }

    /// Removes the registration, when discovery is disabled or shut down. Called once after one or
    /// more calls of `register`, whether or not they succeeded. Default: does nothing.
    ///
    /// # Errors
    /// If the source cannot be updated. The call is not repeated, so registrations should also
    /// expire by themselves.
    ///
    /// # Cancel safety
    /// Must be cancel safe, like `discover`.
    #[doc(alias = "deregister")]
    fn withdraw(&self) -> BoxFuture<'_, Result<(), DiscoverError>> {
        Box::pin(async { Ok(()) })
    }

    /// Waits until the source may have changed, so that the next pass runs before the interval
    /// ends. Such passes are at least 200 ms apart. Default: never returns.
    ///
    /// An enabled loop awaits this between passes.
    ///
    /// # Cancel safety
    /// Must be cancel safe: a change that occurs while no call is waiting must make the next call
    /// return immediately.
    fn changed(&self) -> BoxFuture<'_, ()> {
        Box::pin(std::future::pending())
    }

    /// Whether another pass is pointless until [`changed`](Self::changed) returns. The loop asks this after
    /// each successful pass, and schedules no periodic pass if the answer is true. Default: false.
    fn is_settled(&self) -> bool {
        false
    }

    /// Whether the loop may [rest](crate::Watch::set_resting), which it asks at every interval. Return true
    /// if all members have the same source, and [`changed`](Self::changed) does not contact it between
    /// [`invalidate_cache`](Self::invalidate_cache) and the next `discover`. Default: false.
    fn may_rest(&self) -> bool {
        false
    }
}

/// For a strategy that is chosen at run time, or to which the application keeps a handle.
#[warn(clippy::missing_trait_methods)]
impl<S: Strategy + ?Sized> Strategy for Arc<S> {
    fn name(&self) -> &'static str {
        (**self).name()
    }

    fn source(&self) -> String {
        (**self).source()
    }

    fn remark(&self) -> Option<String> {
        (**self).remark()
    }

    fn discover(&self) -> BoxFuture<'_, Result<Vec<Seed>, DiscoverError>> {
        (**self).discover()
    }

    fn addresses_of(&self, name: &NodeName) -> Vec<IpAddr> {
        (**self).addresses_of(name)
    }

    fn listed_hosts(&self) -> Vec<ListedHost> {
        (**self).listed_hosts()
    }

    fn invalidate_cache(&self) {
        (**self).invalidate_cache();
    }

    fn set_local_address(&self, address: SocketAddr) {
        (**self).set_local_address(address);
    }

    fn set_dual_stack(&self) {
        (**self).set_dual_stack();
    }

    fn register(&self) -> BoxFuture<'_, Result<(), DiscoverError>> {
        (**self).register()
    }

    fn withdraw(&self) -> BoxFuture<'_, Result<(), DiscoverError>> {
        (**self).withdraw()
    }

    fn changed(&self) -> BoxFuture<'_, ()> {
        (**self).changed()
    }

    fn is_settled(&self) -> bool {
        (**self).is_settled()
    }

    fn may_rest(&self) -> bool {
        (**self).may_rest()
    }
}

/// A host that a source lists by name, such as the target of an SRV record.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedHost {
    /// The domain name, without a final dot.
    pub name: String,
    /// The gossip port.
    pub port: u16,
    /// Why it has no address, if so.
    pub failure: Option<String>,
}

/// Why a discovery pass or a registration failed. The node's membership is unaffected.
#[derive(Clone, Debug, thiserror::Error)]
pub enum DiscoverError {
    /// The strategy reported this error.
    #[error("{0}")]
    Source(Arc<dyn Error + Send + Sync>),
    /// The strategy did not finish within [`WatchOptions::timeout`](crate::WatchOptions::timeout).
    #[error("no response within {0:?}")]
    Timeout(Duration),
    /// The strategy panicked with this message. The loop keeps running.
    #[error("the strategy panicked: {0}")]
    Panicked(Arc<str>),
    /// The loop has ended, after [`Watch::shutdown`](crate::Watch::shutdown) or because the runtime
    /// is shutting down.
    #[error("discovery was shut down, or its runtime shut down")]
    Ended,
}

impl DiscoverError {
    /// Wraps a strategy's error or message in [`DiscoverError::Source`].
    pub fn source(error: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self::Source(error.into().into())
    }
}
