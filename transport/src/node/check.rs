//! The startup checks that can also run without starting a node: they bind no socket and write no file.

use convoke_core::codec::CLUSTER_NAME_BYTES_MAX;
use convoke_core::member::tags_fit;
use convoke_core::{Host, output};

use crate::error::{StartError, StoreError, TagsError};
use crate::options::Options;
use crate::setting_names::renamed;
use crate::storage::file::Store;
use crate::storage::tags::StoredTags;

impl Options {
    /// Checks the engine and services settings, the cluster name and the tags, as a start does.
    ///
    /// # Errors
    /// If a setting is out of range. Only the first such setting is reported.
    pub fn validate(&self) -> Result<(), StartError> {
        self.engine.validate().map_err(StartError::Config)?;
        self.services.validate().map_err(StartError::Services)?;
        if self.cluster_name.len() > CLUSTER_NAME_BYTES_MAX {
            return Err(StartError::ClusterName);
        }
        if !tags_fit(&self.tags) {
            return Err(TagsError::from(output::TagsError).into());
        }
        Ok(())
    }

    /// Checks the address settings as far as they do not depend on the host's interfaces or DNS.
    /// Returns the warning that a start would give.
    ///
    /// # Errors
    /// If a node with these settings could not start on any host.
    #[doc(hidden)]
    pub fn check_addresses(&self) -> Result<Option<String>, StartError> {
        let policy = self.address_policy();
        let choice = policy.configured().transpose()?;
        let named = match self.name.host() {
            Host::Ip(ip) if self.interface.is_none() => Some(ip),
            Host::Ip(_) | Host::Domain(_) => None,
        };
        let advertise = choice.map(|it| it.advertise).or(policy.advertise).or(named);
        if let Some(ip) = advertise.filter(|ip| ip.is_unspecified()) {
            let address = self.advertise.unwrap_or((ip, 0).into());
            return Err(StartError::Unreachable { address });
        }
        let is_shared = |it: &std::net::SocketAddr| it.port() != 0 && self.listen == Some(*it);
        if let Some(address) = self.rpc_listen.filter(is_shared) {
            return Err(StartError::PortTaken {
                purpose: "RPC",
                address,
                setting: "node.rpc_listen",
            });
        }
        let warning = choice.and_then(|choice| policy.warning(choice));
        Ok(warning.as_ref().map(renamed))
    }

    /// Reads the state file of [`Options::data_dir`], even if a running node has locked the
    /// directory. Returns a warning if a start would set the file aside as damaged or would
    /// leave out stored tags. Blocks.
    ///
    /// # Errors
    /// If the file is unreadable, belongs to another node, cluster or program, or was written by a
    /// newer release.
    #[doc(hidden)]
    pub fn check_data_dir(&self) -> Result<Option<String>, StoreError> {
        let Some(dir) = &self.data_dir else {
            return Ok(None);
        };
        let state = Store::check(dir, &self.name, &self.cluster_name)?;
        let tags = StoredTags::check(dir, self.tags.clone());
        let warnings = state.into_iter().chain(tags);
        Ok(warnings.reduce(|first, second| format!("{first}; {second}")))
    }
}
