//! Lets a node start right after this process has dropped its predecessor.
//!
//! Dropping a node only aborts its tasks. They hold its ports and its data directory until their runtime
//! has ended them, which a successor has to wait for.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::Duration;

use convoke_core::NodeName;
use futures_util::future::join_all;
use tokio::time::timeout;
use tokio_util::task::TaskTracker;

use crate::error::StartError;
use crate::host::runtime::tasks::Tasks;
use crate::options::Options;
use crate::services::lock;

/// Longer than a blocking write can delay the end of a node.
const RELEASE_WAIT: Duration = Duration::from_secs(3);

/// The claims of nodes that are ending. Those that have ended are dropped when the next is added.
static ENDING: Mutex<Vec<Claim>> = Mutex::new(Vec::new());

/// What one node needs for itself, and the tasks that hold it.
#[derive(Clone)]
pub(crate) struct Claim {
    /// It implies the default ports.
    name: NodeName,
    data_dir: Option<PathBuf>,
    listen: Option<SocketAddr>,
    /// Tests in virtual time reuse names, and each has its own network and clock.
    is_virtual: bool,
    tasks: TaskTracker,
}

impl Claim {
    /// Waits until no ending node holds any part of it.
    pub(super) async fn make(options: &Options, tasks: &Tasks) -> Result<Self, StartError> {
        let claim = Self {
            name: options.name.clone(),
            data_dir: options.data_dir.clone(),
            listen: options.listen.filter(|it| it.port() != 0),
            is_virtual: options.network.is_virtual(),
            tasks: tasks.tracker(),
        };
        let rivals = Vec::from_iter(
            lock(&ENDING)
                .iter()
                .filter(|it| it.overlaps(&claim))
                .cloned(),
        );
        let ended = join_all(rivals.iter().map(|it| it.tasks.wait()));
        match timeout(RELEASE_WAIT, ended).await {
            Ok(_) => Ok(claim),
            Err(_) => Err(StartError::Predecessor),
        }
    }

    /// Call it once the node's tasks have been aborted.
    pub(super) fn release(&self) {
        let mut ending = lock(&ENDING);
        ending.push(self.clone());
        ending.retain(|it| !it.tasks.is_empty());
    }

    fn overlaps(&self, other: &Self) -> bool {
        let is_real = !self.is_virtual && !other.is_virtual;
        let shares_port =
            self.name == other.name || (self.listen.is_some() && self.listen == other.listen);
        (self.data_dir.is_some() && self.data_dir == other.data_dir) || (is_real && shares_port)
    }
}
