//! `convoke health`: a probe of the node as an exit code.

use std::io::Write;
use std::time::Duration;

use anyhow::{Context as _, anyhow, ensure};
use tokio::time::{sleep, timeout};

use super::{Wanted, report};
use crate::args::HealthArgs;
use crate::exit::{Code, Exit};

const RETRY_INTERVAL: Duration = Duration::from_millis(200);

pub(super) async fn run(
    args: &HealthArgs,
    wanted: &Wanted,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    let result = match args.wait.filter(|limit| !limit.is_zero()) {
        Some(limit) => wait(args, wanted, limit).await?,
        None => check(args, wanted).await?,
    };
    Ok(writeln!(out, "{result}")?)
}

async fn check(args: &HealthArgs, wanted: &Wanted) -> anyhow::Result<String> {
    let (path, condition) = match args {
        HealthArgs { live: true, .. } => ("/livez", "live"),
        HealthArgs {
            safe_to_stop: true, ..
        } => ("/v1/safe-to-stop", "safe to stop"),
        _ => ("/readyz", "ready"),
    };
    ask(wanted, path, condition).await
}

async fn ask(wanted: &Wanted, path: &str, condition: &str) -> anyhow::Result<String> {
    let node = wanted.channel().await?;
    let body = node.text(path).await;
    let body = body.with_context(|| format!("{node} is not {condition}"))?;
    ensure!(
        body.trim() == "ok",
        "{node} is not a Convoke node: check the port"
    );
    Ok(format!("{node} is {condition}."))
}

/// A wait for readiness also waits for held tags, but does not fail for them: a script may be waiting
/// in order to start their holder.
async fn wait(args: &HealthArgs, wanted: &Wanted, limit: Duration) -> anyhow::Result<String> {
    let is_usage = |exit: &Exit| exit.code == Code::Usage;
    let mut last = anyhow!("the node did not respond");
    let mut ready = None;
    let retry = async {
        loop {
            let mut outcome = check(args, wanted).await;
            ready = outcome.as_ref().ok().cloned();
            if ready.is_some() && !args.live && !args.safe_to_stop {
                outcome = ask(wanted, "/readyz?holds=true", "settled").await;
            }
            match outcome {
                Err(error) if !error.downcast_ref().is_some_and(is_usage) => last = error,
                outcome => return outcome.map(drop),
            }
            sleep(RETRY_INTERVAL).await;
        }
    };
    match timeout(limit, retry).await {
        Ok(outcome) => outcome?,
        Err(_) if ready.is_some() => report(&format!("warning: after {limit:?}, {last:#}")),
        Err(_) => {}
    }
    ready.ok_or_else(|| {
        Exit::error(
            Code::Timeout,
            format!("timed out after {limit:?}: {last:#}"),
        )
    })
}
