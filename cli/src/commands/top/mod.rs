//! `convoke top`: a live view of the cluster in the terminal.
//!
//! `feed` fetches updates from the node, `state` applies those updates and key presses, and
//! `screen` draws the state.

mod feed;
mod screen;
mod state;
#[cfg(test)]
pub(super) mod tests;

use std::io::{self, IsTerminal};

use anyhow::Context as _;
use jiff::Timestamp;
use ratatui::DefaultTerminal;
use ratatui::crossterm::event::{self, Event};
use tokio::sync::mpsc;

use super::Wanted;
use crate::client::Client;
use crate::exit::{Code, Exit};
use crate::host::signals::Signals;
use state::{Effect, State};

/// Queue length for updates and for keys. A full queue makes its producer wait.
const QUEUE_MAX: usize = 256;

pub(super) async fn run(wanted: &Wanted) -> anyhow::Result<()> {
    if !io::stdin().is_terminal() || !io::stdout().is_terminal() {
        let message =
            "top needs a terminal: in scripts, use `convoke members` or `convoke monitor`";
        return Err(Exit::error(Code::Usage, message));
    }
    let client = wanted.client().await?;
    let state = State::new(client.get("/v1/status").await?);
    let mut signals = Signals::listen().context("cannot install signal handlers")?;
    let mut terminal = ratatui::try_init().context("cannot set up the terminal")?;
    let outcome = tokio::select! {
        outcome = interact(&mut terminal, &client, state) => outcome,
        _ = signals.next() => Ok(()),
    };
    let restored = ratatui::try_restore().and_then(|()| terminal.show_cursor());
    if restored.is_err() {
        // Skip the terminal's destructor: after a hangup, it would panic while printing this error.
        std::mem::forget(terminal);
    }
    outcome.and(restored.context("cannot restore the terminal"))
}

async fn interact(
    terminal: &mut DefaultTerminal,
    client: &Client,
    mut state: State,
) -> anyhow::Result<()> {
    let (sender, mut updates) = mpsc::channel(QUEUE_MAX);
    tokio::spawn(feed::poll_status(client.clone(), sender.clone()));
    tokio::spawn(feed::follow_events(client.clone(), sender.clone()));
    let mut input = read_input();
    let mut batch = Vec::new();
    loop {
        terminal.draw(|frame| screen::draw(frame, &mut state, Timestamp::now()))?;
        tokio::select! {
            _ = updates.recv_many(&mut batch, QUEUE_MAX) => {
                batch.drain(..).for_each(|update| state.apply(update));
            }
            event = input.recv() => {
                let Event::Key(key) = event.context("cannot read the terminal")? else {
                    continue;
                };
                match state.handle_key(key) {
                    Some(Effect::Quit) => return Ok(()),
                    Some(Effect::Explain(name)) => {
                        tokio::spawn(feed::explain(client.clone(), name, sender.clone()));
                    }
                    None => {}
                }
            }
        }
    }
}

/// Reads keys and resizes on a detached thread, because a blocking read cannot be cancelled.
fn read_input() -> mpsc::Receiver<Event> {
    let (sender, receiver) = mpsc::channel(QUEUE_MAX);
    std::thread::spawn(move || {
        while event::read().is_ok_and(|event| sender.blocking_send(event).is_ok()) {}
    });
    receiver
}
