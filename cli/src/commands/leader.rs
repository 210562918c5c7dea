//! `convoke leader`: who leads an election.

use std::io::Write;

use anyhow::Context as _;
use hyper::Method;

use super::monitor::{Events, Interrupt};
use super::{Wanted, print_json, table};
use crate::args::LeaderArgs;
use crate::client::{Client, Url};
use crate::model::elections::{Leader, Leaders};
use crate::{escape, logging};

pub(super) async fn run(
    args: &LeaderArgs,
    wanted: &Wanted,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    let client = wanted.client().await?;
    if args.watch {
        return watch(args, &client, out).await;
    }
    let leaders: Vec<Leader> = client.get("/v1/elections").await?;
    let Some(name) = &args.name else {
        return match args.json {
            true => print_json(out, &leaders),
            false => print_table(&leaders, out),
        };
    };
    let leader = leaders.iter().find(|leader| leader.name == *name);
    match leader {
        _ if args.json => print_json(out, &leader)?,
        Some(leader) => writeln!(out, "{}", line(leader))?,
        None => {}
    }
    leader
        .map(drop)
        .with_context(|| format!("{name} has no leader"))
}

async fn watch(args: &LeaderArgs, client: &Client, out: &mut dyn Write) -> anyhow::Result<()> {
    let mut interrupt = Interrupt::listen()?;
    let url = Url::new("/v1/elections-watch", &[]);
    let mut events = Events::new(client.stream(Method::GET, &url, Vec::new()).await?);
    let (mut last, mut was_complete) = (Vec::new(), true);
    while let Some(json) = interrupt.or(events.expect_next(client)).await.transpose()? {
        let mut now: Leaders = serde_json::from_str(&json)?;
        now.leaders
            .retain(|leader| args.name.as_ref().is_none_or(|name| leader.name == *name));
        if std::mem::replace(&mut was_complete, now.complete) && !now.complete {
            let node = client.name();
            logging::print_error(&format!(
                "convoke: leaders may be missing: {node} has no quorum, or reaches no voter\n"
            ));
        }
        let mut text = Vec::new();
        print_change(args, &now, &mut text)?;
        if text != last {
            out.write_all(&text)?;
            out.flush()?;
            last = text;
        }
    }
    Ok(())
}

fn print_change(args: &LeaderArgs, now: &Leaders, out: &mut dyn Write) -> anyhow::Result<()> {
    let Leaders { leaders, complete } = now;
    let text = match (args.name.is_some(), args.json, leaders.first()) {
        (_, true, None) if !complete => r#""unknown""#.into(),
        (_, false, None) if !complete => "unknown".into(),
        (false, true, _) => serde_json::to_string(leaders)?,
        (false, false, _) => return print_table(leaders, out),
        (true, true, leader) => serde_json::to_string(&leader)?,
        (true, false, leader) => leader.map_or_else(|| "none".into(), line),
    };
    match args.json {
        true => writeln!(out, "{}", escape::json(&text))?,
        false => writeln!(out, "{text}")?,
    }
    Ok(())
}

fn line(leader: &Leader) -> String {
    format!("{} {}", leader.holder, leader.token)
}

fn print_table(leaders: &[Leader], out: &mut dyn Write) -> anyhow::Result<()> {
    let row = |it: &Leader| {
        [
            it.name.to_string(),
            it.holder.to_string(),
            it.token.to_string(),
        ]
    };
    Ok(table::print(
        out,
        ["ELECTION", "HOLDER", "TOKEN"],
        leaders.iter().map(row),
    )?)
}
