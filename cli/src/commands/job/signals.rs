//! The signals that `lead` and `run` forward to their command.

use std::io;
use std::task::Poll;

use futures_util::future::OptionFuture;
use rustix::process::Signal;
use tokio::signal::unix::{self, SignalKind};

use super::link::Order;
use super::system::IgnoredSignals;
use crate::host::supervision;

/// These end a `lead` that is waiting.
const ENDING: [Signal; 4] = [Signal::HUP, Signal::INT, Signal::QUIT, Signal::TERM];
const OTHERS: [Signal; 3] = [Signal::USR1, Signal::USR2, Signal::WINCH];

pub(in crate::commands) struct Signals {
    handled: Vec<(Signal, unix::Signal)>,
    ignored: Option<IgnoredSignals>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::commands) enum Received {
    Handled(Signal),
    /// It was ignored when this process started, as under `nohup`. It is passed on, and has no other
    /// effect.
    Ignored(Signal),
}

impl Received {
    /// The order that passes it on to the command.
    pub(in crate::commands) fn order(self) -> Order {
        match self {
            Self::Handled(signal) => Order::Signal(signal.as_raw()),
            Self::Ignored(signal) => Order::Offer(signal.as_raw()),
        }
    }
}

impl Signals {
    /// Catches the signals that are ignored, without a handler, so that the command still inherits them
    /// as ignored. Call it before the process starts a thread.
    pub(in crate::commands) fn catch_ignored() -> io::Result<Option<IgnoredSignals>> {
        let ignored = Vec::from_iter(forwarded(true));
        let catch = || IgnoredSignals::catch(&ignored);
        (!ignored.is_empty()).then(catch).transpose()
    }

    /// Installs handlers for the signals that are not ignored.
    pub(in crate::commands) fn listen(ignored: Option<IgnoredSignals>) -> io::Result<Self> {
        let listen = |it: Signal| Ok((it, unix::signal(SignalKind::from_raw(it.as_raw()))?));
        let handled = forwarded(false).map(listen).collect::<io::Result<_>>()?;
        Ok(Self { handled, ignored })
    }

    /// Cancel safe.
    pub(in crate::commands) async fn next(&mut self) -> Received {
        let handled = std::future::poll_fn(|cx| {
            let mut all = self.handled.iter_mut();
            let arrived =
                all.find_map(|(signal, stream)| stream.poll_recv(cx).is_ready().then_some(*signal));
            arrived.map_or(Poll::Pending, Poll::Ready)
        });
        let ignored = OptionFuture::from(self.ignored.as_ref().map(IgnoredSignals::next));
        tokio::select! {
            signal = handled => Received::Handled(signal),
            Some(Some(signal)) = ignored => Received::Ignored(signal),
        }
    }

    /// The next signal that ends a `lead` that is waiting. Cancel safe.
    pub(in crate::commands) async fn ending(&mut self) -> Signal {
        loop {
            if let Received::Handled(signal) = self.next().await
                && ENDING.contains(&signal)
            {
                return signal;
            }
        }
    }
}

/// The forwarded signals that this process ignores, or the others.
fn forwarded(is_ignored: bool) -> impl Iterator<Item = Signal> {
    let all = ENDING.into_iter().chain(OTHERS);
    all.filter(move |&signal| supervision::is_ignored(signal) == is_ignored)
}
