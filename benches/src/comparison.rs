//! Anti-entropy between two engines, as after a partition.

use convoke_core::member::Standing;
use convoke_core::message::{Compare, Message};
use convoke_core::reconcile::opening;
use convoke_core::{Class, Engine, Instant, NodeId, Output};

use crate::crowd::{CLUSTER, contact, drain, engine, renewed, tell};
use crate::{life, profile};

/// The state of every member in a cluster of size `members`, sorted by id.
fn items(members: u32) -> Vec<(NodeId, Standing)> {
    let mut items: Vec<_> = (0..members)
        .map(|n| (profile(n).id(), Standing::alive(life())))
        .collect();
    items.sort_unstable_by_key(|(id, _)| *id);
    items
}

/// Two engines with the same members. For `differences` members, the first engine has a newer version.
pub fn apart(members: u32, differences: u32) -> [Engine; 2] {
    let [mut one, other] = [engine(members), engine(members)];
    for n in 2..2 + differences {
        tell(&mut one, renewed(n, 1));
        drain(&mut one);
    }
    [one, other]
}

/// The opening request, which the second engine sends.
pub fn question(members: u32) -> Message {
    Message::Compare(Compare {
        cluster: CLUSTER,
        ranges: opening(items(members).as_slice()),
    })
}

/// Delivers `question` to the first engine, then passes replies back and forth until there are
/// none. Both engines are member 0, and each sees the other as member 1.
pub fn compare(engines: &mut [Engine; 2], question: Message) {
    let (mut to, mut asked) = (0, vec![question]);
    let other = contact(1);
    while !asked.is_empty() {
        let said = engines[to].packet(std::mem::take(&mut asked));
        engines[to].handle_packet(Instant::ORIGIN, &other, Class::Reliable, said);
        asked = answers(&mut engines[to]);
        to = 1 - to;
    }
}

/// The messages that the engine sends in reply. They include no gossip, because no timer is run.
fn answers(engine: &mut Engine) -> Vec<Message> {
    let mut answers = Vec::new();
    loop {
        match engine.poll_output() {
            Output::Transmit(transmit) => answers.extend(transmit.packet.messages),
            Output::Timeout(_) => return answers,
            _ => {}
        }
    }
}
