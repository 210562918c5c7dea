//! A client of the HTTP API on a node's control socket. It keeps working across restarts of the node.

use std::io::{self, BufRead as _, BufReader, Read as _};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use serde_json::Value;

use crate::Node;
use crate::http::{Request, Response};

/// An event stream has delivered its backlog when it is silent for this long.
const QUIET: Duration = Duration::from_millis(300);

/// A client of the control socket in a node's data directory. Each request opens a new connection.
#[derive(Clone, Debug)]
pub struct Api {
    socket: PathBuf,
}

/// The events that a stream has delivered so far. A thread reads the stream until the node closes it.
#[derive(Clone, Debug, Default)]
pub struct Feed(Arc<Mutex<Vec<Value>>>);

impl Node {
    /// A client of its HTTP API.
    pub fn api(&self) -> Api {
        let socket = self.data_dir().join("control.sock");
        Api { socket }
    }

    /// The address of its TCP listener, with a wildcard replaced by loopback.
    pub fn http_address(&self) -> SocketAddr {
        let details = self.api().json("/v1/node").expect("the node answers");
        let address = details["http"].as_str().expect("HTTP is on");
        match address.parse::<SocketAddr>().expect("an address") {
            any if any.ip().is_unspecified() => (Ipv4Addr::LOCALHOST, any.port()).into(),
            address => address,
        }
    }

    /// Its generated operator token.
    pub fn http_token(&self) -> String {
        self.token("http.token")
    }

    /// Its generated read-only token.
    pub fn http_read_token(&self) -> String {
        self.token("http.read-token")
    }

    /// Its generated service token.
    pub fn http_service_token(&self) -> String {
        self.token("http.service-token")
    }

    /// The link to its dashboard, with the read-only token.
    pub fn dashboard_link(&self) -> String {
        format!(
            "http://{}/#token={}",
            self.http_address(),
            self.http_read_token()
        )
    }

    fn token(&self, file: &str) -> String {
        let text = std::fs::read_to_string(self.data_dir().join(file));
        text.expect("the token was generated").trim().to_owned()
    }
}

impl Api {
    /// Sends a request such as `PUT /v1/kv/key`. After an error, the request may or may not have
    /// taken effect.
    pub fn send(&self, line: &str, body: &str) -> Result<Response, String> {
        let (mut response, mut stream) = self.open(&Request::new(line, body))?;
        let mut bytes = Vec::new();
        let read = stream.read_to_end(&mut bytes);
        read.map_err(|error| format!("{line}: {error}"))?;
        response.body = String::from_utf8_lossy(&bytes).into_owned();
        Ok(response)
    }

    /// Sends a request and reads the response headers, leaving the body in the stream.
    pub fn open(&self, request: &Request) -> Result<(Response, BufReader<UnixStream>), String> {
        let (method, path, socket) = (&request.method, &request.path, self.socket.display());
        let opened = request.open_local(&self.socket);
        opened.map_err(|error| format!("{method} {path} at {socket}: {error}"))
    }

    /// The body of a `GET` request that succeeds.
    pub fn get(&self, path: &str) -> Result<String, String> {
        let Response { status, body, .. } = self.send(&format!("GET {path}"), "")?;
        match status {
            200 => Ok(body),
            _ => Err(format!("GET {path}: {status}: {body}")),
        }
    }

    /// The JSON of a `GET` request that succeeds.
    pub fn json(&self, path: &str) -> Result<Value, String> {
        let body = self.get(path)?;
        body.parse().map_err(|error| format!("GET {path}: {error}"))
    }

    /// The text of all events so far that follow event `seq`.
    pub(crate) fn backlog(&self, seq: u64) -> Result<String, String> {
        let request = Request::get("/v1/events").header("Last-Event-ID", &seq.to_string());
        let (mut stream, mut bytes) = (self.subscribe(&request)?, Vec::new());
        loop {
            read_for(&mut stream, QUIET, &mut bytes)?;
            // The stream is also silent if the node has stalled. Wait for the answer to another request,
            // which shows that the node is running, and then read once more.
            let _ = self.get("/v1/node");
            if read_for(&mut stream, Duration::from_millis(1), &mut bytes)? == 0 {
                return Ok(String::from_utf8_lossy(&bytes).into_owned());
            }
        }
    }

    fn subscribe(&self, request: &Request) -> Result<BufReader<UnixStream>, String> {
        match self.open(request)? {
            (response, stream) if response.status == 200 => Ok(stream),
            (response, _) => Err(format!("GET {}: {response:?}", request.path)),
        }
    }

    /// Opens an event stream. The subscription exists when this returns.
    ///
    /// # Panics
    /// If the node does not serve the stream.
    pub fn follow(&self, path: &str) -> Feed {
        let stream = self.subscribe(&Request::get(path));
        let stream = stream.expect("the node serves the stream");
        let unlimited = stream.get_ref().set_read_timeout(None);
        unlimited.expect("the socket is open");
        let feed = Feed::default();
        let events = feed.0.clone();
        thread::spawn(move || {
            for line in stream.lines().map_while(Result::ok) {
                // A killed node may leave half a line.
                let event = line.strip_prefix("data:").and_then(|it| it.parse().ok());
                events.lock().expect("no holder panics").extend(event);
            }
        });
        feed
    }
}

/// Reads until the stream ends or is silent for `quiet`, and returns the number of bytes.
fn read_for(
    stream: &mut BufReader<UnixStream>,
    quiet: Duration,
    into: &mut Vec<u8>,
) -> Result<usize, String> {
    let before = into.len();
    let limited = stream.get_ref().set_read_timeout(Some(quiet));
    match limited.and_then(|()| stream.read_to_end(into)) {
        Err(error) if error.kind() != io::ErrorKind::WouldBlock => Err(error.to_string()),
        _ => Ok(into.len() - before),
    }
}

impl Feed {
    /// The events, oldest first.
    pub fn events(&self) -> Vec<Value> {
        self.0.lock().expect("no holder panics").clone()
    }
}
