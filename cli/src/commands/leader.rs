//! `convoke leader`: who leads an election, and the operator's controls.

use std::io::Write;
use std::time::Duration;

use anyhow::Context as _;
use convoke::elections::{ElectionName, LEASE_MAX};
use hyper::Method;

use super::monitor::{Events, Interrupt};
use super::{Wanted, print_json, print_result, table};
use crate::args::LeaderArgs;
use crate::client::{Client, Url};
use crate::exit::{Code, Exit, problem};
use crate::host::logging;
use crate::model::elections::{Leader, Leaders, TokenFloor};
use crate::text::escape;

/// The string that `--json` prints if the node cannot tell who leads.
const UNKNOWN: &str = "unknown";
/// A holder can renew for 15 s after it was asked to step down, and may then let its last lease
/// expire instead of resigning.
const STEP_DOWN_TIMEOUT: Duration = LEASE_MAX.saturating_add(Duration::from_secs(30));

pub(super) async fn run(
    args: &LeaderArgs,
    wanted: &Wanted,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    let client = wanted.client().await?;
    if let Some(token) = args.raise_floor {
        return raise_floor(token, args, &client, out).await;
    }
    let shown = match &args.name {
        Some(name) if args.step_down => step_down(name, args.json, &client, out).await,
        _ if args.watch => watch(args, &client, out).await,
        Some(name) => show_one(args, name, &client, out).await,
        None => show_all(args, &client, out).await,
    };
    match shown.as_ref().err().and_then(problem) {
        Some("leader-unknown") if args.json => print_json(out, &UNKNOWN)?,
        Some("no-leader") if args.json => print_json(out, &None::<Leader>)?,
        _ => {}
    }
    shown
}

async fn show_one(
    args: &LeaderArgs,
    name: &ElectionName,
    client: &Client,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    let url = read_url(args, "/v1/elections", &[name.as_str()]);
    let leader: Leader = client.get(url.as_str()).await?;
    match args.json {
        true => print_json(out, &leader),
        false => Ok(writeln!(out, "{}", line(&leader))?),
    }
}

async fn show_all(args: &LeaderArgs, client: &Client, out: &mut dyn Write) -> anyhow::Result<()> {
    let url = read_url(args, "/v1/elections", &[]);
    let leaders: Vec<Leader> = client.get(url.as_str()).await?;
    match args.json {
        true => print_json(out, &leaders),
        false => print_table(&leaders, out),
    }
}

fn read_url(args: &LeaderArgs, route: &str, segments: &[&str]) -> Url {
    Url::new(route, segments).with("stale", args.stale.then_some(true))
}

async fn step_down(
    name: &ElectionName,
    json: bool,
    client: &Client,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    let url = Url::new("/v1/elections", &[name.as_str()]);
    let former: Leader = client.get(url.as_str()).await?;
    let Leader { holder, token, .. } = former.clone();
    let url = Url::new("/v1/elections", &[name.as_str(), "resign"]).with("token", [token]);
    let asked = client.post_bytes(&url, Vec::new(), Duration::ZERO).await;
    asked.with_context(|| format!("cannot ask {holder} to step down"))?;
    let ended = async {
        let url = Url::new("/v1/elections-watch", &[]);
        let mut events = Events::new(client.stream(Method::GET, &url, Vec::new()).await?);
        loop {
            let (now, _) = events.expect_next::<Leaders>(client).await?;
            let leader = now.leaders.iter().find(|leader| leader.name == *name);
            if leader.map_or(now.complete, |leader| leader.token != token) {
                return anyhow::Ok(());
            }
        }
    };
    let timed_out = format!(
        "{} did not see it within {STEP_DOWN_TIMEOUT:?}",
        client.name()
    );
    let ended = tokio::time::timeout(STEP_DOWN_TIMEOUT, ended).await;
    ended
        .unwrap_or_else(|_| Err(Exit::error(Code::Timeout, timed_out)))
        .with_context(|| format!("{holder} was asked to step down, but may not have done so"))?;
    let text = format!("{holder} has stepped down from {name}");
    print_result(out, json, &former, text)
}

async fn raise_floor(
    token: u64,
    args: &LeaderArgs,
    client: &Client,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    let url = Url::new("/v1/elections-floor", &[]).with("token", [token]);
    let raised: TokenFloor = client.json(Method::POST, &url, Vec::new()).await?;
    match args.json {
        true => print_json(out, &raised)?,
        false => writeln!(out, "Later tokens are larger than {}.", raised.floor)?,
    }
    let leaders = client.get::<Vec<Leader>>("/v1/elections").await;
    let leaders =
        leaders.context("the floor was raised, but leaders may still have lower tokens")?;
    for Leader { name, holder, .. } in leaders.iter().filter(|it| it.token <= token) {
        logging::print_error(&format!(
            "convoke: {holder} still leads {name} with an earlier token: if its store rejects that, \
             run `convoke leader {name} --step-down`\n"
        ));
    }
    Ok(())
}

async fn watch(args: &LeaderArgs, client: &Client, out: &mut dyn Write) -> anyhow::Result<()> {
    let mut interrupt = Interrupt::of_printer()?;
    let url = read_url(args, "/v1/elections-watch", &[]);
    let mut events = Events::new(client.stream(Method::GET, &url, Vec::new()).await?);
    let (mut last, mut was_complete) = (Vec::new(), true);
    while let Some(next) = interrupt.or(events.expect_next::<Leaders>(client)).await {
        let (mut now, _) = next?;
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
    let is_known = *complete || args.stale;
    let text = match (args.name.is_some(), args.json, leaders.first()) {
        (_, true, None) if !is_known => serde_json::to_string(UNKNOWN)?,
        (_, false, None) if !is_known => UNKNOWN.into(),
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
