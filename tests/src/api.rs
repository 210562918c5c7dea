//! A node's HTTP API on its control socket, for clients that outlive the node's processes.

use std::io::{BufRead as _, BufReader};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::thread;

use serde_json::Value;

use crate::{Node, http};

/// A client of whichever process uses a node's data directory.
#[derive(Clone, Debug)]
pub struct Api {
    socket: PathBuf,
}

/// A response of any status.
#[derive(Clone, Debug)]
pub struct Reply {
    /// The status code.
    pub status: u16,
    /// The body.
    pub body: String,
}

/// The events that a stream has delivered so far. A thread reads it until the node closes it.
#[derive(Clone, Debug, Default)]
pub struct Feed(Arc<Mutex<Vec<Value>>>);

impl Node {
    /// A client of its HTTP API.
    pub fn api(&self) -> Api {
        let socket = self.data_dir().join("control.sock");
        Api { socket }
    }
}

impl Api {
    /// Sends a request such as `PUT /v1/kv/key`. After an error, it may or may not have taken effect.
    pub fn send(&self, request: &str, body: &str) -> Result<Reply, String> {
        http::send(&self.socket, request, body)
    }

    /// The JSON of a `GET` request that succeeds.
    pub fn json(&self, path: &str) -> Result<Value, String> {
        let body = http::get(&self.socket, path)?;
        body.parse().map_err(|error| format!("GET {path}: {error}"))
    }

    /// Opens an event stream. The subscription exists when this returns.
    ///
    /// # Panics
    /// If the node does not serve the stream.
    pub fn follow(&self, path: &str) -> Feed {
        let stream = http::request(&self.socket, &format!("GET {path}"), "", "");
        let mut stream = BufReader::new(stream.expect("the node is running"));
        let mut status = String::new();
        stream.read_line(&mut status).expect("the node responds");
        assert!(status.contains(" 200 "), "GET {path}: {status}");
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

impl Reply {
    /// Whether it is a 503 with the problem type `urn:convoke:problem:<kind>`.
    pub fn is_unavailable(&self, kind: &str) -> bool {
        let problem: Value = self.body.parse().unwrap_or_default();
        self.status == 503 && problem["type"] == format!("urn:convoke:problem:{kind}")
    }
}

impl Feed {
    /// The events, oldest first.
    pub fn events(&self) -> Vec<Value> {
        self.0.lock().expect("no holder panics").clone()
    }
}
