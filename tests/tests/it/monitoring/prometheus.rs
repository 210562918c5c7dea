//! A Prometheus server with the supplied configuration and rules, on a host of a test network.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

use convoke_tests::{Host, Network, curl, eventually};
use serde_json::Value;

use super::supplied;

const ADDRESS: &str = "127.0.0.1:9090";

pub(crate) struct Prometheus {
    host: Host,
    child: Child,
    log: PathBuf,
}

impl Prometheus {
    /// Starts Prometheus in `directory`, which must hold the token file. Only the addresses and
    /// intervals of `config` are changed.
    pub(crate) fn start(host: &Host, directory: &Path, config: &str) -> Self {
        let config = config
            .replace("10.0.0.1", &Network::address(1).to_string())
            .replace("10.0.0.2", &Network::address(2).to_string())
            .replace("15s", "2s");
        for (name, text) in [
            ("prometheus.yml", config),
            ("alerts.yml", supplied("alerts.yml")),
        ] {
            fs::write(directory.join(name), text).expect("a writable directory");
        }
        convoke_tests::require("prometheus");
        let mut command = Command::new("prometheus");
        command
            .args(["--config.file=prometheus.yml", "--storage.tsdb.path=data"])
            .args(["--web.listen-address", ADDRESS])
            .env("PATH", std::env::var_os("PATH").unwrap_or_default())
            .current_dir(directory);
        let log = directory.join("prometheus.log");
        let output = File::create(&log).expect("a writable directory");
        let child = host
            .wrap(&command)
            .stderr(output)
            .spawn()
            .expect("iproute2 is installed");
        Self {
            host: host.clone(),
            child,
            log,
        }
    }

    /// The series that a query returns now.
    pub(crate) fn query(&self, query: &str) -> Result<Vec<Value>, String> {
        let url = format!("http://{ADDRESS}/api/v1/query");
        let form = format!("query={query}");
        let body = curl(&self.host, &[&url, "--data-urlencode", &form])?;
        let answer: Value = serde_json::from_str(&body).expect("Prometheus answers in JSON");
        answer["data"]["result"].as_array().cloned().ok_or(body)
    }

    /// Waits until the query returns at least one series.
    pub(crate) fn wait_for(&self, query: &str) {
        eventually(query, || {
            let series = self.query(query)?;
            let has_value = series.first().is_some_and(|it| it["value"][1] != "NaN");
            has_value.ok_or(format!("{series:?}"))
        });
    }
}

impl Drop for Prometheus {
    #[expect(clippy::print_stderr, reason = "explains a failed test")]
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            eprintln!("{}", fs::read_to_string(&self.log).unwrap_or_default());
        }
    }
}
