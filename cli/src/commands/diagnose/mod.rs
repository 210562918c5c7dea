//! `convoke diagnose`: finds out why a node cannot be reached. The local node runs the checks. If
//! none is running, this process runs them with the configuration that `start` would use.

mod all;
mod stranger;

use std::io::Write;

use anyhow::{anyhow, bail};
use convoke::diagnose::Check;
use convoke::{MemberState, Options};

use super::short_names::Names;
use super::{Wanted, config, footer, print_json};
use crate::agent::credentials::Credentials;
use crate::agent::epmd::Epmd;
use crate::args::{DiagnoseArgs, StartArgs};
use crate::client::Client;
use crate::config::Settings;
use crate::exit::{Code, Exit};
use crate::host::environment::Environment;
use crate::model::diagnosis::Diagnosis;
use crate::model::{Details, NodeRequest};
use crate::text::escape;
use crate::text::target::Target;

pub(super) async fn run(
    args: &DiagnoseArgs,
    wanted: &Wanted,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    let Some(target) = &args.target else {
        return all::run(&wanted.client().await?, args.json, out).await;
    };
    let client = match wanted.client().await {
        // There is no fallback if the user named a node.
        Err(error) if wanted.node.is_some() || !is_no_node(&error) => return Err(error),
        found => found.ok(),
    };
    let (diagnosis, checked_from) = match &client {
        Some(client) => {
            let details: Details = client.get("/v1/node").await?;
            let checked_from = format!("checked from {} at {}", details.name, details.gossip);
            let diagnosis = ask(client, target).await?;
            if !args.json {
                refuse_mistaken_word(client, target, &diagnosis).await?;
            }
            (diagnosis, checked_from)
        }
        None => diagnose_without_node(args, target).await?,
    };
    if args.json {
        print_json(out, &diagnosis)?;
    } else {
        let at = diagnosis.address;
        let at = at.map_or_default(|at| format!(" at {at}"));
        let report = format!("{}{at}, {checked_from}:\n{diagnosis}", diagnosis.node);
        writeln!(out, "{}", escape::lines(&report))?;
        advise(client.as_ref(), &diagnosis, out).await?;
    }
    match diagnosis.failed() {
        None => Ok(()),
        Some(step) if step.step == Check::Cluster.as_str() => Err(Exit::error(
            Code::Refused,
            format!(
                "{} is in another cluster: cluster check failed",
                diagnosis.node
            ),
        )),
        Some(step) => Err(Exit::error(
            Code::Refused,
            format!(
                "cannot reach {}: {} check failed",
                diagnosis.node, step.step
            ),
        )),
    }
}

/// Ends the report with the advice that depends on the node that ran the checks.
async fn advise(
    client: Option<&Client>,
    diagnosis: &Diagnosis,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    // A member that has left and still answers runs outside the cluster, as after the loss of its disk.
    let has_left = diagnosis
        .member
        .as_ref()
        .is_some_and(|it| it.state == MemberState::Left);
    let is_stranger = diagnosis.verdict == "ok" || (diagnosis.verdict == "member" && has_left);
    if is_stranger {
        let status = match client {
            Some(client) => Some(client.get("/v1/status").await?),
            None => None,
        };
        let advice = stranger::advice(&diagnosis.node, status.as_ref());
        writeln!(out, "{}", escape::line(&advice))?;
    }
    if let Some(client) = client.filter(|_| is_stranger || diagnosis.failed().is_some()) {
        footer::write(out, client.channel(), client.name())?;
    }
    Ok(())
}

/// Asks a running node to run the checks.
pub(super) async fn ask(client: &Client, target: &Target) -> anyhow::Result<Diagnosis> {
    let node = target.to_string();
    client.post("/v1/diagnose", &NodeRequest { node }).await
}

/// Fails if a word has led to a silent port on loopback, although it is short for a member. The
/// report would advise starting a node that does not exist.
async fn refuse_mistaken_word(
    client: &Client,
    target: &Target,
    diagnosis: &Diagnosis,
) -> anyhow::Result<()> {
    let is_silent = [Check::Port, Check::Udp]
        .map(Check::as_str)
        .contains(&diagnosis.verdict.as_str());
    if let Target::Word(local) = target
        && is_silent
        && diagnosis.node == local.as_str()
        && let Ok(names) = Names::of_members(client.channel()).await
        && !names.matching(local.local_part()).is_empty()
    {
        bail!("{target} means {local}, which is not a member and does not answer");
    }
    Ok(())
}

fn is_no_node(error: &anyhow::Error) -> bool {
    let exit = error.downcast_ref::<Exit>();
    exit.is_some_and(|exit| exit.code == Code::NoNode)
}

/// Runs the checks in this process. Also returns a phrase that says where they ran.
async fn diagnose_without_node(
    args: &DiagnoseArgs,
    target: &Target,
) -> anyhow::Result<(Diagnosis, String)> {
    let start = StartArgs {
        config: args.config.clone(),
        ..StartArgs::default()
    };
    let settings = config::load(&start)?.settings;
    let options = &options(&settings)?;
    let check = |peer| async move { convoke::diagnose::diagnose(options, &peer).await };
    let peer = target
        .locate_with(async |peer| check(peer).await.ok())
        .await;
    let found = check(peer.map_err(|reason| Exit::new(Code::Refused, reason.to_string()))?).await;
    let found = found.map_err(|error| anyhow!("{error}"))?;
    let checked_from = format!(
        "checked from this host (no running node) with the configuration of {}",
        settings.node.name
    );
    Ok((Diagnosis::of(&found, None), checked_from))
}

fn options(settings: &Settings) -> anyhow::Result<Options> {
    let security = Credentials::prepare(settings, false)?.security(settings);
    let epmd = Epmd::of(settings, &Environment::of_process())?;
    let options = settings.options(security, None, epmd.map(|epmd| epmd as _));
    let refuse = |error| Exit::new(Code::Configuration, format!("{error}"));
    options.check_credentials().map_err(refuse)?;
    Ok(options)
}
