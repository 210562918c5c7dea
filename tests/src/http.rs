//! A blocking HTTP client with full control over the headers, for TCP and for the control socket.

use std::io::{self, BufRead as _, BufReader, Read, Write, read_to_string};
use std::net::{SocketAddr, TcpStream};
use std::os::unix::net::UnixStream;
use std::path::Path;

use serde_json::Value;

use crate::wait::TIMEOUT;

/// An HTTP/1.0 request, so that responses are not chunked.
#[derive(Clone, Debug)]
pub struct Request {
    /// The method, in upper case.
    pub method: String,
    /// The path and query.
    pub path: String,
    headers: String,
    body: String,
}

impl Request {
    /// A request such as `PUT /v1/kv/key`, with a body.
    pub fn new(line: &str, body: impl std::fmt::Display) -> Self {
        let (method, path) = line.split_once(' ').expect("a method and a path");
        Self {
            method: method.into(),
            path: path.into(),
            headers: String::new(),
            body: body.to_string(),
        }
    }

    /// A `GET` request.
    pub fn get(path: &str) -> Self {
        Self::new(&format!("GET {path}"), "")
    }

    /// A `POST` request with a JSON body.
    pub fn post(path: &str, json: impl std::fmt::Display) -> Self {
        Self::new(&format!("POST {path}"), json).header("Content-Type", "application/json")
    }

    /// Adds a bearer token.
    pub fn token(self, token: &str) -> Self {
        self.header("Authorization", &format!("Bearer {token}"))
    }

    /// Adds a header. `Host` defaults to the server's address.
    pub fn header(mut self, name: &str, value: &str) -> Self {
        self.headers += &format!("{name}: {value}\r\n");
        self
    }

    /// Sends the request and reads the whole response.
    pub fn send(&self, address: SocketAddr) -> Response {
        let (mut response, body) = self.open(address);
        response.body = read_to_string(body).expect("the body arrives");
        response
    }

    /// Sends the request and reads the response headers, leaving the body in the stream.
    pub fn open(&self, address: SocketAddr) -> (Response, BufReader<TcpStream>) {
        exchange(address, &self.text(&address.to_string()))
    }

    /// As [`Request::open`], on a Unix socket.
    pub(crate) fn open_local(
        &self,
        socket: &Path,
    ) -> io::Result<(Response, BufReader<UnixStream>)> {
        let stream = UnixStream::connect(socket)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        begin(stream, &self.text("localhost"))
    }

    fn text(&self, host: &str) -> String {
        let Self {
            method,
            path,
            headers,
            body,
        } = match self.headers.contains("Host: ") {
            true => self.clone(),
            false => self.clone().header("Host", host),
        };
        let length = body.len();
        format!("{method} {path} HTTP/1.0\r\n{headers}Content-Length: {length}\r\n\r\n{body}")
    }
}

/// As [`Request::open`], for a request given as raw text.
pub fn exchange(address: SocketAddr, request: &str) -> (Response, BufReader<TcpStream>) {
    let stream = TcpStream::connect(address).expect("the server listens");
    stream.set_read_timeout(Some(TIMEOUT)).expect("not zero");
    begin(stream, request).expect("the server responds")
}

/// Writes the request and reads the head of the response.
fn begin<S: Read + Write>(mut stream: S, request: &str) -> io::Result<(Response, BufReader<S>)> {
    stream.write_all(request.as_bytes())?;
    let (mut stream, mut head) = (BufReader::new(stream), Vec::new());
    loop {
        let line = (&mut stream).lines().next();
        match line.ok_or(io::ErrorKind::UnexpectedEof)?? {
            line if line.is_empty() => break,
            line => head.push(line),
        }
    }
    let status = head
        .first()
        .and_then(|line| line.split(' ').nth(1)?.parse().ok());
    let response = Response {
        status: status.ok_or_else(|| io::Error::other(format!("no status line: {head:?}")))?,
        body: String::new(),
        head,
    };
    Ok((response, stream))
}

/// An HTTP response.
#[derive(Clone, Debug)]
pub struct Response {
    /// The status code.
    pub status: u16,
    /// The body.
    pub body: String,
    head: Vec<String>,
}

impl Response {
    /// The value of a header.
    pub fn header(&self, name: &str) -> Option<&str> {
        let mut headers = self.head.iter().filter_map(|line| line.split_once(": "));
        Some(headers.find(|(key, _)| key.eq_ignore_ascii_case(name))?.1)
    }

    /// The path and query of the next page, resolved against the request's `path` (RFC 3986 §5.2).
    pub fn next_page(&self, path: &str) -> Option<String> {
        let link = self.header("link")?.split(['<', '>']).nth(1)?;
        let (directory, _) = path.split('?').next()?.rsplit_once('/')?;
        Some(match link.starts_with('/') {
            true => link.to_owned(),
            false => format!("{directory}/{link}"),
        })
    }

    /// Whether it is a 503 with the problem type `urn:convoke:problem:<kind>`.
    pub fn is_unavailable(&self, kind: &str) -> bool {
        let problem: Value = self.body.parse().unwrap_or_default();
        self.status == 503 && problem["type"] == format!("urn:convoke:problem:{kind}")
    }

    /// The body, which must be JSON.
    #[track_caller]
    pub fn json(&self) -> Value {
        self.body
            .parse()
            .unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }
}
