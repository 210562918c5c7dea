//! One round of a check: an HTTP request, a TCP connection or a command.

use std::time::Duration;

use anyhow::{Context as _, anyhow, ensure};
use http_body_util::{BodyExt as _, Empty};
use hyper::body::Bytes;
use hyper::client::conn::http1;
use hyper::http::uri::Authority;
use hyper::{Request, Uri, header};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_util::either::Either;
use tokio_util::task::AbortOnDropHandle;

use crate::client::Connector;
use crate::config::checks::{Check, Probe};
use crate::config::show_duration;
use crate::model::holds::OUTPUT_BYTES_MAX;
use crate::supervision::{Input, Program};

/// Time for a command's supervisor to start and to report. The supervisor enforces the check's
/// timeout itself.
const SUPERVISOR_MARGIN: Duration = Duration::from_secs(2);
/// How much of a command's output is read. A check's report keeps only the first
/// [`OUTPUT_BYTES_MAX`] bytes.
const COMMAND_OUTPUT_BYTES_MAX: usize = 64 << 10;

/// Loads the CA files that `checks` name, so that a `convoke` subcommand can reject an unusable
/// file before it starts anything. Blocks.
pub(crate) fn verify_ca_files(checks: &[Check]) -> anyhow::Result<()> {
    for check in checks {
        if let (Probe::Http(url), Some(ca_file)) = (&check.probe, &check.ca_file) {
            Connector::new(url.host().unwrap_or_default(), Some(ca_file))?;
        }
    }
    Ok(())
}

pub(super) struct Prober {
    node: Option<String>,
    /// Dropped after a failed probe, so that the next probe picks up a corrected CA file.
    tls: Option<Connector>,
}

impl Prober {
    pub(super) fn new(node: Option<String>) -> Self {
        Self { node, tls: None }
    }

    /// Returns the output of a success or of a failure. Cancel safe.
    pub(super) async fn probe(&mut self, check: &Check) -> Result<String, String> {
        let limit = check.timing.timeout;
        let result = match &check.probe {
            Probe::Http(url) => timeout(limit, self.get(url, check)).await,
            Probe::Tcp(address) => {
                let connected = async { connect(address, 0).await.map(|_| "connected".into()) };
                timeout(limit, connected).await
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

    /// Succeeds on a status from 200 to 299.
    async fn get(&mut self, url: &Uri, check: &Check) -> anyhow::Result<String> {
        let address = url.authority().expect("the URL of a check has a host");
        let tls = match self.tls.take() {
            None if check.probe.is_https() => {
                let (host, ca_file) = (address.host().to_owned(), check.ca_file.clone());
                let load = move || Connector::new(&host, ca_file.as_deref());
                Some(tokio::task::spawn_blocking(load).await??)
            }
            kept => kept,
        };
        let stream = match &tls {
            Some(tls) => {
                let handshake = tls.handshake(connect(address, 443).await?).await;
                Either::Left(handshake.context("the TLS handshake failed")?)
            }
            None => Either::Right(connect(address, 80).await?),
        };
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
        let _connection = AbortOnDropHandle::new(tokio::spawn(connection));
        let query = url.query().map(|it| format!("?{it}")).unwrap_or_default();
        let request = Request::get(format!("{}{query}", url.path()))
            .header(header::HOST, address.as_str())
            .header(header::USER_AGENT, "convoke-check")
            .header(header::CONNECTION, "close")
            .body(Empty::<Bytes>::new())?;
        let (head, mut body) = sender.send_request(request).await?.into_parts();
        let mut start = Vec::new();
        let read = async {
            while start.len() < OUTPUT_BYTES_MAX
                && let Some(Ok(frame)) = body.frame().await
            {
                start.extend(frame.into_data().unwrap_or_default());
            }
        };
        // The body is only quoted in the output, so a stalled or truncated body does not fail the
        // check.
        let _ = timeout(check.timing.timeout / 4, read).await;
        let output = match String::from_utf8_lossy(&start).trim() {
            "" => format!("HTTP {}", head.status),
            text => format!("HTTP {}: {text}", head.status),
        };
        ensure!(head.status.is_success(), output);
        self.tls = tls;
        Ok(output)
    }
}

async fn connect(address: &Authority, default_port: u16) -> anyhow::Result<TcpStream> {
    let host = address.host().trim_matches(['[', ']']);
    let connected = TcpStream::connect((host, address.port_u16().unwrap_or(default_port))).await;
    connected.with_context(|| format!("cannot connect to {address}"))
}
