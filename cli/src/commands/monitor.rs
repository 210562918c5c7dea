//! `convoke monitor`: prints events as they occur.

use std::io::{self, Write};
use std::os::fd::AsFd as _;
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail};
use futures_util::future::{OptionFuture, select_all};
use http_body_util::BodyExt;
use hyper::Method;
use hyper::body::Incoming;
use tokio::io::Interest;
use tokio::net::unix::pipe;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::time::timeout;

use super::exec::Exec;
use super::{Wanted, payload, report};
use crate::args::MonitorArgs;
use crate::client::{Client, Url};
use crate::config::show_duration;
use crate::exit::problem;
use crate::host::orphans;
use crate::host::supervision::is_ignored;
use crate::model::services::USER_EVENTS_MISSED;
use crate::model::stream::StreamEvent;
use crate::model::{Detail, EventObject, OPENED, OVERFLOW, STARTED};
use crate::text::escape;

/// Size limit of one line of the event stream.
const LINE_BYTES_MAX: usize = 16 << 20;
/// Three times the interval of a node's keep-alives.
const SILENCE_MAX: Duration = Duration::from_secs(45);

pub(super) async fn run(
    args: &MonitorArgs,
    wanted: &Wanted,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    let client = wanted.client().await?;
    // Handlers keep running even if nobody reads their output.
    let mut interrupt = match args.exec {
        Some(_) => Interrupt::listen()?,
        None => Interrupt::of_printer()?,
    };
    orphans::reap_if_init()?;
    let exec = args
        .exec
        .as_ref()
        .map(|program| Exec::new(&client, program, args));
    let url = Url::new("/v1/events", &[]).with("filter", [&args.filter]);
    let url = url.with("since", args.since.map(show_duration));
    let url = url.with(
        "reply",
        (exec.is_some() && args.filter.has_queries()).then_some(true),
    );
    let mut events = Events::new(client.stream(Method::GET, &url, Vec::new()).await?);
    while let Some((event, json)) = interrupt
        .or(events.expect_next::<EventObject>(&client))
        .await
        .transpose()?
    {
        match &exec {
            _ if event.event == OPENED => report(&beginning(&event.detail)),
            Some(exec) => exec.handle(event),
            None if args.json => writeln!(out, "{}", escape::json(&json))?,
            None => writeln!(out, "{}", escape::line(&human(&event)))?,
        }
        out.flush()?;
    }
    Ok(())
}

/// Says where the events of `--since` begin.
fn beginning(opened: &Detail) -> String {
    let reason = match opened.reason.as_deref() {
        Some(STARTED) => ", when the agent started",
        Some(OVERFLOW) => ", because the agent keeps only the latest",
        _ => "",
    };
    let since = opened.since.as_deref().unwrap_or_default();
    format!("the events begin at {since}{reason}")
}

/// SIGINT and SIGTERM, which end a streaming command cleanly.
pub(super) struct Interrupt {
    signals: Vec<Signal>,
    /// Reports an error once it is a pipe without a reader.
    stdout: Option<pipe::Sender>,
}

impl Interrupt {
    pub(super) fn listen() -> anyhow::Result<Self> {
        Self::of([])
    }

    /// Also SIGHUP and SIGQUIT, unless they are ignored, as under `nohup`. A terminal does not send them to
    /// children in another process group.
    pub(super) fn of_parent() -> anyhow::Result<Self> {
        use rustix::process::Signal;
        let signals = [Signal::HUP, Signal::QUIT].into_iter();
        let fatal = signals.filter(|&signal| !is_ignored(signal));
        Self::of(fatal.map(|signal| SignalKind::from_raw(signal.as_raw())))
    }

    fn of(more: impl IntoIterator<Item = SignalKind>) -> anyhow::Result<Self> {
        let kinds = [SignalKind::interrupt(), SignalKind::terminate()].into_iter();
        let signals: io::Result<_> = kinds.chain(more).map(signal).collect();
        Ok(Self {
            signals: signals.context("cannot install signal handlers")?,
            stdout: None,
        })
    }

    /// Also ends the command when the reader of its output ends, as in `convoke monitor | head -1`.
    pub(super) fn of_printer() -> anyhow::Result<Self> {
        let stdout = io::stdout().as_fd().try_clone_to_owned();
        Ok(Self {
            // It is only polled, so it stays in blocking mode. A file cannot be polled, and has no reader.
            stdout: stdout.and_then(pipe::Sender::from_owned_fd_unchecked).ok(),
            ..Self::listen()?
        })
    }

    /// The result of `work`, or `None` if an interruption comes first.
    pub(super) async fn or<T>(&mut self, work: impl Future<Output = T>) -> Option<T> {
        let received = select_all(self.signals.iter_mut().map(|it| Box::pin(it.recv())));
        let closed = OptionFuture::from(self.stdout.as_ref().map(|it| it.ready(Interest::ERROR)));
        tokio::select! {
            done = work => Some(done),
            _ = received => None,
            Some(_) = closed => None,
        }
    }
}

/// A stream of server-sent events, each with one line of JSON as its data. It skips the events of
/// later releases.
pub(super) struct Events {
    body: Incoming,
    lines: Lines,
    /// Whether the stream ended without its last chunk.
    is_cut: bool,
    silence_max: Duration,
}

impl Events {
    pub(super) fn new(body: Incoming) -> Self {
        Self {
            body,
            lines: Lines::default(),
            is_cut: false,
            silence_max: Duration::MAX,
        }
    }

    /// Fails if the node falls silent, as when its host has lost power.
    pub(super) fn expecting_keep_alives(mut self) -> Self {
        self.silence_max = SILENCE_MAX;
        self
    }

    /// The next event of a stream that ends only when the node stops.
    pub(super) async fn expect_next<T: StreamEvent>(
        &mut self,
        client: &Client,
    ) -> anyhow::Result<(T, String)> {
        if let Some(event) = self.next().await? {
            return Ok(event);
        }
        let name = client.name();
        if self.is_cut {
            match client.channel().text("/v1/node").await {
                Ok(_) => bail!(
                    "{name} closed the stream: it has restarted, or this command did not read for 10 minutes"
                ),
                Err(error) if problem(&error) == Some("wrong-token") => {
                    bail!("{name} closed the stream, because its token was replaced or revoked")
                }
                Err(_) => {}
            }
        }
        bail!("{name} has stopped")
    }

    /// The next event of a stream that announces its own end.
    pub(super) async fn next_parsed<T: StreamEvent>(
        &mut self,
        client: &Client,
    ) -> anyhow::Result<T> {
        let closed = || format!("the connection to {} was closed", client.name());
        let (event, _) = self.next().await?.with_context(closed)?;
        Ok(event)
    }

    /// The next event and its JSON, or `None` once the stream has ended.
    pub(super) async fn next<T: StreamEvent>(&mut self) -> anyhow::Result<Option<(T, String)>> {
        while let Some(json) = self.next_data().await? {
            let event = T::parse(&json)
                .context("cannot parse an event: use the same convoke version as the node")?;
            if let Some(event) = event {
                return Ok(Some((event, json)));
            }
        }
        Ok(None)
    }

    async fn next_data(&mut self) -> anyhow::Result<Option<String>> {
        loop {
            if let Some(line) = self.lines.next() {
                match line.strip_prefix("data:") {
                    Some(json) => return Ok(Some(json.trim_start().to_owned())),
                    None => continue,
                }
            }
            let frame = timeout(self.silence_max, self.body.frame()).await;
            let frame = frame.context("the node has sent no keep-alive")?;
            let Some(Ok(frame)) = frame else {
                self.is_cut = frame.is_some();
                return Ok(None);
            };
            if let Ok(bytes) = frame.into_data() {
                self.lines.push(&bytes)?;
            }
        }
    }
}

/// Splits a byte stream into lines.
#[derive(Default)]
struct Lines {
    pending: Vec<u8>,
    taken: usize,
}

impl Lines {
    fn push(&mut self, bytes: &[u8]) -> anyhow::Result<()> {
        self.pending.drain(..self.taken);
        self.taken = 0;
        if self.pending.len() + bytes.len() > LINE_BYTES_MAX {
            return Err(anyhow!(
                "the node sent an event that exceeds the size limit"
            ));
        }
        self.pending.extend_from_slice(bytes);
        Ok(())
    }

    fn next(&mut self) -> Option<String> {
        let rest = &self.pending[self.taken..];
        let end = rest.iter().position(|byte| *byte == b'\n')?;
        let line = String::from_utf8_lossy(&rest[..end])
            .trim_end_matches('\r')
            .to_owned();
        self.taken += end + 1;
        Some(line)
    }
}

/// Formats an event as one readable line: its time, kind and details.
pub(super) fn human(event: &EventObject) -> String {
    let Detail {
        node,
        incarnation,
        address,
        version,
        refused,
        ..
    } = &event.detail;
    let mut line = format!("{}  {:<18}", event.at, event.event.replace('_', " "));
    if let Some(node) = node {
        line += &format!("  {node}");
    }
    if let Some(address) = address {
        line += &format!("  at {address}");
    }
    if let Some(version) = version {
        line += &format!("  version {version}");
    }
    if let Some(reason) = &event.detail.not_serving {
        line += &format!("  not serving: {reason}");
    }
    line += &of_tag_change(&event.detail);
    if let Some(incarnation) = incarnation {
        line += &format!("  incarnation {incarnation}");
    }
    match refused {
        Some(true) => line += "  port unreachable",
        Some(false) => line += "  no response",
        None => {}
    }
    match &event.detail {
        Detail {
            name: Some(name),
            token: Some(token),
            ..
        } => line += &format!("  {name}  token {token}"),
        Detail {
            name: Some(name),
            payload,
            ..
        } => {
            line += &format!("  {name}  {}", payload::line(&payload.to_vec()));
        }
        Detail {
            count: Some(count),
            sequence: Some(first),
            ..
        } if event.event == USER_EVENTS_MISSED => {
            line += &format!("  {count} from number {first}: past the repair window");
        }
        _ if event.is_reset() => line += "  this node has changed cluster: list the members again",
        detail => line += &of_partition(detail),
    }
    line.trim_end().to_owned()
}

fn of_tag_change(detail: &Detail) -> String {
    let mut text = String::new();
    if let Some(reason) = &detail.reason
        && detail.reason != detail.not_serving
    {
        text += &format!("  {reason}");
    }
    for (label, keys) in [("set", &detail.tags_set), ("removed", &detail.tags_removed)] {
        if !keys.is_empty() {
            text += &format!("  {label}: {}", keys.join(","));
        }
    }
    text
}

fn of_partition(detail: &Detail) -> String {
    let mut text = String::new();
    if let (Some(kind), Some(share)) = (&detail.kind, detail.share) {
        let names: Vec<&str> = detail
            .unreachable
            .iter()
            .flatten()
            .map(convoke_core::NodeName::as_str)
            .collect();
        text += &format!(
            "  {kind}: {:.0} % unreachable: [{}]",
            share * 100.0,
            names.join(", ")
        );
    }
    if let Some(lasted) = detail.lasted_ms {
        text += &format!("  after {:.1} s", lasted as f64 / 1000.0);
    }
    if let Some(sides) = detail.sides {
        text += &format!("  {sides} side{}", if sides == 1 { "" } else { "s" });
    }
    if let (Some(policy), Some(present), Some(all)) = (&detail.policy, detail.present, detail.all) {
        text += &format!("  {policy}: {present} of {all} members on this side");
    }
    if let Some(count) = detail.count {
        text += &format!("  {count} events dropped because the monitor fell behind");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_whole_however_the_bytes_arrive() {
        let text = b"id: 1\r\ndata: {\"a\":1}\n\ndata: x\n";
        for size in 1..text.len() {
            let mut lines = Lines::default();
            let mut found = Vec::new();
            for piece in text.chunks(size) {
                lines.push(piece).unwrap();
                while let Some(line) = lines.next() {
                    found.push(line);
                }
            }
            assert_eq!(
                found,
                ["id: 1", "data: {\"a\":1}", "", "data: x"],
                "pieces of {size}"
            );
        }
    }

    #[test]
    fn an_oversized_line_is_refused() {
        let mut lines = Lines::default();
        lines.push(&vec![b'x'; LINE_BYTES_MAX]).unwrap();
        assert!(lines.push(b"x").is_err());
    }

    #[test]
    fn an_event_line_has_its_time_kind_and_node() {
        let detail = Detail {
            node: Some("a@10.0.0.1".parse().unwrap()),
            incarnation: Some(7),
            refused: Some(true),
            ..Detail::default()
        };
        let event = EventObject {
            at: "2026-11-22T17:02:11.120Z".into(),
            seq: 3,
            event: "member_failed".into(),
            detail,
        };
        assert_eq!(
            human(&event),
            "2026-11-22T17:02:11.120Z  member failed       a@10.0.0.1  incarnation 7  port unreachable"
        );
    }

    #[test]
    fn a_change_of_tags_has_its_reason_once_and_its_keys() {
        for (reason, not_serving, expected) in [
            ("check-failing", None, "check-failing"),
            (
                "maintenance",
                Some("maintenance"),
                "not serving: maintenance",
            ),
        ] {
            let detail = Detail {
                reason: Some(reason.into()),
                not_serving: not_serving.map(Into::into),
                tags_removed: vec!["api_port".into(), "web_port".into()],
                ..Detail::default()
            };
            let line = human(&EventObject::unnumbered("tags_changed", detail));
            let end = format!("tags changed        {expected}  removed: api_port,web_port");
            assert!(line.ends_with(&end), "{line}");
        }
    }
}
