//! Blocking clients that send a request and skip its response. They keep their connections open.

use std::io::{BufRead, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream, UdpSocket};

use anyhow::ensure;

pub(crate) const A: u8 = 1;
pub(crate) const SRV: u8 = 33;
/// The names that DNS is asked for.
pub(crate) const TAG_NAME: &str = "web.role.tag.convoke";
pub(crate) const SERVICE_NAME: &str = "_http._tcp.convoke";
/// The default limit of HTTP/2.
const FRAME_BYTES_MAX: usize = 16_384;

fn connect(address: SocketAddr) -> anyhow::Result<BufReader<TcpStream>> {
    let stream = TcpStream::connect(address)?;
    stream.set_nodelay(true)?;
    Ok(BufReader::with_capacity(1 << 16, stream))
}

/// Reads up to and including `mark`.
pub(crate) fn read_through(reader: &mut impl BufRead, mark: &[u8]) -> anyhow::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    while !bytes.ends_with(mark) {
        let count = reader.read_until(mark[mark.len() - 1], &mut bytes)?;
        ensure!(count > 0, "the stream has ended");
    }
    Ok(bytes)
}

/// A connection to Convoke's HTTP listener.
pub(crate) struct Http {
    pub(crate) stream: BufReader<TcpStream>,
    token: String,
}

impl Http {
    pub(crate) fn connect(address: SocketAddr, token: String) -> anyhow::Result<Self> {
        let stream = connect(address)?;
        Ok(Self { stream, token })
    }

    /// Returns the head of a successful response. `line` is the method and the path.
    pub(crate) fn open(&mut self, line: &str, body: &[u8]) -> anyhow::Result<String> {
        let head = format!(
            "{line} HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {}\r\n\
             Content-Type: application/json\r\nContent-Length: {}\r\n\r\n",
            self.token.trim(),
            body.len()
        );
        self.stream
            .get_mut()
            .write_all(&[head.as_bytes(), body].concat())?;
        let head = String::from_utf8(read_through(&mut self.stream, b"\r\n\r\n")?)?;
        ensure!(head.starts_with("HTTP/1.1 2"), "{line}: {head}");
        Ok(head)
    }

    /// Returns the body, which may be in chunks.
    pub(crate) fn call(&mut self, line: &str, body: &[u8]) -> anyhow::Result<Vec<u8>> {
        let head = self.open(line, body)?;
        if head.starts_with("HTTP/1.1 204") {
            return Ok(Vec::new());
        }
        let Some(length) = head
            .lines()
            .find_map(|it| it.strip_prefix("content-length: "))
        else {
            return read_through(&mut self.stream, b"0\r\n\r\n");
        };
        let mut body = vec![0; length.parse()?];
        self.stream.read_exact(&mut body)?;
        Ok(body)
    }
}

/// One gRPC call at a time, so that etcd is measured on its native interface.
pub(crate) struct Grpc {
    stream: BufReader<TcpStream>,
    call: u32,
}

impl Grpc {
    const DATA: u8 = 0;
    const HEADERS: u8 = 1;
    const SETTINGS: u8 = 4;
    const PING: u8 = 6;
    const WINDOW_UPDATE: u8 = 8;
    /// The flag that ends a stream, and that acknowledges settings or a ping.
    const END: u8 = 1;
    const END_HEADERS: u8 = 4;

    /// Opens the windows so far that they need no updates.
    pub(crate) fn connect(address: SocketAddr) -> anyhow::Result<Self> {
        let mut stream = connect(address)?;
        let preface = [
            b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec(),
            frame(Self::SETTINGS, 0, 0, b"\0\x04\x7f\xff\xff\xff"),
            frame(Self::WINDOW_UPDATE, 0, 0, b"\x7f\xfe\0\0"),
        ];
        stream.get_mut().write_all(&preface.concat())?;
        Ok(Self { stream, call: 1 })
    }

    /// Begins a call. With `is_last`, no further message follows.
    pub(crate) fn send(&mut self, path: &str, message: &[u8], is_last: bool) -> anyhow::Result<()> {
        self.call += 2;
        // In HPACK: POST, http, the path, the authority and the content type.
        let start = [0x83, 0x86, 0x04, path.len() as u8];
        let head = [
            &start,
            path.as_bytes(),
            b"\x01\x09localhost\x0f\x10\x10application/grpc",
        ];
        let mut bytes = frame(Self::HEADERS, Self::END_HEADERS, self.call, &head.concat());
        let body = [&[0][..], &(message.len() as u32).to_be_bytes(), message].concat();
        let mut parts = body.chunks(FRAME_BYTES_MAX).peekable();
        while let Some(part) = parts.next() {
            let flags = u8::from(is_last && parts.peek().is_none());
            bytes.extend(frame(Self::DATA, flags, self.call, part));
        }
        Ok(self.stream.get_mut().write_all(&bytes)?)
    }

    /// The next part of the response, or `None` at its end.
    pub(crate) fn data(&mut self) -> anyhow::Result<Option<Vec<u8>>> {
        loop {
            let mut head = [0; 9];
            self.stream.read_exact(&mut head)?;
            let [high, middle, low, kind, flags, ..] = head;
            let mut body = vec![0; u32::from_be_bytes([0, high, middle, low]) as usize];
            self.stream.read_exact(&mut body)?;
            let answer = match (kind, flags & Self::END) {
                (Self::DATA, _) => return Ok(Some(body)),
                (Self::HEADERS, Self::END) => return Ok(None),
                (Self::SETTINGS, 0) => frame(kind, Self::END, 0, &[]),
                (Self::PING, 0) => frame(kind, Self::END, 0, &body),
                _ => continue,
            };
            self.stream.get_mut().write_all(&answer)?;
        }
    }

    pub(crate) fn call(&mut self, path: &str, message: &[u8]) -> anyhow::Result<()> {
        self.send(path, message, true)?;
        ensure!(self.data()?.is_some(), "etcd has refused {path}");
        while self.data()?.is_some() {}
        Ok(())
    }
}

fn frame(kind: u8, flags: u8, stream: u32, body: &[u8]) -> Vec<u8> {
    let length = (body.len() as u32).to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), body].concat()
}

/// A Protocol Buffers field of bytes, or of a nested message.
pub(crate) fn field(number: u8, bytes: &[u8]) -> Vec<u8> {
    let mut field = vec![number << 3 | 2];
    let mut length = bytes.len();
    while length >= 0x80 {
        field.push(length as u8 | 0x80);
        length >>= 7;
    }
    [&field[..], &[length as u8], bytes].concat()
}

/// A connection to Serf's RPC port, whose messages are in MessagePack.
pub(crate) struct SerfRpc(BufReader<TcpStream>);

impl SerfRpc {
    pub(crate) fn connect(address: SocketAddr) -> anyhow::Result<Self> {
        let mut rpc = Self(connect(address)?);
        rpc.call("handshake", b"\x81\xa7Version\x01")?;
        Ok(rpc)
    }

    /// Reads until a header without an error. The next call skips the body that follows it.
    pub(crate) fn call(&mut self, command: &str, body: &[u8]) -> anyhow::Result<()> {
        let name = [&[0xa0 | command.len() as u8], command.as_bytes()].concat();
        let request = [b"\x82\xa3Seq\x01\xa7Command", &name[..], body];
        self.0.get_mut().write_all(&request.concat())?;
        self.skip(b"\xa5Error\xa0")
    }

    pub(crate) fn skip(&mut self, mark: &[u8]) -> anyhow::Result<()> {
        read_through(&mut self.0, mark).map(drop)
    }
}

/// A step that asks a DNS server, and expects `count` records.
pub(crate) fn dns(
    server: SocketAddr,
    name: &str,
    kind: u8,
    count: usize,
) -> anyhow::Result<impl FnMut(usize) -> anyhow::Result<()>> {
    let socket = UdpSocket::bind("127.0.0.1:0")?;
    socket.connect(server)?;
    let mut query = vec![0, 7, 1, 0, 0, 1, 0, 0, 0, 0, 0, 1];
    for label in name.split('.') {
        query.push(label.len() as u8);
        query.extend(label.bytes());
    }
    // The rest of the question, and an EDNS record that allows 4,096 bytes.
    query.extend([0, 0, kind, 0, 1, 0, 0, 41, 16, 0, 0, 0, 0, 0, 0, 0]);
    let mut reply = [0; 4096];
    Ok(move |_| {
        socket.send(&query)?;
        socket.recv(&mut reply)?;
        let is_truncated = reply[2] & 2 != 0;
        let found = usize::from(reply[7]);
        ensure!(found == count || is_truncated, "{found} records");
        Ok(())
    })
}
