//! Ctrl-C: abandons the runs in progress, so that the completed ones can be reported.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use tokio::runtime;
use tokio::signal::unix::{SignalKind, signal};

use crate::exit::Code;

/// A flag that is set when the user interrupts the command.
#[derive(Clone, Debug, Default)]
pub(in super::super) struct Stop {
    asked: Arc<AtomicBool>,
}

impl Stop {
    /// Installs the Ctrl-C handler. A second Ctrl-C exits the process at once.
    ///
    /// # Errors
    /// If the signal handler or its thread cannot be set up.
    pub(in super::super) fn on_interrupt() -> io::Result<Self> {
        let stop = Self::default();
        let listener = stop.clone();
        let runtime = runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let mut interrupts = {
            let _inside = runtime.enter();
            signal(SignalKind::interrupt())?
        };
        let listen = move || {
            runtime.block_on(async {
                interrupts.recv().await;
                listener.ask();
                interrupts.recv().await;
                std::process::exit(Code::Interrupted as i32);
            });
        };
        thread::Builder::new()
            .name("interrupts".into())
            .spawn(listen)?;
        Ok(stop)
    }

    /// Requests a stop, as Ctrl-C does.
    pub(super) fn ask(&self) {
        self.asked.store(true, Ordering::Relaxed);
    }

    /// Whether a stop was requested.
    pub(super) fn is_asked(&self) -> bool {
        self.asked.load(Ordering::Relaxed)
    }

    /// Unwinds out of the calling run if a stop was requested.
    pub(super) fn unwind_if_asked(&self) {
        if self.is_asked() {
            // Unlike `panic!`, this does not run the panic hook.
            std::panic::resume_unwind(Box::new("stopped"));
        }
    }
}
