//! Injects the fuzzer's messages into a history: the messages of a deterministic run of a cluster.
//!
//! Most messages have an effect only as the reply to an earlier message, whose ids and versions
//! they must match. The first byte of an input therefore selects a position in the history, and the
//! remaining bytes are delivered before the message at that position. Each seed holds the original
//! message of its position, so mutation starts from bytes that the receiver is waiting for.

use super::packets::SEPARATOR;

const PARTS_MAX: usize = 4;

/// Counts the messages of a history, and inserts the fuzzer's messages.
#[derive(Default)]
pub(super) struct History {
    position: usize,
    added: Vec<Vec<u8>>,
    messages: Vec<Vec<u8>>,
}

impl History {
    /// Parses a fuzzer input. Its first byte is the position. The rest is injected whole as one message,
    /// and also split at separators into further messages. Returns `None` if no message decodes,
    /// because the history would then be unchanged.
    pub(super) fn of(input: &[u8], decodes: impl Fn(&[u8]) -> bool) -> Option<Self> {
        let (position, bytes) = input.split_first()?;
        let parts = bytes.split(|byte| *byte == SEPARATOR).take(PARTS_MAX);
        let parts = std::iter::once(bytes).chain(parts.filter(|part| part.len() < bytes.len()));
        let added: Vec<_> = parts.filter(|part| decodes(part)).map(Vec::from).collect();
        (!added.is_empty()).then(|| Self {
            position: usize::from(*position),
            added,
            messages: Vec::new(),
        })
    }

    /// What is delivered when a node sends `message`.
    pub(super) fn deliver(&mut self, message: Vec<u8>) -> Vec<Vec<u8>> {
        let mut delivered = Vec::new();
        if self.messages.len() == self.position {
            delivered.append(&mut self.added);
        }
        delivered.push(message.clone());
        self.messages.push(message);
        delivered
    }

    /// One input for each message that was sent.
    pub(super) fn into_seeds(self) -> Vec<Vec<u8>> {
        let numbered = (0..=u8::MAX).zip(self.messages);
        numbered
            .map(|(position, message)| [vec![position], message].concat())
            .collect()
    }
}
