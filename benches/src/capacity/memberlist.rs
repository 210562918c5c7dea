//! One node of HashiCorp's memberlist in the same [events](super::events), for comparison.
//!
//! It gets the same members, with their tags as metadata, and four copies of each update over plain UDP. It has no
//! DNS, watch or handler, and prints one line for each change.

use std::io::{BufRead as _, BufReader, Lines, Write as _};
use std::net::{IpAddr, UdpSocket};
use std::path::Path;
use std::process::{ChildStdout, Command, Stdio};

use anyhow::{Context as _, ensure};
use convoke_core::Profile;
use convoke_core::message::Rumor;
use rmp_serde::config::BytesMode;
use serde::Serialize;

use super::cluster;
use super::peers::COPIES;
use crate::change::Change;
use crate::harness::address;
use crate::harness::meter::{Meter, Scope};
use crate::harness::namespace::report;

const PORT: u16 = 7946;
/// The updates that are sent before the node has to report them. More would overflow its socket's buffer.
const FLUSH: usize = 64;
/// The messages in one packet, which then has about 1,100 bytes if they are profiles.
const PACKED: usize = 5;

// The first byte of each kind of message.
const ALIVE: u8 = 4;
const DEAD: u8 = 5;
const COMPOUND: u8 = 7;
/// The lowest, highest and current version of the protocol, and the same for the delegate.
const VERSIONS: [u8; 6] = [1, 5, 2, 0, 0, 0];

#[derive(Serialize)]
#[serde(untagged, rename_all_fields = "PascalCase")]
enum Message<'a> {
    Alive {
        incarnation: u32,
        node: &'a str,
        addr: Vec<u8>,
        port: u16,
        meta: Vec<u8>,
        vsn: Vec<u8>,
    },
    Dead {
        incarnation: u32,
        node: &'a str,
        from: &'a str,
    },
}

struct Subject {
    process: Scope,
    socket: UdpSocket,
    lines: Lines<BufReader<ChildStdout>>,
}

/// No wait has a time limit, because the watchdog ends a run that hangs.
pub(super) fn run(program: &Path, members: u32) -> anyhow::Result<()> {
    let mut command = Command::new(program);
    let mut child = (command.stdin(Stdio::piped()).stdout(Stdio::piped())).spawn()?;
    let mut input = child.stdin.take().expect("it is piped");
    let mut subject = Subject {
        process: Scope::Processes(vec![child.id()]),
        socket: UdpSocket::bind((cluster::address(0), 0))?,
        lines: BufReader::new(child.stdout.take().expect("it is piped")).lines(),
    };
    writeln!(input, "start 0 {}", address(0))?;
    subject.wait_for_lines(1, "ok start 0")?;
    subject.socket.connect((address(0), PORT))?;
    let process = subject.process.clone();
    let alone = process.memory("RssAnon")?;
    let report_memory = |when: &str| {
        let bytes = (process.memory("RssAnon")? - alone) / f64::from(members);
        report(format!("Memory for each member, {when}"), "B", bytes);
        anyhow::Ok(())
    };

    let profiles = (1..members).map(|number| Profile::clone(&cluster::profile(number)));
    let mut all: Vec<_> = profiles.collect();
    subject.change(&mut all, Change::Refute)?;
    report_memory("before the events")?;
    let fail = Change::Fail(cluster::profile(0).id());
    let zone = all.len() / 3;
    subject.measure("A zone is lost", &mut all[..zone], fail)?;
    subject.change(&mut all[..zone], Change::Refute)?;
    subject.measure("All change a tag", &mut all, Change::Retag)?;
    report_memory("after the events")?;
    drop(input);
    ensure!(child.wait()?.success(), "memberlist did not exit cleanly");
    Ok(())
}

impl Subject {
    fn measure(&mut self, name: &str, hit: &mut [Profile], change: Change) -> anyhow::Result<()> {
        let meter = Meter::start(self.process.clone())?;
        self.change(hit, change)?;
        let micros = meter.read()?.cpu * 1e6 / hit.len() as f64;
        let name = format!("{name}: the node's thread, for each change");
        report(name, "µs", micros);
        Ok(())
    }

    /// The change must be one that memberlist reports, which a refutation by a live member is not.
    fn change(&mut self, hit: &mut [Profile], change: Change) -> anyhow::Result<()> {
        for flush in hit.chunks_mut(FLUSH) {
            let messages = flush.iter_mut().map(|member| encode(member, change));
            let messages = messages.collect::<anyhow::Result<Vec<_>>>()?;
            for packet in messages.chunks(PACKED).map(compound) {
                (0..COPIES).try_for_each(|_| self.socket.send(&packet).map(drop))?;
            }
            let is_failure = matches!(change, Change::Fail(_));
            self.wait_for_lines(flush.len(), if is_failure { " failed" } else { " up" })?;
        }
        Ok(())
    }

    fn wait_for_lines(&mut self, mut count: usize, ending: &str) -> anyhow::Result<()> {
        while count > 0 {
            let line = self.lines.next().context("memberlist has exited")??;
            count -= usize::from(line.ends_with(ending));
        }
        Ok(())
    }
}

/// Applies the change to a member, and returns memberlist's message about it.
fn encode(member: &mut Profile, change: Change) -> anyhow::Result<Vec<u8>> {
    let kind = match change.rumor(member) {
        Rumor::Alive(next) => {
            member.clone_from(&next);
            ALIVE
        }
        _ => DEAD,
    };
    // Its incarnations have 32 bits.
    let incarnation = member.life.incarnation.0 as u32;
    let node = member.name.as_str();
    let message = match (kind, member.address.ip()) {
        (ALIVE, IpAddr::V4(ip)) => {
            let tags = (member.tags.iter()).map(|(key, value)| format!("{key}={value},"));
            Message::Alive {
                incarnation,
                node,
                addr: ip.octets().into(),
                port: PORT,
                meta: tags.collect::<String>().into(),
                vsn: VERSIONS.into(),
            }
        }
        _ => Message::Dead {
            incarnation,
            node,
            from: "seed",
        },
    };
    let mut bytes = vec![kind];
    let serializer = rmp_serde::Serializer::new(&mut bytes).with_struct_map();
    message.serialize(&mut serializer.with_bytes(BytesMode::ForceAll))?;
    Ok(bytes)
}

/// A packet of several messages: their number, their lengths, and then the messages.
fn compound(messages: &[Vec<u8>]) -> Vec<u8> {
    let mut packet = vec![COMPOUND, messages.len() as u8];
    packet.extend(
        messages
            .iter()
            .flat_map(|it| (it.len() as u16).to_be_bytes()),
    );
    packet.extend(messages.concat());
    packet
}
