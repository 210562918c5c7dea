//! A few lines of HTTP over a node's control socket: quicker than a process for every glance.

use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use crate::api::Reply;

/// How long a node may take to begin its answer, on a machine that is busy with others. A read of
/// a key may wait 15 s for synchronization.
const PATIENCE: Duration = Duration::from_secs(40);

/// The body of `GET path`, which must succeed.
pub(crate) fn get(socket: &Path, path: &str) -> Result<String, String> {
    let line = format!("GET {path}");
    successful(&line, send(socket, &line, "")?)
}

/// Sends a method and path with a body. HTTP 1.0 has the server end its body by closing, without chunks.
pub(crate) fn send(socket: &Path, line: &str, body: &str) -> Result<Reply, String> {
    let response = request(socket, line, "", body).and_then(|mut stream| {
        let mut response = Vec::new();
        stream.read_to_end(&mut response).map(|_| response)
    });
    parse(socket, line, response)
}

/// What an endless `GET path` sends before it is quiet for `quiet`.
pub(crate) fn get_until_quiet(
    socket: &Path,
    path: &str,
    header: &str,
    quiet: Duration,
) -> Result<String, String> {
    let line = format!("GET {path}");
    let response = request(socket, &line, header, "").and_then(|mut stream| {
        let mut response = vec![0];
        stream.read_exact(&mut response)?;
        loop {
            read_for(&mut stream, quiet, &mut response)?;
            // A stalled node is quiet too. A response to a second request proves that it has run.
            let _ = get(socket, "/v1/node");
            if read_for(&mut stream, Duration::from_millis(1), &mut response)? == 0 {
                return Ok(response);
            }
        }
    });
    successful(&line, parse(socket, &line, response)?)
}

pub(crate) fn request(
    socket: &Path,
    line: &str,
    header: &str,
    body: &str,
) -> io::Result<UnixStream> {
    let mut stream = UnixStream::connect(socket)?;
    stream.set_read_timeout(Some(PATIENCE))?;
    let length = body.len();
    let request = format!(
        "{line} HTTP/1.0\r\nHost: localhost\r\nContent-Length: {length}\r\n{header}\r\n{body}"
    );
    stream.write_all(request.as_bytes())?;
    Ok(stream)
}

/// Reads until the stream ends or is quiet for `quiet`, and returns the number of bytes.
fn read_for(stream: &mut UnixStream, quiet: Duration, into: &mut Vec<u8>) -> io::Result<usize> {
    let before = into.len();
    stream.set_read_timeout(Some(quiet))?;
    match stream.read_to_end(into) {
        Err(error) if error.kind() != io::ErrorKind::WouldBlock => Err(error),
        _ => Ok(into.len() - before),
    }
}

fn parse(socket: &Path, line: &str, response: io::Result<Vec<u8>>) -> Result<Reply, String> {
    let response = response.map_err(|error| format!("{line} at {}: {error}", socket.display()))?;
    let response = String::from_utf8_lossy(&response);
    let reply = response.split_once("\r\n\r\n").and_then(|(head, body)| {
        let status = head.split_whitespace().nth(1)?.parse().ok()?;
        let body = body.to_owned();
        Some(Reply { status, body })
    });
    reply.ok_or_else(|| format!("{line}: incomplete response"))
}

fn successful(line: &str, Reply { status, body }: Reply) -> Result<String, String> {
    match status {
        200 => Ok(body),
        _ => Err(format!("{line}: {status}: {body}")),
    }
}
