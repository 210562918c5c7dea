//! What opening the TCP listener would refuse, found without opening it.

use std::path::Path;

use convoke_core::NodeName;

use super::access::Policy;
use super::tcp::conventional_port;
use crate::config::http::{Http, Listen};

/// Checks the port and loads the configured token files.
pub(crate) fn check(settings: &Http, name: &NodeName) -> anyhow::Result<()> {
    match settings.listen {
        Some(Listen::Off) => return Ok(()),
        Some(Listen::Ip(_)) => {
            let port = conventional_port(name);
            port.map_err(|error| anyhow::anyhow!("http.listen needs a port: {error}"))?;
        }
        _ => {}
    }
    let directory = match (&settings.token_file, &settings.read_token_file) {
        (None, None) => return Ok(()),
        (Some(_), Some(_)) => None,
        // The other token is generated, and must not land in the node's data directory.
        _ => Some(tempfile::tempdir()?),
    };
    let directory = directory.as_ref().map_or(Path::new(""), |it| it.path());
    Policy::load(settings, directory, &mut Vec::new()).map(drop)
}
