//! `convoke secret rotate`: starts a rotation on a node and follows its progress.

use std::io::Write;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};

use super::{Wanted, listing, print_json};
use crate::args::RotateArgs;
use crate::model::credentials::{RotateRequest, Rotation, RotationState};
use crate::text::escape;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Time between two lines about a stage that has not ended.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);
const RESUME: &str = "run `convoke secret rotate` again, on any member";

pub(super) async fn run(
    args: &RotateArgs,
    wanted: &Wanted,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    let client = wanted.client().await?;
    let request = RotateRequest { force: args.force };
    let mut rotation: Rotation = client.post("/v1/secret/rotate", &request).await?;
    let (mut printed, mut reported) = (0, Instant::now());
    loop {
        for (index, stage) in rotation.stages.iter().enumerate().skip(printed) {
            let has_ended =
                index + 1 < rotation.stages.len() || rotation.state == RotationState::Done;
            if !args.json && (has_ended || reported.elapsed() >= REPORT_INTERVAL) {
                let name = escape::line(&stage.stage);
                writeln!(out, "{name:8} {} of {} members", stage.done, stage.members)?;
                reported = Instant::now();
            }
            printed += usize::from(has_ended);
        }
        // A state of a later release reads as `Running`, even if it is final.
        let has_result = rotation.fingerprint.is_some() || rotation.error.is_some();
        if rotation.state != RotationState::Running || has_result {
            return conclude(&rotation, args.json, out);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        let lost = || format!("lost contact during the rotation: to complete it, {RESUME}");
        rotation = client.get("/v1/secret/rotation").await.with_context(lost)?;
        if rotation.state == RotationState::None {
            bail!(
                "{} restarted during the rotation: to complete it, {RESUME}",
                client.name()
            );
        }
    }
}

fn conclude(rotation: &Rotation, json: bool, out: &mut dyn Write) -> anyhow::Result<()> {
    if json {
        print_json(out, rotation)?;
    }
    match &rotation.error {
        Some(error) if rotation.blocked.is_empty() => bail!("{}", escape::line(error)),
        Some(error) => bail!(
            "{}\nFix these members and {RESUME}. --force continues without members that cannot take part, and locks them out. In a fleet whose members keep changing, rotate by editing the files: see \"Rotating the secret\" in the manual.",
            escape::lines(error)
        ),
        None if json => return Ok(()),
        None => {}
    }
    if rotation.resumed {
        writeln!(
            out,
            "The secrets of an interrupted rotation were retired too."
        )?;
    }
    listing::lines(out, &rotation.skipped, |member| {
        // The reason is that of a member that blocks a rotation. One that is locked out would be refused.
        let copy_first = ": copy the new secret file to it, and then start it";
        let reason = member.reason.replacen(": start it", copy_first, 1);
        format!("Locked out: {} {}", member.name, escape::line(&reason))
    })?;
    if !rotation.skipped.is_empty() {
        writeln!(
            out,
            "A member that is locked out can return only with a copy of the new secret file. If it is running, it needs no restart."
        )?;
    }
    for warning in &rotation.warnings {
        writeln!(out, "Warning: {}", escape::line(warning))?;
    }
    let fingerprint = escape::line(rotation.fingerprint.as_deref().unwrap_or_default());
    Ok(writeln!(
        out,
        "Rotated the secret. Its fingerprint is {fingerprint}. Copy a member's secret file to new nodes and to backups."
    )?)
}
