//! Finds a node of another cluster that follows the same secret file as this one.
//!
//! Such a node would adopt the secret of this cluster's rotation, and lose its peers on other hosts.

use std::path::{Path, PathBuf};

use convoke_core::NodeName;

use super::data_dir::is_locked;
use super::file::{Store, StoredState};
use crate::credentials::store::{CredentialStore, followers};
use crate::setting_names::either;
use crate::view::View;

/// Why this node must not rotate its secret file, worded to follow its name. Blocks.
pub(crate) fn objection(store: &CredentialStore, view: &View) -> Option<String> {
    let is_member = |name: &NodeName| view.member(name).is_some();
    let (file, secrets) = (store.rotatable_file()?, &store.status().secrets);
    let follows = |state: &StoredState| {
        state.secret_file.as_deref() == Some(&*file.to_string_lossy())
            && state.secrets.iter().any(|it| secrets.contains(it))
    };
    let state_of = |dir: PathBuf| Some((Store::peek(&dir).filter(follows)?, dir));
    let neighbors: Vec<_> = followers(&file).into_iter().filter_map(state_of).collect();
    let is_at_risk = |state: &StoredState, dir: &Path| {
        let mut peers = state.contacts.iter().map(|contact| &contact.name);
        let has_same_name = state.cluster_name == view.cluster_name();
        // A former member is no longer listed, but its peers are.
        if has_same_name && (is_member(&state.node) || peers.clone().any(is_member)) {
            return false;
        }
        let is_neighbor = |peer: &NodeName| {
            let mut states = neighbors.iter().map(|(other, _)| other);
            states.any(|other| other.node == *peer && other.cluster_name == state.cluster_name)
        };
        // A running node may have peers that it has not stored yet.
        (!has_same_name && is_locked(dir)) || !peers.all(is_neighbor)
    };
    let (state, dir) = neighbors.iter().find(|(it, dir)| is_at_risk(it, dir))?;
    Some(format!(
        "shares its secret file with another cluster, which a rotation would split: on that host, give either cluster a copy of the file, and {}. The other node is {} of the cluster {}, with the data directory {}: delete that if the node is gone for good",
        either(
            "name it in security.secret_file",
            "name it in Secrets::File"
        ),
        state.node,
        state.cluster_name,
        dir.display()
    ))
}
