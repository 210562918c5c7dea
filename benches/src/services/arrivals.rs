//! Collects the times at which the nodes of a cluster see each round's message.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::bail;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use super::Scale;

/// Time between two rounds.
const PAUSE: Duration = Duration::from_secs(2);
/// How long one round may take before the measurement fails.
const ROUND_TIMEOUT: Duration = Duration::from_secs(30);

/// Reports one node's arrivals.
#[derive(Clone)]
pub(super) struct Observer(usize, mpsc::UnboundedSender<(usize, usize, Instant)>);

impl Observer {
    /// Records an arrival if `text` ends with `round-N`, and ignores any other text.
    pub(super) fn saw(&self, text: &str) {
        let round = text
            .rsplit_once("round-")
            .and_then(|(_, round)| round.parse().ok());
        if let Some(round) = round {
            // An error means that the measurement is over.
            let _ = self.1.send((round, self.0, Instant::now()));
        }
    }
}

pub(super) struct Arrivals {
    size: usize,
    sender: mpsc::UnboundedSender<(usize, usize, Instant)>,
    receiver: mpsc::UnboundedReceiver<(usize, usize, Instant)>,
}

impl Arrivals {
    pub(super) fn new(size: usize) -> Self {
        let (sender, receiver) = mpsc::unbounded_channel();
        Self {
            size,
            sender,
            receiver,
        }
    }

    pub(super) fn observer(&self, node: usize) -> Observer {
        Observer(node, self.sender.clone())
    }

    /// Calls `send(node, name)` to send each round's message. Returns, for each round, the time
    /// until the last node has the message. That time is measured from the `Instant` in the result
    /// of `send`, or from the first arrival if the result is `None`.
    pub(super) async fn rounds(
        mut self,
        scale: &Scale,
        send: impl AsyncFn(usize, &str) -> anyhow::Result<Option<Instant>>,
    ) -> anyhow::Result<Vec<Duration>> {
        sleep(scale.settle).await;
        let mut times = Vec::new();
        for round in 0..scale.rounds {
            let sent = send(round * 37 % self.size, &format!("round-{round}")).await?;
            let mut arrivals = BTreeMap::new();
            while arrivals.len() < self.size {
                let Ok(Some((of, node, at))) = timeout(ROUND_TIMEOUT, self.receiver.recv()).await
                else {
                    bail!("round {round} reached only {} nodes", arrivals.len());
                };
                if of == round {
                    arrivals.entry(node).or_insert(at);
                }
            }
            let (first, last) = (arrivals.values().min().copied(), arrivals.values().max());
            times.extend(last.zip(sent.or(first)).map(|(last, start)| *last - start));
            sleep(PAUSE).await;
        }
        Ok(times)
    }
}
