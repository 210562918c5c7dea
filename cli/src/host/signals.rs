//! The signals that a running node handles: SIGINT and SIGTERM stop it, and SIGHUP reloads its
//! configuration.

use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::flag;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// What a signal asks for.
pub(crate) enum SignalRequest {
    /// Stop. Holds the signal's number.
    Stop(i32),
    /// Reload the configuration.
    Reload,
}

/// The installed signal handlers.
pub(crate) struct Signals {
    interrupt: Signal,
    terminate: Signal,
    hangup: Signal,
}

impl Signals {
    /// Installs the handlers. A second SIGINT or SIGTERM exits the process with code 128 plus the signal's
    /// number. That exit happens inside the signal handler, so it does not depend on any async runtime.
    ///
    /// # Errors
    /// If a handler cannot be installed.
    pub(crate) fn listen() -> io::Result<Self> {
        let signals = Self {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            hangup: signal(SignalKind::hangup())?,
        };
        let ending = Arc::new(AtomicBool::new(false));
        for number in [SIGINT, SIGTERM] {
            // Handlers run in the order of registration, so the first signal only sets the flag,
            // and the second exits.
            flag::register_conditional_shutdown(number, 128 + number, ending.clone())?;
            flag::register(number, ending.clone())?;
        }
        Ok(signals)
    }

    /// The next signal. Cancel safe.
    pub(crate) async fn next(&mut self) -> SignalRequest {
        tokio::select! {
            _ = self.interrupt.recv() => SignalRequest::Stop(SignalKind::interrupt().as_raw_value()),
            _ = self.terminate.recv() => SignalRequest::Stop(SignalKind::terminate().as_raw_value()),
            _ = self.hangup.recv() => SignalRequest::Reload,
        }
    }

    /// Waits for SIGINT or SIGTERM, and returns its number. Cancel safe.
    pub(crate) async fn end(&mut self) -> i32 {
        loop {
            if let SignalRequest::Stop(number) = self.next().await {
                return number;
            }
        }
    }
}
