//! Plays a history in a process of its own, under `tests/replay`.
//!
//! The nodes' randomness and Tokio's belong to the process. So only a fresh one makes a history a function of its
//! data, whether it was drawn, shortened or pasted.

use std::collections::BTreeMap;
use std::env;
use std::process::Command;

use tokio::time::Instant;
use tracing_subscriber::fmt::format::Writer;

use super::findings::{Finding, Promise};
use super::fleet::Fleet;
use super::history::{History, Step};
use super::monitor;

/// The test that plays the history in [`HISTORY`] instead of its own.
const PLAYER: &str = "campaign::one_history_keeps_every_promise";
const HISTORY: &str = "CAMPAIGN_HISTORY";
const FINDINGS: &str = "findings ";
/// In real time. A history takes a few seconds of CPU time, but may run at idle priority.
const DEADLINE: &str = "3000s";

pub(super) struct Report {
    pub(super) findings: BTreeMap<Finding, String>,
    /// The course of the history.
    pub(super) output: String,
}

pub(super) fn play(history: &History) -> Report {
    let output = Command::new("timeout")
        .args([
            DEADLINE,
            concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/replay"),
        ])
        .arg(env::current_exe().unwrap())
        .args(["--exact", PLAYER, "--nocapture"])
        .env(HISTORY, serde_json::to_string(history).unwrap())
        .env("TESTS_SEED", history.seed.to_string())
        .env_remove("TESTS_SEEDS")
        .env_remove("TESTS_LONG")
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let errors = String::from_utf8_lossy(&output.stderr);
    let line = text.lines().find_map(|it| it.strip_prefix(FINDINGS));
    let findings = match line.filter(|_| output.status.success() && !errors.contains("panicked")) {
        Some(json) => serde_json::from_str(json).unwrap(),
        None => vec![(Promise::Runs.into(), format!("{}: {errors}", output.status))],
    };
    let is_course = |line: &&str| {
        ["trace ", "log ", " "]
            .iter()
            .any(|it| line.starts_with(it))
    };
    Report {
        findings: findings.into_iter().collect(),
        output: text
            .lines()
            .filter(is_course)
            .map(|it| format!("{it}\n"))
            .collect(),
    }
}

/// Plays the history that [`play`] has passed to this process. Returns `false` if there is none.
#[expect(clippy::print_stdout, reason = "the parent reads the output")]
pub(super) fn play_as_child() -> bool {
    let Ok(json) = env::var(HISTORY) else {
        return false;
    };
    // The test harness has left a line open.
    println!();
    let history: History = serde_json::from_str(&json).unwrap();
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().start_paused(true).build().unwrap();
    let findings = runtime.block_on(run(&history));
    println!("{FINDINGS}{}", serde_json::to_string(&findings).unwrap());
    true
}

async fn run(history: &History) -> Vec<(Finding, String)> {
    log_in_virtual_time();
    let mut fleet = Fleet::new(history);
    let facts = fleet.facts.clone();
    let steps = async {
        for &step in history.steps.iter().chain([&Step::Repair]) {
            if step != Step::Repair {
                fleet.apply(step).await;
            } else if fleet.repair().await.is_err() {
                break;
            }
        }
    };
    tokio::select! {
        () = steps => {}
        () = monitor::run(facts.clone()) => {}
    }
    std::mem::take(&mut facts.lock().findings)
        .into_iter()
        .collect()
}

/// Adds the nodes' logs to the output, if `CAMPAIGN_LOG` names a level.
fn log_in_virtual_time() {
    static BEGAN: std::sync::OnceLock<Instant> = std::sync::OnceLock::new();
    BEGAN.get_or_init(Instant::now);
    let timer: fn(&mut Writer<'_>) -> std::fmt::Result =
        |line| write!(line, "log   {:8.3}", BEGAN.wait().elapsed().as_secs_f64());
    let level = env::var("CAMPAIGN_LOG").unwrap_or("off".into());
    let level: tracing::level_filters::LevelFilter =
        level.parse().expect("CAMPAIGN_LOG is a level such as info");
    tracing_subscriber::fmt()
        .with_ansi(false)
        .with_target(false)
        .with_timer(timer)
        .with_max_level(level)
        .init();
}
