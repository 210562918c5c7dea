//! What the conditions need to know about the agent's configuration and its host.

use std::path::Path;
use std::sync::Arc;

use convoke::{EngineConfig, Node};
use convoke_core::config::QuorumRule;
use tokio::sync::watch;

use super::{NextStart, Outgrown, UnusedDirectories};
use crate::config::Settings;

/// Clones share all state. The default causes no condition.
#[derive(Clone, Debug, Default)]
pub(crate) struct Setup {
    /// `cluster.expect`, which follows reloads.
    pub(crate) expected: watch::Sender<Option<u32>>,
    pub(crate) outgrown: Outgrown,
    pub(crate) is_autoheal_off: bool,
    pub(crate) quorum_rule: Option<QuorumRule>,
    pub(crate) engine: Arc<EngineConfig>,
    pub(crate) next_start: NextStart,
    pub(crate) unused_directories: UnusedDirectories,
}

impl Setup {
    pub(crate) fn new(
        node: &Node,
        settings: &Settings,
        data_dir: &Path,
        next_start: NextStart,
        unused_directories: UnusedDirectories,
    ) -> Self {
        let expected = watch::Sender::new(settings.cluster.expect);
        let quorum_rule = settings.engine().quorum;
        Self {
            outgrown: Outgrown::follow(node, expected.subscribe(), quorum_rule, data_dir),
            expected,
            is_autoheal_off: !settings.engine.autoheal,
            quorum_rule: Some(quorum_rule),
            engine: settings.engine().into(),
            next_start,
            unused_directories,
        }
    }
}
