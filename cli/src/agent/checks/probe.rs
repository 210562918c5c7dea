//! One round of a check: an HTTP request, a TCP connection or a command.

use std::panic::AssertUnwindSafe;
use std::time::Duration;

use anyhow::{Context as _, anyhow, ensure};
use futures_util::FutureExt as _;
use hyper::Uri;
use tokio::net::TcpStream;
use tokio::time::error::Elapsed;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_rustls::client::TlsStream;
use tokio_util::either::Either;

use super::dialer::Dialer;
use super::http::{self, Response};
use super::trust::Trust;
use crate::config::checks::{Check, Probe};
use crate::config::show_duration;
use crate::host::supervision::{Input, Program};
use crate::host::tls::{CaFile, Connector};
use crate::text::escape;

/// Time for a command's supervisor to start and to report. The supervisor enforces the check's
/// timeout itself.
const SUPERVISOR_MARGIN: Duration = Duration::from_secs(2);
/// How much of a command's output is read. A check's report keeps only the first
/// [`OUTPUT_BYTES_MAX`](crate::model::holds::OUTPUT_BYTES_MAX) bytes.
const COMMAND_OUTPUT_BYTES_MAX: usize = 64 << 10;

/// Loads the CA files that `checks` name, so that a `convoke` subcommand can reject an unusable
/// file before it starts anything. Blocks.
pub(crate) fn verify_ca_files(checks: &[Check]) -> anyhow::Result<()> {
    for check in checks {
        if let (Probe::Http(url), Some(ca_file)) = (&check.probe, &check.request.ca_file) {
            Connector::for_check(&tls_name(url, check), Some(&CaFile::read(ca_file)?))?;
        }
    }
    Ok(())
}

type Stream = Either<TlsStream<TcpStream>, TcpStream>;

/// Runs the probes of one check.
pub(super) struct Prober {
    node: Option<String>,
    dialer: Dialer,
    trust: Trust,
}

impl Prober {
    pub(super) fn new(node: Option<String>) -> Self {
        Self {
            node,
            dialer: Dialer::default(),
            trust: Trust::default(),
        }
    }

    /// Returns the output of a success or of a failure. A probe that panics has failed. Cancel safe.
    pub(super) async fn probe(&mut self, check: &Check) -> Result<String, String> {
        let outcome = AssertUnwindSafe(self.attempt(check)).catch_unwind().await;
        outcome.unwrap_or_else(|_| {
            *self = Self::new(self.node.take());
            Err("the probe panicked: report the panic message in the log".into())
        })
    }

    async fn attempt(&mut self, check: &Check) -> Result<String, String> {
        let limit = check.timing.timeout;
        let result = match &check.probe {
            Probe::Http(url) => self.get(url, check).await.map(|result| {
                let hide = |output: String| escape::hide(&output, credentials(url, check));
                (result.map(hide)).map_err(|error| anyhow!(hide(format!("{error:#}"))))
            }),
            Probe::Tcp(address) => {
                let connected = timeout(limit, self.dialer.connect(address, 0)).await;
                connected.map(|result| result.map(|_| "connected".into()))
            }
            Probe::Command(it) => timeout(limit + SUPERVISOR_MARGIN, self.run(it, limit)).await,
        };
        let result = result.map_err(|_| format!("timed out after {}", show_duration(limit)))?;
        result.map_err(|error| format!("{error:#}"))
    }

    async fn run(&self, program: &Program, timeout: Duration) -> anyhow::Result<String> {
        let node = self.node.clone();
        let input = Input {
            environment: Vec::from_iter(node.map(|node| ("CONVOKE_NODE_NAME".into(), node))),
            stdin: Vec::new(),
            output_bytes_max: COMMAND_OUTPUT_BYTES_MAX,
            ends_at_output_limit: false,
            quotes_stdout: true,
            timeout,
            is_detached: false,
        };
        let output = program.run(input, || ()).await.map_err(|it| anyhow!(it))?;
        Ok(String::from_utf8_lossy(&output).into_owned())
    }

    /// Succeeds on a status from 200 to 299. The outer error means that none arrived in time.
    async fn get(&mut self, url: &Uri, check: &Check) -> Result<anyhow::Result<String>, Elapsed> {
        let (limit, began) = (check.timing.timeout, Instant::now());
        let response = timeout(limit, self.request(url, check)).await?;
        let describe = async {
            let (mut response, mut start) = (response?, Vec::new());
            // The body is only quoted in the output, so a stalled or truncated body does not fail
            // the check.
            let deadline = (began + limit).min(Instant::now() + limit / 4);
            let _ = timeout_at(deadline, response.read_start(&mut start)).await;
            let output = match String::from_utf8_lossy(&start).trim() {
                "" => format!("HTTP {}", response.status),
                text => format!("HTTP {}: {text}", response.status),
            };
            ensure!(response.status.is_success(), output);
            Ok(output)
        };
        Ok(describe.await)
    }

    async fn request(&mut self, url: &Uri, check: &Check) -> anyhow::Result<Response<Stream>> {
        let address = url.authority().expect("the URL of a check has a host");
        let stream = if check.probe.is_https() {
            let ca_file = check.request.ca_file.as_deref();
            let tls = self.trust.connector(tls_name(url, check), ca_file).await?;
            let stream = tls.probe(self.dialer.connect(address, 443).await?).await;
            let stream = stream.inspect_err(|_| self.trust.on_failed_handshake());
            Either::Left(stream.context("the TLS handshake failed")?)
        } else {
            Either::Right(self.dialer.connect(address, 80).await?)
        };
        http::get(stream, url, &check.request).await
    }
}

/// The parts of a request that may be credentials, and that a server may repeat: each value of the
/// query, and the last word of each header.
fn credentials<'a>(url: &'a Uri, check: &'a Check) -> impl Iterator<Item = &'a str> {
    let query = url.query().unwrap_or_default().split('&');
    let values = query.map(|pair| pair.split_once('=').map_or(pair, |(_, value)| value));
    let headers = check.request.headers.iter();
    values.chain(headers.filter_map(|it| it.value.to_str().ok()?.rsplit(' ').next()))
}

/// The name that the server's certificate must have.
fn tls_name(url: &Uri, check: &Check) -> String {
    let name = check.request.server_name.as_deref().or(url.host());
    name.unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn credentials_that_a_server_repeats_are_hidden() {
        use tokio::io::AsyncWriteExt as _;

        let server = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/?a=1&key=hunter2", server.local_addr().unwrap());
        let mut check = Check {
            name: "web".into(),
            probe: Probe::http(&url).unwrap(),
            request: Default::default(),
            timing: Default::default(),
            tags: Default::default(),
        };
        let header =
            crate::config::check_request::Header::parse("Authorization: Bearer opensesame");
        check.request.headers.push(header.unwrap());
        let answer = async {
            let (mut stream, _) = server.accept().await.unwrap();
            let response = b"HTTP/1.1 403 No\nContent-Length: 22\n\nhunter2 and opensesame";
            stream.write_all(response).await.unwrap();
            stream
        };
        let mut prober = Prober::new(None);
        let (outcome, _stream) = tokio::join!(prober.probe(&check), answer);
        assert_eq!(
            outcome.unwrap_err(),
            "HTTP 403 Forbidden: (hidden) and (hidden)"
        );
    }

    #[test]
    fn a_probe_that_panics_has_failed() {
        let server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let check = Check {
            name: "web".into(),
            probe: Probe::tcp(&server.local_addr().unwrap().to_string()).unwrap(),
            request: Default::default(),
            timing: Default::default(),
            tags: Default::default(),
        };
        let mut prober = Prober::new(None);
        let mut builder = tokio::runtime::Builder::new_current_thread();
        // A socket panics on a runtime without I/O.
        let broken = builder.enable_time().build().unwrap();
        let failure = broken.block_on(prober.probe(&check)).unwrap_err();
        assert!(failure.contains("panicked"), "{failure}");
        let working = builder.enable_io().build().unwrap();
        working.block_on(prober.probe(&check)).unwrap();
    }
}
