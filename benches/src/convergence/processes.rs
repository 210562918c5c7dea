//! Convoke's nodes as its users run them: a `convoke` process each, with a data directory. They are told
//! what to do, and tell what they know, over the HTTP API of their control sockets.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use http_body_util::{BodyExt as _, Full};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use serde::Deserialize;
use tokio::net::UnixStream;
use tokio::time::{sleep, timeout};

use super::ground::Ground;
use super::meter::Whose;
use super::process::Process;
use super::subject::Subject;
use super::views::{Sight, Watcher};

/// How long a process may take until it answers.
const ANSWER_MAX: Duration = Duration::from_secs(30);
/// The kinds of problems that a node has which is in, and goes on learning who else is.
const JOINED: [&str; 2] = [
    "urn:convoke:problem:already-in-the-cluster",
    "urn:convoke:problem:incomplete",
];
/// How often it is looked whether it does.
const LOOK_INTERVAL: Duration = Duration::from_millis(20);

/// The program, and where its nodes keep what they know.
#[derive(Debug)]
pub(super) struct Processes {
    program: PathBuf,
    folder: PathBuf,
}

/// A process, which ends with the last handle to it.
#[derive(Clone, Debug)]
pub(super) struct Node {
    name: String,
    socket: PathBuf,
    process: Process,
}

/// What a node says, as far as it matters here.
#[derive(Deserialize)]
struct Event {
    event: String,
    node: Option<String>,
}

/// Why a node does not obey, as far as it matters here.
#[derive(Debug, Default, Deserialize)]
struct Problem {
    #[serde(rename = "type")]
    kind: String,
    detail: String,
}

impl Processes {
    /// Nodes of this program. They write to the folder for temporary files, which is the round's own.
    pub(super) fn new(program: PathBuf) -> Self {
        let folder = std::env::temp_dir();
        Self { program, folder }
    }
}

impl Subject for Processes {
    type Node = Node;

    const WHOSE: Whose = Whose::Others;

    async fn start(&self, watcher: Watcher) -> Result<Node, String> {
        let number = watcher.observer();
        let name = format!("n{number}@{}", Ground::address(number));
        let data = self.folder.join(format!("n{number}"));
        let complaints = self.folder.join(format!("n{number}.log"));
        let log = File::create(&complaints).map_err(|error| error.to_string())?;
        let mut command = Command::new(&self.program);
        // With folders of its own in place of the user's.
        command
            .env_clear()
            .env("HOME", &self.folder)
            .env("XDG_RUNTIME_DIR", &self.folder)
            .args(["start", "--node-name", &name, "--data-dir"])
            .arg(&data)
            .stderr(log);
        let (process, _) = Process::start(&mut command).map_err(|error| error.to_string())?;
        let node = Node {
            name,
            socket: data.join("control.sock"),
            process,
        };
        let events = timeout(ANSWER_MAX, node.events()).await;
        let Ok(Some(events)) = events else {
            let words = fs::read_to_string(complaints).unwrap_or_default();
            return Err(match words.trim() {
                "" => format!(
                    "it does not get ready, and says nothing: is {} the program convoke?",
                    self.program.display()
                ),
                words => format!("it does not get ready: {words}"),
            });
        };
        tokio::spawn(hear(events, watcher));
        Ok(node)
    }

    async fn join(node: Node, seed: Node) -> Result<(), String> {
        let order = serde_json::json!({ "node": seed.name });
        match node.order("join", order.to_string()).await {
            Err(problem) if JOINED.contains(&problem.kind.as_str()) => Ok(()),
            done => done.map_err(|problem| problem.detail),
        }
    }

    async fn leave(node: Node) -> Result<(), String> {
        let left = node.order("leave", String::new()).await;
        left.map_err(|problem| problem.detail)
    }

    fn abort(node: &Node) {
        node.process.kill();
    }
}

impl Node {
    /// What it says from now on, as soon as it runs; `None` where it ends before.
    async fn events(&self) -> Option<Incoming> {
        while !self.process.has_ended() {
            let request = Request::get("/v1/events").body(Full::default());
            match self.ask(request.expect("a request by its form")).await {
                Ok(response) if response.status().is_success() => {
                    return Some(response.into_body());
                }
                _ => sleep(LOOK_INTERVAL).await,
            }
        }
        None
    }

    /// Has it obey.
    async fn order(&self, order: &str, body: String) -> Result<(), Problem> {
        let request = Request::post(format!("/v1/cluster/{order}"))
            .header("content-type", "application/json")
            .body(Full::from(body))
            .expect("a request by its form");
        let because = |detail: String| Problem {
            detail,
            ..Problem::default()
        };
        let answer = timeout(ANSWER_MAX, self.ask(request)).await;
        let answer = answer.map_err(|_| because("no answer".to_owned()))?;
        let answer = answer.map_err(|error| because(error.to_string()))?;
        if answer.status().is_success() {
            return Ok(());
        }
        let body = answer.into_body().collect().await;
        let body = body.map(|body| body.to_bytes()).unwrap_or_default();
        Err(serde_json::from_slice(&body).unwrap_or_else(|error| because(error.to_string())))
    }

    async fn ask(
        &self,
        mut request: Request<Full<Bytes>>,
    ) -> Result<Response<Incoming>, Box<dyn std::error::Error + Send + Sync>> {
        let stream = UnixStream::connect(&self.socket).await?;
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
        // An error of the connection is also the error of the exchange on it.
        tokio::spawn(connection);
        let headers = request.headers_mut();
        headers.insert("host", "localhost".parse()?);
        Ok(sender.send_request(request).await?)
    }
}

/// Hands on what a node says, until it has ended: server-sent events, a line of JSON each.
async fn hear(mut events: Incoming, watcher: Watcher) {
    let mut said = Vec::new();
    while let Some(Ok(frame)) = events.frame().await {
        said.extend_from_slice(&frame.into_data().unwrap_or_default());
        while let Some(end) = said.iter().position(|byte| *byte == b'\n') {
            let line: Vec<u8> = said.drain(..=end).collect();
            if let Some((number, sight)) = sight(&line) {
                watcher.saw(number, sight);
            }
        }
    }
}

/// Of `data: {"event":"member_failed","node":"n3@127.77.0.4",…}`: who, and how it is seen.
fn sight(line: &[u8]) -> Option<(usize, Sight)> {
    let event: Event = serde_json::from_slice(line.strip_prefix(b"data:")?).ok()?;
    let sight = match event.event.as_str() {
        "member_joined" => Sight::Up,
        "member_failed" => Sight::Failed,
        "member_left" | "member_removed" | "member_forgotten" => Sight::Gone,
        _ => return None,
    };
    let name = event.node?;
    let (number, _) = name.strip_prefix('n')?.split_once('@')?;
    Some((number.parse().ok()?, sight))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_tell_who_is_seen_how() {
        let of = |event, node| {
            let line = format!("data: {{\"seq\":1,\"event\":\"{event}\",\"node\":\"{node}\"}}\n");
            sight(line.as_bytes())
        };
        assert_eq!(of("member_joined", "n3@127.77.0.4"), Some((3, Sight::Up)));
        let failed = Some((12, Sight::Failed));
        assert_eq!(of("member_failed", "n12@127.77.0.13"), failed);
        assert_eq!(of("member_left", "n0@127.77.0.1"), Some((0, Sight::Gone)));
        assert_eq!(of("member_suspected", "n0@127.77.0.1"), None);
        assert_eq!(sight(b"event: member_failed\n"), None);
        assert_eq!(sight(b"\n"), None);
    }
}
