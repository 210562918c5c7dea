//! Whether a peer's TCP port can give crash hints. Hints are optional, so their absence is not a failure.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use crate::host::runtime::timeout::within;
use crate::links::crash_hints::connect;
use crate::setting_names::Setting;

/// Long enough for one retransmission of the SYN.
const TIMEOUT: Duration = Duration::from_millis(1200);

/// Tests the TCP port at `to`, and describes the result as a clause for the output of the `udp` check.
pub(super) async fn describe(is_enabled: bool, local: IpAddr, to: SocketAddr) -> String {
    if !is_enabled {
        return "crash hints are off on this node".to_owned();
    }
    let port = to.port();
    let cause = match within(TIMEOUT, connect(local, to)).await {
        Some(Ok(_)) => return format!("crash hints are available on TCP port {port}"),
        Some(Err(error)) => error.to_string(),
        None => "no response".to_owned(),
    };
    format!(
        "no crash hints from TCP port {port} ({cause}), so detecting its crash takes longer: \
         allow that port, and check the peer's log and {}",
        Setting("detector.crash_hints")
    )
}
