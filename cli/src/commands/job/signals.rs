//! The signals that `lead` and `run` forward to their command.

use std::io;
use std::task::Poll;

use rustix::process::Signal;
use tokio::signal::unix::{self, SignalKind};

use super::system;

/// These end a `lead` that is waiting.
const ENDING: [Signal; 4] = [Signal::HUP, Signal::INT, Signal::QUIT, Signal::TERM];
const OTHERS: [Signal; 3] = [Signal::USR1, Signal::USR2, Signal::WINCH];

pub(in crate::commands) struct Signals(Vec<(Signal, unix::Signal)>);

impl Signals {
    /// A signal that is ignored, as under `nohup`, stays ignored here and in the command.
    pub(in crate::commands) fn listen() -> io::Result<Self> {
        let ignored = system::ignored_signals();
        let wanted = ENDING.into_iter().chain(OTHERS);
        let wanted = wanted.filter(|signal| ignored >> (signal.as_raw() - 1) & 1 == 0);
        let listen = |it: Signal| Ok((it, unix::signal(SignalKind::from_raw(it.as_raw()))?));
        wanted.map(listen).collect::<io::Result<_>>().map(Self)
    }

    /// Cancel safe.
    pub(in crate::commands) async fn next(&mut self) -> Signal {
        std::future::poll_fn(|cx| {
            let mut all = self.0.iter_mut();
            let arrived =
                all.find_map(|(signal, stream)| stream.poll_recv(cx).is_ready().then_some(*signal));
            arrived.map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }

    /// The next signal that ends a `lead` that is waiting. Cancel safe.
    pub(in crate::commands) async fn ending(&mut self) -> Signal {
        loop {
            let signal = self.next().await;
            if ENDING.contains(&signal) {
                return signal;
            }
        }
    }
}
