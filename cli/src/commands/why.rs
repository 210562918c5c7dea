//! `convoke why`: a member's own conditions, and a readable account of the failure detector's
//! decisions about it.

use std::io::{self, Write};

use convoke::MemberState;
use convoke_core::NodeName;

use super::short_names::Names;
use super::{Wanted, print_json, status};
use crate::args::{MemberArg, WhyArgs};
use crate::client::{Client, Url};
use crate::exit::problem;
use crate::model::Member;
use crate::model::why::describe::{describe, list};
use crate::model::why::{Account, Asked, Found};
use crate::text::escape;

pub(super) async fn run(
    args: &WhyArgs,
    wanted: &Wanted,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    let client = wanted.client().await?;
    let account = ask(&client, &args.target).await?;
    if args.json {
        print_json(out, &account)
    } else {
        print(out, &account)
    }
}

/// Asks about the name that `target` stands for, or else about the only member that it is short for.
async fn ask(client: &Client, target: &MemberArg) -> anyhow::Result<Account> {
    let about = async |name: &NodeName| {
        let path = format!("/v1/members/{name}/why");
        client.get::<Account>(&path).await
    };
    let unknown = match target.name() {
        Ok(name) => match about(&name).await {
            Err(error) if problem(&error) == Some("not-in-the-cluster") => error,
            answer => return answer,
        },
        Err(usage) => usage.into(),
    };
    let Some(word) = target.short() else {
        return Err(unknown);
    };
    let names = Names::of_members(client.channel()).await?;
    match names.matching(word).as_slice() {
        [name] => about(name).await,
        // No list has the removed members, so the node looks for the word itself.
        [] => match client
            .get(Url::new("/v1/members", &[word, "why"]).as_str())
            .await
        {
            Err(error) if problem(&error) == Some("malformed") => Err(unknown),
            answer => answer,
        },
        _ => Err(unknown),
    }
}

pub(super) fn print(out: &mut dyn Write, account: &Account) -> anyhow::Result<()> {
    let name = &account.node;
    match &account.member {
        Some(member) => print_member(out, member)?,
        None => writeln!(out, "{name} is not in the cluster.")?,
    }
    let is_running = |it: &Member| it.state.known().is_some_and(MemberState::is_running);
    match (&account.report, &account.report_error) {
        (Some(report), _) => {
            writeln!(
                out,
                "\nIt reports the following. Its remedies are for its own host."
            )?;
            status::write_state(&report.checks, &report.conditions, out)?;
            writeln!(out)?;
        }
        (None, Some(error)) if account.member.as_ref().is_some_and(is_running) => {
            writeln!(
                out,
                "Its own conditions are unknown: {}.",
                escape::line(error)
            )?;
        }
        _ => {}
    }
    let (silent, heard): (Vec<&Asked>, Vec<_>) = account
        .asked
        .iter()
        .partition(|asked| asked.error.is_some());
    let heard: Vec<&NodeName> = heard.into_iter().map(|asked| &asked.name).collect();
    writeln!(out, "Queried: {}.", list(&heard))?;
    for asked in silent {
        let error = escape::line(asked.error.as_deref().unwrap_or_default());
        writeln!(out, "No response from {}: {error}.", asked.name)?;
    }
    writeln!(out)?;
    if account.findings.is_empty() {
        return Ok(writeln!(
            out,
            "No recent failure detector decisions about this node."
        )?);
    }
    let (duplicates, told): (Vec<&Found>, Vec<&Found>) = account
        .findings
        .iter()
        .partition(|found| is_duplicate(found, &account.findings));
    let widest = told.iter().map(|found| found.node.len()).max();
    let width = widest.unwrap_or_default();
    for found in told {
        let (at, node) = (&found.at, &found.node);
        writeln!(
            out,
            "{at}  {node:width$}  {}",
            escape::line(&describe(found))
        )?;
    }
    match duplicates.len() {
        0 => Ok(()),
        count => Ok(writeln!(
            out,
            "\nDuplicate suspicion reports omitted: {count}. Use --json to see all entries."
        )?),
    }
}

fn print_member(out: &mut dyn Write, member: &Member) -> io::Result<()> {
    let (name, since, incarnation) = (&member.name, &member.since, member.incarnation);
    let state = &member.state;
    if *state == MemberState::Left {
        writeln!(out, "{name} left at {since} (incarnation {incarnation}).")?;
    } else {
        writeln!(
            out,
            "{name} has been {state} since {since} (incarnation {incarnation})."
        )?;
    }
    match &member.not_serving {
        Some(word) => writeln!(out, "It is not serving: {}.", escape::line(word)),
        None => Ok(()),
    }
}

/// Whether a finding is a second-hand report of a suspicion, and `all` also has the suspecting
/// node's own report of it.
fn is_duplicate(found: &Found, all: &[Found]) -> bool {
    let accuser = found.by.as_ref().filter(|_| found.finding == "accused");
    let told = |accuser: &NodeName| {
        let same =
            |other: &&Found| other.finding == "silent" && other.incarnation == found.incarnation;
        all.iter()
            .filter(same)
            .any(|other| other.node == accuser.as_str())
    };
    accuser.is_some_and(told)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(json: &str) -> Found {
        let json = format!(r#"{{"at":"T","node":"a@h","incarnation":7,{json}}}"#);
        serde_json::from_str(&json).unwrap()
    }

    #[test]
    fn duplicate_suspicion_reports_are_omitted() {
        let of = |node: &str, rest: &str| {
            let mut found = found(rest);
            found.node = node.into();
            found
        };
        let silent = r#""finding":"silent","way":"trial","refused":false"#;
        let heard = |by: &str| format!(r#""finding":"accused","by":"{by}","refused":false"#);
        let findings = vec![
            of("a@h", silent),
            of("b@h", &heard("a@h")),
            of("c@h", &heard("a@h")),
            of("c@h", &heard("d@h")),
        ];
        let account = Account {
            node: "x@h".parse().unwrap(),
            member: None,
            asked: Vec::new(),
            findings,
            report: None,
            report_error: None,
        };
        let mut text = Vec::new();
        print(&mut text, &account).unwrap();
        let text = String::from_utf8(text).unwrap();
        assert!(text.contains("c@h  learned that d@h suspects it"), "{text}");
        assert!(!text.contains("learned that a@h"), "{text}");
        assert!(
            text.ends_with("omitted: 2. Use --json to see all entries.\n"),
            "{text}"
        );
    }

    #[test]
    fn the_account_shows_the_state_and_the_queried_nodes() {
        let asked = |name: &str, error: Option<&str>| Asked {
            name: name.parse().unwrap(),
            error: error.map(str::to_owned),
        };
        let member = Member {
            name: "x@h".parse().unwrap(),
            address: "10.0.0.1:4370".parse().unwrap(),
            state: MemberState::Failed.into(),
            incarnation: 7,
            since: "T0".into(),
            rtt_ms: None,
            version: "0.2.0".into(),
            tags: Default::default(),
            not_serving: None,
            role: None,
        };
        let mut account = Account {
            node: "x@h".parse().unwrap(),
            member: Some(member),
            asked: vec![asked("a@h", None), asked("b@h", Some("no answer"))],
            findings: vec![found(r#""finding":"refuted""#)],
            report: None,
            report_error: Some("it cannot be reached".into()),
        };
        let text = |account: &Account| {
            let mut text = Vec::new();
            print(&mut text, account).unwrap();
            String::from_utf8(text).unwrap()
        };
        assert_eq!(
            text(&account),
            "x@h has been failed since T0 (incarnation 7).\n\
             Queried: a@h.\n\
             No response from b@h: no answer.\n\
             \n\
             T  a@h  received its refutation (incarnation 7)\n"
        );
        (account.member, account.findings) = (None, Vec::new());
        let text = text(&account);
        assert!(text.starts_with("x@h is not in the cluster.\n"), "{text}");
        assert!(
            text.ends_with("No recent failure detector decisions about this node.\n"),
            "{text}"
        );
    }
}
