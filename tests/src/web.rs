//! A blocking HTTP client for a node's TCP listener, with full control over the headers.

use std::io::{BufRead as _, BufReader, Write as _, read_to_string};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::time::Duration;

use serde_json::Value;

use crate::server::Issued;
use crate::{Launch, Node, http};

const TIMEOUT: Duration = Duration::from_secs(60);

impl Node {
    /// The address of its TCP listener, with a wildcard replaced by loopback.
    pub fn http_address(&self) -> SocketAddr {
        let body = http::get(&self.data_dir().join("control.sock"), "/v1/node");
        let details: Value = body.expect("the node answers").parse().expect("JSON");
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

    fn token(&self, file: &str) -> String {
        let text = std::fs::read_to_string(self.data_dir().join(file));
        text.expect("the token was generated").trim().to_owned()
    }
}

/// An HTTP/1.0 request, so that responses are not chunked.
#[derive(Clone, Debug)]
pub struct Request {
    /// The method, in upper case.
    pub method: &'static str,
    /// The path and query.
    pub path: String,
    headers: String,
    body: String,
}

impl Request {
    /// A `GET` request.
    pub fn get(path: &str) -> Self {
        Self {
            method: "GET",
            path: path.into(),
            headers: String::new(),
            body: String::new(),
        }
    }

    /// A `POST` request with a JSON body.
    pub fn post(path: &str, json: impl std::fmt::Display) -> Self {
        let request = Self {
            method: "POST",
            body: json.to_string(),
            ..Self::get(path)
        };
        request.header("Content-Type", "application/json")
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
        let Self {
            method,
            path,
            headers,
            body,
        } = match self.headers.contains("Host: ") {
            true => self.clone(),
            false => self.clone().header("Host", &address.to_string()),
        };
        let length = body.len();
        exchange(
            address,
            &format!("{method} {path} HTTP/1.0\r\n{headers}Content-Length: {length}\r\n\r\n{body}"),
        )
    }
}

/// As [`Request::open`], for a request given as raw text.
pub fn exchange(address: SocketAddr, request: &str) -> (Response, BufReader<TcpStream>) {
    let mut stream = TcpStream::connect(address).expect("the server listens");
    stream.set_read_timeout(Some(TIMEOUT)).expect("not zero");
    stream
        .write_all(request.as_bytes())
        .expect("the server reads the request");
    let mut stream = BufReader::new(stream);
    let lines = (&mut stream)
        .lines()
        .map(|line| line.expect("a header line"));
    let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
    let status = head
        .first()
        .and_then(|line| line.split(' ').nth(1)?.parse().ok());
    (
        Response {
            status: status.expect("a status line"),
            body: String::new(),
            head,
        },
        stream,
    )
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

    /// The body, which must be JSON.
    #[track_caller]
    pub fn json(&self) -> Value {
        self.body
            .parse()
            .unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }
}

impl Launch {
    /// Serves HTTPS with this certificate.
    pub fn with_https(self, issued: &Issued) -> Self {
        self.env("CONVOKE_HTTP_CERT", issued.certificate.to_string_lossy())
            .env("CONVOKE_HTTP_KEY", issued.key.to_string_lossy())
    }
}
