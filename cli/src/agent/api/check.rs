//! Finds errors in the settings of the TCP listener without opening it.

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
    Policy::check(settings)
}
