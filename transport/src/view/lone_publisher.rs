//! Publishes views without a running node.

use std::sync::Arc;

use convoke_core::{Engine, NodeId};

use crate::host::runtime::clock::Clock;
use crate::net::network::{Network, Udp};
use crate::view::View;
use crate::view::publish::{Published, Publisher};

/// Publishes an engine's views as a node's driver does. For benchmarks only: not part of the API.
#[derive(Debug)]
pub struct LonePublisher {
    publisher: Publisher,
    published: Arc<Published>,
    clock: Clock,
}

impl LonePublisher {
    /// Publishes the first view, with all of the engine's members.
    pub fn new(engine: &Engine) -> Self {
        let (clock, local) = (
            Clock::start(Udp.wall_clock()),
            engine.profile().name.clone(),
        );
        let (publisher, published) =
            Publisher::new(engine, clock, Arc::new(Udp), "convoke".into(), local);
        Self {
            publisher,
            published,
            clock,
        }
    }

    /// Publishes a view with the engine's current state of one member.
    pub fn publish(&mut self, engine: &Engine, changed: NodeId) {
        self.publisher.on_changed(engine, changed);
        self.publisher.publish(engine, self.clock.now());
    }

    /// A function that returns the latest view on any thread, as `Node::view` does.
    pub fn reader(&self) -> impl Fn() -> Arc<View> + Sync + use<> {
        let published = self.published.clone();
        move || published.view.load_full()
    }

    /// The latest view.
    pub fn view(&self) -> Arc<View> {
        self.published.view.load_full()
    }
}
