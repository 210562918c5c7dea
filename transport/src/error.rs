//! What can go wrong, an enum an operation. Every message says what, where, and how to mend it.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use convoke_core::codec::CLUSTER_NAME_BYTES_MAX;
use convoke_core::config::ConfigError;
use convoke_core::name::OffsetError;
use convoke_core::services::ServicesConfigError;
use convoke_core::{NodeName, output};
use thiserror::Error;

use crate::address::AddressError;
use crate::peer::ResolveError;
use crate::port_map::PortError;
use crate::security::CredentialError;

/// Why a node did not start. Whichever it is, no port is taken and no data directory is locked.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum StartError {
    /// The name gives no port, and none was configured.
    #[error(transparent)]
    Offset(#[from] OffsetError),
    /// The name's host has no address.
    #[error("{}", own_host(.0))]
    Host(ResolveError),
    /// The machine has no address that fits the settings.
    #[error(transparent)]
    Address(AddressError),
    /// Another process with this node's name answers at the address to advertise.
    #[error(
        "name conflict: another process with this node's name answers at {0}. If this machine is a clone, give it its own node.name and delete the copied data directory"
    )]
    NameConflict(SocketAddr),
    /// A port is in use.
    #[error(
        "the {purpose} port {address} is in use by another program, or by a node whose name ends in the same number: stop that process, or set {setting}"
    )]
    PortTaken {
        /// What the port is for.
        purpose: &'static str,
        /// Where.
        address: SocketAddr,
        /// The setting that chooses another.
        setting: &'static str,
    },
    /// Every port that the node may take is in use.
    #[error(
        "the gossip ports {first} to {last} on {host} are all in use: stop a node, or widen the range from node.dist_listen_min to node.dist_listen_max"
    )]
    PortsTaken {
        /// Where.
        host: IpAddr,
        /// The first that was tried.
        first: u16,
        /// The last.
        last: u16,
    },
    /// The service that maps names to ports refused this node's.
    #[error(transparent)]
    PortMap(PortError),
    /// Others would be told an address that nobody can reach.
    #[error(
        "other nodes cannot reach {address}: use a routable address of this host in node.advertise or node.name"
    )]
    Unreachable {
        /// The address that would be told.
        address: SocketAddr,
    },
    /// An address can't be listened on.
    #[error(
        "cannot listen on {address} for {purpose} ({cause}): set {setting} to an address of this machine"
    )]
    Bind {
        /// What the address is for.
        purpose: &'static str,
        /// Where.
        address: SocketAddr,
        /// The setting that chooses another.
        setting: &'static str,
        /// What the system said.
        cause: io::Error,
    },
    /// The tags are too large.
    #[error(transparent)]
    Tags(#[from] TagsError),
    /// The data directory can't be used.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The node's certificate could not be made.
    #[error("cannot generate the node certificate: {0}")]
    Identity(String),
    /// The credentials of [`Options::security`](crate::Options::security) are unusable.
    #[error(transparent)]
    Credentials(CredentialError),
    /// The engine cannot run with [`Options::engine`](crate::Options::engine).
    #[error("invalid engine configuration: {0}")]
    Config(ConfigError),
    /// [`Options::services`](crate::Options::services) is out of range.
    #[error("invalid services configuration: {0}")]
    Services(ServicesConfigError),
    /// The cluster name does not fit in a join request.
    #[error("the cluster name is too long: the limit is {CLUSTER_NAME_BYTES_MAX} bytes")]
    ClusterName,
}

impl StartError {
    /// Whether a later start may succeed unchanged, once DNS or the network is up.
    pub fn is_temporary(&self) -> bool {
        match self {
            Self::Host(_) => true,
            Self::Address(error) => error.is_temporary(),
            Self::Bind { cause, .. } => cause.kind() == io::ErrorKind::AddrNotAvailable,
            _ => false,
        }
    }
}

impl From<AddressError> for StartError {
    fn from(error: AddressError) -> Self {
        match error {
            // Release 0.1.0 reports this case as `Host`.
            AddressError::Unresolved { name, cause } => {
                Self::Host(ResolveError::Host { name, cause })
            }
            other => Self::Address(other),
        }
    }
}

/// Gives the remedy for the node's own name rather than for a peer's.
fn own_host(error: &ResolveError) -> String {
    match error.clone() {
        ResolveError::Host { name, cause } => AddressError::Unresolved { name, cause }.to_string(),
        other => other.to_string(),
    }
}

/// Why a data directory can't be used.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum StoreError {
    /// Another process holds it.
    #[error("the data directory {} is in use by another process{}: stop that process, or change node.data_dir", dir.display(), .holder.map_or_else(String::new, |pid| format!(" (pid {pid})")))]
    InUse {
        /// The directory.
        dir: PathBuf,
        /// The other process, where it is known.
        holder: Option<u32>,
    },
    /// It belongs to a node of another name.
    #[error(
        "the data directory {} belongs to the node {found}, not to {wanted}, and a node cannot be renamed. Start it as {found}, or use a different node.data_dir for {wanted}", dir.display()
    )]
    OtherName {
        /// The directory.
        dir: PathBuf,
        /// Whose it is.
        found: NodeName,
        /// Who asked.
        wanted: NodeName,
    },
    /// Its node was configured for another cluster name.
    #[error(
        "the data directory {} was used in a cluster named {found:?}, but cluster.name is now {wanted:?}: restore cluster.name, or remove {} to start with empty state", dir.display(), dir.join("state.json").display()
    )]
    OtherCluster {
        /// The directory.
        dir: PathBuf,
        /// The cluster name that is remembered.
        found: String,
        /// The one that is configured.
        wanted: String,
    },
    /// Its state file is unreadable, and nothing shows that a node wrote it. A node sets its own
    /// damaged files aside instead.
    #[error(
        "the state file {} is corrupt ({cause}): remove it to start with empty state, or use an empty or new directory if another program wrote it", file.display()
    )]
    Corrupt {
        /// The file.
        file: PathBuf,
        /// What is wrong with it.
        cause: String,
    },
    /// It was written by a later version of this software.
    #[error(
        "the state file {} has format {found}, but this version supports formats up to {known}: run the version that wrote it, or a newer one", file.display()
    )]
    Newer {
        /// The file.
        file: PathBuf,
        /// Its format.
        found: u32,
        /// The newest known one.
        known: u32,
    },
    /// It can't be written or read.
    #[error("cannot {action} {} ({cause}): {}", path.display(), mending(cause))]
    Io {
        /// What was tried.
        action: &'static str,
        /// On what.
        path: PathBuf,
        /// What the system said.
        cause: io::Error,
    },
    /// A write did not finish in time. It may still succeed.
    #[error("the state file was not written within {0:?}: check the disk that holds node.data_dir")]
    Timeout(Duration),
    /// The node ended before it confirmed the write.
    #[error("the node has stopped")]
    Stopped,
}

pub(crate) fn failed(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> StoreError {
    let path = path.to_owned();
    move |cause| StoreError::Io {
        action,
        path,
        cause,
    }
}

/// What an operator can do about a failing file.
fn mending(cause: &io::Error) -> &'static str {
    match cause.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
            "the disk is full; free some space or change node.data_dir"
        }
        io::ErrorKind::PermissionDenied => {
            "grant this user write permission, or change node.data_dir"
        }
        io::ErrorKind::ReadOnlyFilesystem => "the file system is read-only; change node.data_dir",
        io::ErrorKind::NotADirectory | io::ErrorKind::AlreadyExists => {
            "part of the path is a file; move it or change node.data_dir"
        }
        _ => "fix the error, or change node.data_dir",
    }
}

/// Why a join failed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum JoinError {
    /// The cluster, the network or the engine said no: see there for what became of this node.
    #[error(transparent)]
    Cluster(#[from] output::JoinError),
    /// The peer's address could not be found. Nothing has changed.
    #[error(transparent)]
    Resolve(#[from] ResolveError),
    /// The node has ended.
    #[error("the node has stopped")]
    Stopped,
}

impl JoinError {
    /// Whether the target was this node itself.
    pub fn is_myself(&self) -> bool {
        *self == Self::Cluster(output::JoinError::Myself)
    }
}

/// Why a leave failed. Nothing has changed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum LeaveError {
    /// The engine said no.
    #[error(transparent)]
    Cluster(#[from] output::LeaveError),
    /// The node has ended.
    #[error("the node has stopped")]
    Stopped,
}

/// Why a member was not removed. Nothing has changed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ForceLeaveError {
    /// The engine said no.
    #[error(transparent)]
    Cluster(#[from] output::ForceLeaveError),
    /// The node has ended.
    #[error("the node has stopped")]
    Stopped,
}

/// Why tags were not taken. The old ones stand.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum TagsError {
    /// They are too large.
    #[error(transparent)]
    Cluster(#[from] output::TagsError),
    /// The node has ended.
    #[error("the node has stopped")]
    Stopped,
}

/// Why another node gave no answer to a call.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum RpcError {
    /// No connection to its RPC port.
    #[error("cannot reach {address}: {cause}")]
    Unreachable {
        /// Its RPC address.
        address: SocketAddr,
        /// Why.
        cause: String,
    },
    /// It took too long.
    #[error("no response from {address} within {after:?}")]
    Timeout {
        /// Its RPC address.
        address: SocketAddr,
        /// The bound.
        after: Duration,
    },
    /// It answered something else.
    #[error(
        "cannot decode the response from {address}: check that both nodes run compatible versions"
    )]
    Malformed {
        /// Its RPC address.
        address: SocketAddr,
    },
    /// It is in another cluster by now.
    #[error("the peer is in another cluster")]
    OtherCluster,
    /// The peer does not know the request.
    #[error("the peer runs a version that is too old for this request")]
    Unsupported,
    /// This node has ended.
    #[error("the node has stopped")]
    Stopped,
}
