//! The `[kv]`, `[events]` and `[handlers]` tables.

use super::key::{Key, key};
use super::screen::Content;
use super::value::{Parse, Raw};
use crate::config::handler::{Handler, redacted};
use crate::host::supervision::Program;

pub(super) const HANDLERS_MAX: usize = 64;

pub(super) fn keys() -> Vec<Key> {
    vec![
        key("kv.value_bytes_max", |s| &mut s.services.value_bytes_max, "Largest value that this node writes to the key-value state, in bytes.")
            .within(1, 1 << 20),
        key("kv.total_bytes_max", |s| &mut s.services.kv_bytes_max, "Size of the key-value state, in bytes, above which this node refuses writes that grow it. An entry counts as its key, its value and 128 bytes. Use the same value on all nodes.")
            .within(1 << 10, 256 << 20),
        key("events.repair_window", |s| &mut s.services.event_window, "How long user events are kept for members that missed them. Use the same value on all nodes.")
            .within(1000, 3_600_000),
        key("handlers.run", |s| &mut s.handlers, "Programs to run on events, queries and calls, each as \"FILTER=COMMAND\", such as \"user:deploy=/usr/local/bin/deploy\". No shell is involved. With the prefix `detached:`, a run continues when the agent stops. With the prefix `serf:`, the filter and the script are as in Serf. In a variable, put each on its own line."),
        key("handlers.timeout", |s| &mut s.handler_limits.timeout, "Time after which a handler and its child processes are killed.")
            .within(10, 86_400_000),
        key("handlers.concurrency", |s| &mut s.handler_limits.concurrency, "Handler processes that run at a time. Each handler takes its events one at a time.")
            .within(1, 256),
    ]
}

impl Parse for Program {
    const CONTENT: Content = Content::Commands;

    fn expects() -> String {
        "a command such as \"/usr/local/bin/program --flag\"".into()
    }

    fn parse(raw: &Raw) -> Result<Self, String> {
        raw.text().ok_or_else(String::new)?.parse()
    }

    fn print(&self) -> String {
        self.to_string().print()
    }

    fn print_redacted(&self) -> String {
        redacted(self.name(), self).print()
    }
}

/// The list of handlers. Unlike other lists, it is not split at commas, because filters and
/// commands may contain them.
#[derive(Clone, Debug, Default)]
pub(crate) struct HandlerList(pub(crate) Vec<Handler>);

impl Parse for HandlerList {
    const CONTENT: Content = Content::Commands;

    fn expects() -> String {
        "a list, each entry a handler such as \"user:deploy=/usr/local/bin/deploy\"".into()
    }

    fn parse(raw: &Raw) -> Result<Self, String> {
        let texts: Option<Vec<String>> = match raw {
            Raw::List(items) => items.iter().map(|it| it.text().map(Into::into)).collect(),
            Raw::Word(text) if text.trim_start().starts_with('[') => {
                let list = text.trim().parse::<toml::Value>();
                list.ok().and_then(|list| list.try_into().ok())
            }
            _ => raw
                .text()
                .map(|text| text.lines().map(Into::into).collect()),
        };
        let texts = texts.ok_or_else(String::new)?;
        if texts.len() > HANDLERS_MAX {
            return Err(format!("at most {HANDLERS_MAX} handlers are allowed"));
        }
        let handler = |(text, number): (&String, usize)| {
            text.parse()
                .map_err(|reason| format!("handler {number}: {reason}"))
        };
        let handlers = texts.iter().zip(1..).map(handler);
        handlers.collect::<Result<_, _>>().map(Self)
    }

    fn print(&self) -> String {
        Vec::from_iter(self.0.iter().map(Handler::to_string)).print()
    }

    fn print_redacted(&self) -> String {
        let handlers: Vec<_> = self.0.iter().map(Handler::redacted).collect();
        handlers.print()
    }
}
