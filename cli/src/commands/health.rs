//! `convoke health`: a probe of the node as an exit code.

use std::io::Write;
use std::time::Duration;

use anyhow::{Context as _, anyhow, ensure};
use tokio::time::{sleep, timeout};

use super::Wanted;
use crate::args::HealthArgs;
use crate::exit::{Code, Exit};

const RETRY_INTERVAL: Duration = Duration::from_millis(200);

pub(super) async fn run(
    args: &HealthArgs,
    wanted: &Wanted,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    let report = match args.wait.filter(|limit| !limit.is_zero()) {
        Some(limit) => wait(args, wanted, limit).await?,
        None => check(args, wanted).await?,
    };
    Ok(writeln!(out, "{report}")?)
}

async fn check(args: &HealthArgs, wanted: &Wanted) -> anyhow::Result<String> {
    let (path, condition) = match args {
        HealthArgs { live: true, .. } => ("/livez", "live"),
        HealthArgs {
            safe_to_stop: true, ..
        } => ("/v1/safe-to-stop", "safe to stop"),
        HealthArgs { wait: Some(_), .. } => ("/readyz?holds=true", "ready"),
        _ => ("/readyz", "ready"),
    };
    let node = wanted.channel().await?;
    let body = node.text(path).await;
    let body = body.with_context(|| format!("{node} is not {condition}"))?;
    ensure!(
        body.trim() == "ok",
        "{node} is not a Convoke node: check the port"
    );
    Ok(format!("{node} is {condition}."))
}

async fn wait(args: &HealthArgs, wanted: &Wanted, limit: Duration) -> anyhow::Result<String> {
    let is_usage = |exit: &Exit| exit.code == Code::Usage;
    let mut last = anyhow!("the node did not respond");
    let retry = async {
        loop {
            match check(args, wanted).await {
                Err(error) if !error.downcast_ref().is_some_and(is_usage) => last = error,
                outcome => return outcome,
            }
            sleep(RETRY_INTERVAL).await;
        }
    };
    let outcome = timeout(limit, retry).await;
    outcome.map_err(|_| {
        Exit::error(
            Code::Timeout,
            format!("timed out after {limit:?}: {last:#}"),
        )
    })?
}
