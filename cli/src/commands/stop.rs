//! `convoke stop`: shuts a node down gracefully and waits until it has exited.

use std::io::Write;
use std::time::Duration;

use anyhow::Context as _;
use procfs_core::FromRead as _;
use procfs_core::process::Stat;
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::{Wanted, print_result};
use crate::args::StopArgs;
use crate::client::{Channel, Url};
use crate::exit::{self, Code, Exit};
use crate::model::Details;

const POLL_INTERVAL: Duration = Duration::from_millis(25);

pub(super) async fn run(
    args: &StopArgs,
    json: bool,
    wanted: &Wanted,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    let client = wanted.client().await?;
    let Details { name, pid, .. } = client.get("/v1/node").await?;
    let process = client.channel().local_pid().await;
    let stopped = async {
        let url = Url::new("/v1/stop", &[]).with("wait", [true]);
        let drained = client.post_bytes(&url, Vec::new(), args.timeout).await;
        let drained = match drained {
            Err(error) if exit::problem(&error) != Some("only-copy") => {
                return Err(error.context(format!("cannot stop {name} (pid {pid}) gracefully")));
            }
            drained => drained,
        };
        while is_running(client.channel(), process).await {
            sleep(POLL_INTERVAL).await;
        }
        drained.with_context(|| format!("{name} is stopped, but do not erase it"))
    };
    timeout(args.timeout, stopped).await.map_err(|_| {
        let message = format!(
            "{name} (pid {pid}) is still shutting down after {:?}",
            args.timeout
        );
        Exit::error(Code::Timeout, message)
    })??;
    let result = json!({"node": name, "stopped": true});
    print_result(out, json, &result, format!("Node {name} is stopped."))
}

/// Whether the node is still running. If its process is visible in `/proc`, that decides, so that a
/// `start` right after the stop finds all resources released. Otherwise the API listener decides,
/// because the node closes it last.
async fn is_running(channel: &Channel, process: Option<i32>) -> bool {
    match process.and_then(|pid| Stat::from_file(format!("/proc/{pid}/stat")).ok()) {
        Some(stat) => stat.state != 'Z',
        None => channel.is_listening().await,
    }
}
