//! Kubernetes discovery. `clusters` and `strategy` each start one real API server.

mod clusters;
mod faults;
mod strategy;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use convoke_discovery::k8s::{K8s, K8sOptions};
use convoke_discovery::{Seed, Watch, WatchOptions, watch};
use convoke_tests::{Node, eventually};

const TIMEOUT: Duration = Duration::from_secs(120);
/// A polling interval so long that only a watch can deliver changes.
const NEVER: Duration = Duration::from_secs(3600);
const OFTEN: Duration = Duration::from_millis(200);

fn options(kubeconfig: PathBuf, service: &str) -> K8sOptions {
    K8sOptions {
        service_name: service.into(),
        app_name: "app".into(),
        kubeconfig: Some(kubeconfig),
        ..K8sOptions::default()
    }
}

/// Runs the strategy in the watch loop. Nothing is dialed.
fn discover(options: K8sOptions, interval: Duration) -> Watch {
    let schedule = WatchOptions {
        interval,
        timeout: TIMEOUT,
        ..WatchOptions::default()
    };
    watch(
        Arc::new(K8s::new(options)),
        schedule,
        |_| Box::pin(async {}),
    )
}

fn expect_seeds(watch: &Watch, expected: &[&str]) {
    let mut expected: Vec<Seed> = expected
        .iter()
        .map(|seed| seed.parse().expect(seed))
        .collect();
    expected.sort();
    eventually(&format!("{expected:?}"), || {
        match watch.status().last.map(|pass| pass.outcome) {
            Some(Ok(found)) if found.seeds == expected => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
}

fn expect_error(watch: &Watch, words: &[&str]) {
    expect_text(words, || {
        let error = watch.status().last.and_then(|pass| pass.outcome.err());
        error.map(|error| error.to_string()).unwrap_or_default()
    });
}

fn expect_status(node: &Node, words: &[&str]) {
    expect_text(words, || node.convoke(&["cluster", "status"]).stdout);
}

fn expect_text(words: &[&str], text: impl Fn() -> String) {
    eventually(&format!("{words:?}"), || {
        let text = text();
        words.iter().all(|word| text.contains(word)).ok_or(text)
    });
}
