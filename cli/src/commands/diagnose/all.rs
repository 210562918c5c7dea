//! `convoke diagnose --all`: checks the path from the local node to every other member.

use std::io::{self, Write};

use convoke::MemberState;
use futures_util::{StreamExt, TryStreamExt, stream};

use crate::client::Client;
use crate::commands::{footer, print_json};
use crate::exit::{Code, Exit};
use crate::model::diagnosis::Diagnosis;
use crate::model::{Member, NodeRequest};
use crate::text::escape;

/// Maximum number of concurrent checks. Checking an unreachable member takes about three seconds.
const CHECKS_MAX: usize = 16;

/// Members that left are skipped: they are not expected to answer.
pub(super) async fn run(client: &Client, json: bool, out: &mut dyn Write) -> anyhow::Result<()> {
    let mut members: Vec<Member> = client.get("/v1/members").await?;
    members.retain(|member| member.name != *client.name() && member.state != MemberState::Left);
    let checks = stream::iter(members).map(|member| async move {
        let node = member.name.to_string();
        client
            .post::<_, Diagnosis>("/v1/diagnose", &NodeRequest { node })
            .await
    });
    let mut results: Vec<_> = checks.buffer_unordered(CHECKS_MAX).try_collect().await?;
    results.sort_by(|a, b| a.node.cmp(&b.node));
    if json {
        print_json(out, &results)?;
    } else if results.is_empty() {
        writeln!(out, "{} has no other members to check.", client.name())?;
    } else {
        writeln!(out, "Checked from {}:", client.name())?;
        print(&results, out)?;
        if results.iter().any(|result| result.failed().is_some()) {
            footer::write(out, client.channel(), client.name())?;
        }
    }
    match results.iter().filter_map(Diagnosis::failed).count() {
        0 => Ok(()),
        failed => Err(Exit::error(
            Code::Refused,
            format!("checks failed for {failed} of {} members", results.len()),
        )),
    }
}

fn print(results: &[Diagnosis], out: &mut dyn Write) -> io::Result<()> {
    let width = results
        .iter()
        .map(|result| result.node.len())
        .max()
        .unwrap_or(0);
    for result in results {
        let state = result
            .member
            .as_ref()
            .map_or("-", |member| member.state.as_str());
        write!(out, "  {:width$}  {state:7}  ", result.node)?;
        let Some(step) = result.failed() else {
            writeln!(out, "ok")?;
            continue;
        };
        writeln!(out, "{} check failed", step.step)?;
        for (label, text) in [("cause", &step.detail), ("fix", &step.fix)] {
            writeln!(
                out,
                "    {label}: {}",
                escape::line(text.as_deref().unwrap_or_default())
            )?;
        }
    }
    Ok(())
}
