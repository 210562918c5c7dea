//! Collects the times at which the nodes of a cluster see each round's message.

use std::collections::BTreeMap;
use std::io;
use std::time::{Duration, Instant};

use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use crate::{PAUSE, ROUND_TIMEOUT, ROUNDS, SETTLE};

/// Reports one node's arrivals.
#[derive(Clone)]
pub(crate) struct Observer(usize, mpsc::UnboundedSender<(usize, usize, Instant)>);

impl Observer {
    /// Takes any text; one that ends with `round-N` is an arrival.
    pub(crate) fn saw(&self, text: &str) {
        let round = text
            .rsplit_once("round-")
            .and_then(|(_, round)| round.parse().ok());
        if let Some(round) = round {
            // An error means that the measurement is over.
            let _ = self.1.send((round, self.0, Instant::now()));
        }
    }
}

pub(crate) struct Arrivals {
    size: usize,
    sender: mpsc::UnboundedSender<(usize, usize, Instant)>,
    receiver: mpsc::UnboundedReceiver<(usize, usize, Instant)>,
}

impl Arrivals {
    pub(crate) fn new(size: usize) -> Self {
        let (sender, receiver) = mpsc::unbounded_channel();
        Self {
            size,
            sender,
            receiver,
        }
    }

    pub(crate) fn observer(&self, node: usize) -> Observer {
        Observer(node, self.sender.clone())
    }

    /// Has `send(node, name)` send each round's message. Returns, for each round, the time until the
    /// last node has it: from the returned instant, or else from the first arrival.
    pub(crate) async fn rounds(
        mut self,
        send: impl AsyncFn(usize, &str) -> io::Result<Option<Instant>>,
    ) -> io::Result<Vec<Duration>> {
        sleep(SETTLE).await;
        let mut times = Vec::new();
        for round in 0..ROUNDS {
            let sent = send(round * 37 % self.size, &format!("round-{round}")).await?;
            let mut arrivals = BTreeMap::new();
            while arrivals.len() < self.size {
                let Ok(Some((of, node, at))) = timeout(ROUND_TIMEOUT, self.receiver.recv()).await
                else {
                    let reached = arrivals.len();
                    return Err(io::Error::other(format!(
                        "round {round} reached only {reached} nodes"
                    )));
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
