//! The exchange of an HTTP probe, on an open connection.
//!
//! Health endpoints are often a few lines of shell, which answer before they have read the request,
//! end lines with a bare line feed, or close the connection after the status line. `curl` accepts
//! all of these and hyper's client does not, so the probe reads the response itself.

use std::io;

use anyhow::{Context as _, bail};
use hyper::{StatusCode, Uri};
use tokio::io::{
    AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader,
    Take,
};

use crate::config::check_request::RequestOptions;
use crate::model::holds::OUTPUT_BYTES_MAX;

/// How much of a response is read at most.
const RESPONSE_BYTES_MAX: u64 = 1 << 20;

/// A response whose head has been read.
pub(super) struct Response<S> {
    pub(super) status: StatusCode,
    /// The length of the body, if the head states it.
    length: Option<u64>,
    is_chunked: bool,
    stream: BufReader<Take<S>>,
}

/// Sends a `GET`, and reads the head of the final response.
pub(super) async fn get<S: AsyncRead + AsyncWrite + Unpin>(
    mut stream: S,
    url: &Uri,
    options: &RequestOptions,
) -> anyhow::Result<Response<S>> {
    // A server may have answered and closed already. Any other failure also fails the read.
    let _ = stream.write_all(&request(url, options)).await;
    let _ = stream.flush().await;
    let mut stream = BufReader::new(stream.take(RESPONSE_BYTES_MAX));
    loop {
        let first = line(&mut stream).await;
        let status = status(&first.context("cannot read the response")?)?;
        let (mut length, mut is_chunked) = (None, false);
        // An error means that the server has closed the connection abruptly after its status.
        while let Some(header) = line(&mut stream).await.ok().filter(|it| !it.is_empty()) {
            match header.to_ascii_lowercase().split_once(':') {
                Some(("content-length", value)) => length = value.trim().parse().ok(),
                Some(("transfer-encoding", value)) => is_chunked = value.contains("chunked"),
                _ => {}
            }
        }
        if !status.is_informational() {
            return Ok(Response {
                status,
                length: (status == StatusCode::NO_CONTENT).then_some(0).or(length),
                is_chunked,
                stream,
            });
        }
    }
}

impl<S: AsyncRead + Unpin> Response<S> {
    /// Appends the start of the body, or of its first chunk. What has arrived stays in `start` if the
    /// future is dropped.
    pub(super) async fn read_start(&mut self, start: &mut Vec<u8>) -> io::Result<()> {
        if self.is_chunked {
            let size = line(&mut self.stream).await?;
            let size = size.split(';').next().unwrap_or_default();
            self.length = u64::from_str_radix(size, 16).ok();
        }
        let limit = self.length.unwrap_or(u64::MAX);
        let mut body = (&mut self.stream).take(limit.min(OUTPUT_BYTES_MAX as u64));
        while body.read_buf(start).await? > 0 {}
        Ok(())
    }
}

/// The configured headers replace the defaults of the same name.
fn request(url: &Uri, options: &RequestOptions) -> Vec<u8> {
    let host = match options.server_name.as_deref() {
        Some(address) if address.contains(':') => format!("[{address}]"),
        name => name.or(url.host()).unwrap_or_default().to_owned(),
    };
    let host = host + &url.port().map(|it| format!(":{it}")).unwrap_or_default();
    let defaults = [
        ("Host", host.as_str()),
        ("User-Agent", "convoke-check"),
        ("Accept", "*/*"),
        ("Connection", "close"),
    ];
    let is_replaced = |name: &str| options.headers.iter().any(|it| it.name == name);
    let defaults = defaults.iter().filter(|(name, _)| !is_replaced(name));
    let defaults = defaults.map(|(name, value)| (*name, value.as_bytes()));
    let configured = (options.headers.iter()).map(|it| (it.name.as_str(), it.value.as_bytes()));
    let query = url.query().map(|it| format!("?{it}")).unwrap_or_default();
    let mut request = format!("GET {}{query} HTTP/1.1\r\n", url.path()).into_bytes();
    for (name, value) in defaults.chain(configured) {
        request.extend([name.as_bytes(), b": ", value, b"\r\n"].concat());
    }
    request.extend(b"\r\n");
    request
}

fn status(line: &str) -> anyhow::Result<StatusCode> {
    let mut words = line.split_whitespace();
    match (words.next(), words.next().map(str::parse)) {
        (Some(version), Some(Ok(status))) if version.starts_with("HTTP/") => Ok(status),
        (None, _) => bail!("the server sent no response"),
        _ => bail!("the response is not HTTP: {line}"),
    }
}

/// The next line without its ending. Empty at the end of the stream.
async fn line(stream: &mut BufReader<impl AsyncRead + Unpin>) -> io::Result<String> {
    let mut line = Vec::new();
    stream.read_until(b'\n', &mut line).await?;
    Ok(String::from_utf8_lossy(line.trim_ascii_end()).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::check_request::Header;

    /// The result if the server has sent `response` and closed the connection before the request.
    async fn early(response: &str) -> String {
        let (client, mut server) = tokio::io::duplex(4096);
        server.write_all(response.as_bytes()).await.unwrap();
        drop(server);
        let (url, mut body) = (Uri::from_static("http://h/"), Vec::new());
        match get(client, &url, &RequestOptions::default()).await {
            Ok(mut response) => {
                response.read_start(&mut body).await.unwrap();
                let body = String::from_utf8_lossy(&body);
                format!("{} {body}", response.status.as_u16())
            }
            Err(error) => error.to_string(),
        }
    }

    #[tokio::test]
    async fn early_and_minimal_responses_count_as_they_do_for_curl() {
        for (response, expected) in [
            ("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok!", "200 ok"),
            ("HTTP/1.0 503 No\n\ndown", "503 down"),
            ("HTTP/1.1 200 OK\n", "200 "),
            ("HTTP/1.1 200\r\nA b: c\r\n folded\r\n\r\nok", "200 ok"),
            ("HTTP/1.1 103 Hints\r\n\r\nHTTP/1.1 500 No\r\n\r\n", "500 "),
            (
                "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2;a\r\nok\r\n0\r\n\r\n",
                "200 ok",
            ),
            (
                "HTTP/1.1 100 Continue\r\n\r\n",
                "the server sent no response",
            ),
            ("", "the server sent no response"),
            ("SSH-2.0 200\r\n", "the response is not HTTP: SSH-2.0 200"),
        ] {
            assert_eq!(early(response).await, expected, "{response:?}");
        }
    }

    #[test]
    fn the_server_name_and_headers_replace_the_defaults() {
        let options = RequestOptions {
            ca_file: None,
            server_name: Some("shop.example".into()),
            headers: vec![Header::parse("ACCEPT: a/b, c/d").unwrap()],
        };
        let sent = request(&Uri::from_static("http://[::1]:81?full"), &options);
        let expected = "GET /?full HTTP/1.1\r\nHost: shop.example:81\r\nUser-Agent: convoke-check\r\n\
                        Connection: close\r\naccept: a/b, c/d\r\n\r\n";
        assert_eq!(String::from_utf8_lossy(&sent), expected);
    }
}
