//! serf: a process for each node, with its default profile. What they know is what their logs say, by
//! the time at which a line is read; orders go over their RPC.

use std::io::{BufRead, BufReader};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::{ChildStdout, Command, Stdio};
use std::thread;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::super::error::Error;
use super::super::ground::Ground;
use super::super::meter::Whose;
use super::super::process::Process;
use super::super::subject::Subject;
use super::super::views::{Sight, Watcher};

const PORT: u16 = 7946;
const RPC_PORT: u16 = 7373;
/// How long a process may take until it runs, or until it has obeyed.
const ANSWER_MAX: Duration = Duration::from_secs(30);

/// What an order begins with: the version of the RPC.
const HANDSHAKE: &[u8] = b"\x82\xa7Command\xa9handshake\xa3Seq\x00\x81\xa7Version\x01";
/// The order to join, up to the address; and what follows that.
const JOIN: &[u8] = b"\x82\xa7Command\xa4join\xa3Seq\x01\x82\xa8Existing\x91";
const JOIN_END: &[u8] = b"\xa6Replay\xc2";
/// The order to leave.
const LEAVE: &[u8] = b"\x82\xa7Command\xa5leave\xa3Seq\x01";
/// What an answer has once. The text after it says why the order was refused.
const ANSWER: &[u8] = b"Error";
/// What follows it where the order was obeyed: an empty text.
const OBEYED: u8 = 0xa0;

/// serf, if it is there.
#[derive(Debug)]
pub(super) struct Serf;

/// A process, which ends with the last handle to it.
#[derive(Clone, Debug)]
pub(super) struct Node {
    address: Ipv4Addr,
    process: Process,
}

/// Whether the program runs.
///
/// # Errors
/// Where it does not.
pub(super) fn find() -> Result<(), Error> {
    let version = Command::new("serf").arg("version").output();
    let missing = |cause| Error::Missing {
        program: "serf",
        cause,
        package: "serf",
    };
    version.map(drop).map_err(missing)
}

/// The program's file.
pub(super) fn program() -> Option<PathBuf> {
    let folders = std::env::var_os("PATH")?;
    let mut files = std::env::split_paths(&folders).map(|folder| folder.join("serf"));
    files.find(|file| file.is_file())
}

impl Subject for Serf {
    type Node = Node;

    const WHOSE: Whose = Whose::Others;

    async fn start(&self, watcher: Watcher) -> Result<Node, String> {
        let (number, address) = (watcher.observer(), Ground::address(watcher.observer()));
        let mut command = Command::new("serf");
        command
            .arg("agent")
            .arg(format!("-node=n{number}"))
            .arg(format!("-bind={address}:{PORT}"))
            .arg(format!("-rpc-addr={address}:{RPC_PORT}"))
            .stderr(Stdio::null());
        let (process, said) = Process::start(&mut command).map_err(|error| error.to_string())?;
        let (runs, running) = oneshot::channel();
        thread::spawn(move || hear(said, &watcher, runs));
        let up = timeout(ANSWER_MAX, running).await;
        up.map_err(|_| "it does not get ready".to_owned())?
            .map_err(|_| "the process has ended".to_owned())?;
        Ok(Node { address, process })
    }

    async fn join(node: Node, seed: Node) -> Result<(), String> {
        let seed = format!("{}:{PORT}", seed.address);
        let length = u8::try_from(seed.len()).expect("an address is short");
        // A text of fewer than 32 bytes has its length in its first byte.
        let order = [JOIN, &[0xa0 | length], seed.as_bytes(), JOIN_END].concat();
        node.order(&order).await
    }

    async fn leave(node: Node) -> Result<(), String> {
        node.order(LEAVE).await
    }

    fn abort(node: &Node) {
        node.process.kill();
    }
}

impl Node {
    /// Has the process obey.
    async fn order(&self, order: &[u8]) -> Result<(), String> {
        let obeyed = timeout(ANSWER_MAX, ordered(self.address, order)).await;
        let obeyed = obeyed.map_err(|_| "no answer".to_owned())?;
        obeyed.map_err(|error| error.to_string())
    }
}

async fn ordered(address: Ipv4Addr, order: &[u8]) -> std::io::Result<()> {
    let mut rpc = TcpStream::connect(SocketAddr::from((address, RPC_PORT))).await?;
    rpc.write_all(&[HANDSHAKE, order].concat()).await?;
    // One answer to the handshake, one to the order.
    let (mut said, mut read) = (Vec::new(), [0; 256]);
    let mut answers = Vec::new();
    while answers.len() < 2 {
        match rpc.read(&mut read).await? {
            0 => return Err(std::io::ErrorKind::UnexpectedEof.into()),
            bytes => said.extend_from_slice(&read[..bytes]),
        }
        answers = self::answers(&said);
    }
    if answers.iter().all(|obeyed| *obeyed) {
        return Ok(());
    }
    Err(std::io::Error::other(String::from_utf8_lossy(&said)))
}

/// Whether what was ordered was obeyed, by each answer so far.
fn answers(said: &[u8]) -> Vec<bool> {
    let endings = said.windows(ANSWER.len() + 1);
    let endings = endings.filter(|part| part.starts_with(ANSWER));
    endings.map(|part| part.ends_with(&[OBEYED])).collect()
}

/// Hands on what the log says, and that the process runs.
fn hear(said: ChildStdout, watcher: &Watcher, runs: oneshot::Sender<()>) {
    let mut runs = Some(runs);
    for line in BufReader::new(said).lines().map_while(Result::ok) {
        let Some((number, sight)) = sight(&line) else {
            continue;
        };
        if number == watcher.observer() {
            // Whoever does not wait any longer need not know.
            runs.take().map(|runs| runs.send(()));
        }
        watcher.saw(number, sight);
    }
}

/// Of `… serf: EventMemberJoin: n3 127.77.0.4`: who, and how it is seen.
fn sight(line: &str) -> Option<(usize, Sight)> {
    let (_, event) = line.split_once("serf: EventMember")?;
    let (kind, member) = event.split_once(": n")?;
    let sight = match kind {
        "Join" => Sight::Up,
        "Failed" => Sight::Failed,
        "Leave" | "Reap" => Sight::Gone,
        _ => return None,
    };
    Some((member.split(' ').next()?.parse().ok()?, sight))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_tells_whether_the_order_was_obeyed() {
        let said = b"\x82\xa5Error\xa0\xa3Seq\x00\x82\xa5Error\xa2no\xa3Seq\x01";
        assert_eq!(answers(said), [true, false]);
        // The text has not come yet.
        assert!(answers(&said[..7]).is_empty());
    }

    #[test]
    fn the_log_tells_who_is_seen_how() {
        let of = |event| sight(&format!("    2026/11/23 15:52:41 [INFO] serf: {event}"));
        assert_eq!(of("EventMemberJoin: n3 127.77.0.4"), Some((3, Sight::Up)));
        assert_eq!(
            of("EventMemberFailed: n12 127.77.0.13"),
            Some((12, Sight::Failed))
        );
        assert_eq!(
            of("EventMemberLeave: n0 127.77.0.1"),
            Some((0, Sight::Gone))
        );
        assert_eq!(of("EventMemberUpdate: n0"), None);
        assert_eq!(sight("agent: Received event: member-join"), None);
    }
}
