//! A few lines of HTTP over a node's control socket: quicker than a process for every glance.

use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

/// How long a node may take to begin its answer, on a machine that is busy with others.
const PATIENCE: Duration = Duration::from_secs(20);

/// The body of `GET path`. HTTP 1.0 has the server end the body by closing, without chunks.
pub(crate) fn get(socket: &Path, path: &str) -> Result<String, String> {
    let response = request(socket, path, "").and_then(|mut stream| {
        let mut response = Vec::new();
        stream.read_to_end(&mut response).map(|_| response)
    });
    body(socket, path, response)
}

/// What an endless `GET path` sends before it is quiet for `quiet`.
pub(crate) fn get_until_quiet(
    socket: &Path,
    path: &str,
    header: &str,
    quiet: Duration,
) -> Result<String, String> {
    let response = request(socket, path, header).and_then(|mut stream| {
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
    body(socket, path, response)
}

fn request(socket: &Path, path: &str, header: &str) -> io::Result<UnixStream> {
    let mut stream = UnixStream::connect(socket)?;
    stream.set_read_timeout(Some(PATIENCE))?;
    let request = format!("GET {path} HTTP/1.0\r\nHost: localhost\r\n{header}\r\n");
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

fn body(socket: &Path, path: &str, response: io::Result<Vec<u8>>) -> Result<String, String> {
    let response =
        response.map_err(|error| format!("GET {path} at {}: {error}", socket.display()))?;
    let response = String::from_utf8_lossy(&response);
    let (head, body) = (response.split_once("\r\n\r\n"))
        .ok_or_else(|| format!("GET {path}: incomplete response"))?;
    let status = head.lines().next().unwrap_or_default();
    match status.split_whitespace().nth(1) {
        Some("200") => Ok(body.to_owned()),
        _ => Err(format!("GET {path}: {status}: {body}")),
    }
}
