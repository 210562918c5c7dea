//! Parsing and printing of configuration values.
//!
//! Values in a file have types, but those from the environment and the command line are only text.
//! Both become a [`Raw`], which the type of the target field parses ([`Parse`]). Every source
//! therefore accepts the same values and gives the same errors.

use std::net::SocketAddr;
use std::time::Duration;

use convoke::excerpt;
use convoke_core::NodeName;
use jiff::{SignedDuration, Span, SpanRelativeTo};

use super::screen::{self, Content, HAS_LINE_END, LINE_ENDS};
use super::syntax;
use crate::text::target::local_name;

/// A value before parsing.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Raw {
    /// A string in the file.
    Text(String),
    /// An integer in the file.
    Integer(i64),
    /// A boolean in the file.
    Boolean(bool),
    /// An array in the file.
    List(Vec<Raw>),
    /// The entries of a table whose keys the user chooses, by dotted path.
    Table(Vec<(String, Raw)>),
    /// Untyped text from the environment or the command line. The key decides its type.
    Word(String),
    /// A description of a value that no key accepts, for the error message.
    Other(&'static str),
}

impl Raw {
    pub(crate) fn text(&self) -> Option<&str> {
        match self {
            Self::Text(text) | Self::Word(text) => Some(text),
            _ => None,
        }
    }

    /// The text in lower case and trimmed, for values that are keywords.
    pub(super) fn keyword(&self) -> Option<String> {
        self.text().map(|text| text.trim().to_ascii_lowercase())
    }

    /// Describes the value for an error message.
    pub(crate) fn describe(&self) -> String {
        match self {
            Self::Text(text) | Self::Word(text) => excerpt::quoted(text),
            Self::Integer(number) => number.to_string(),
            Self::Boolean(value) => value.to_string(),
            Self::List(_) => "a list".into(),
            Self::Table(_) => "a table".into(),
            Self::Other(what) => (*what).into(),
        }
    }
}

/// A type that a configuration value can have.
pub(crate) trait Parse: Sized {
    /// Decides what counts as stray text, and whether errors may quote a value.
    const CONTENT: Content = Content::Plain;
    /// Describes the valid values. Error messages put it after "expected".
    fn expects() -> String;
    /// Parses a value. The error is a reason to add to [`Parse::expects`], and may be empty.
    fn parse(raw: &Raw) -> Result<Self, String>;
    /// Formats the value as TOML.
    fn print(&self) -> String;
    /// Like [`Parse::print`], without the parts that may be credentials: arguments and queries.
    fn print_redacted(&self) -> String {
        self.print()
    }
    /// The value as a number, for range checks. Durations are in milliseconds.
    fn measure(&self) -> Option<u64> {
        None
    }
    /// A warning if an accepted value may not mean what its author intended.
    fn caveat(_raw: &Raw) -> Option<String> {
        None
    }
}

/// Parses a value from any source.
///
/// # Errors
/// A message that says what was expected.
pub(super) fn read<T: Parse>(raw: &Raw) -> Result<T, String> {
    let raw = &screen::clean(T::CONTENT, raw)?;
    T::parse(raw).map_err(|reason| mismatch::<T>(raw, &reason))
}

fn mismatch<T: Parse>(raw: &Raw, reason: &str) -> String {
    let expects = T::expects();
    let separator = if reason.is_empty() { "" } else { ": " };
    match (raw, T::CONTENT) {
        (Raw::Table(_), _) if !reason.is_empty() => reason.to_owned(),
        (Raw::List(_), _) if !reason.is_empty() => format!("{reason}: expected {expects}"),
        (_, Content::Credential | Content::Commands) => {
            format!("expected {expects}{separator}{reason}")
        }
        (_, Content::Plain | Content::Path) => {
            let found = raw.describe();
            format!("expected {expects}, found {found}{separator}{reason}")
        }
    }
}

/// A field of the configuration, which may be optional. Unlike [`Parse`], it works as a trait
/// object.
pub(crate) trait Setting {
    /// As [`Parse::expects`].
    fn expects(&self) -> String;
    /// [Reads](read) and stores a value. An error leaves the field unchanged.
    fn read(&mut self, raw: &Raw) -> Result<(), String>;
    /// The value as TOML, or `None` if it is unset.
    fn show(&self) -> Option<String>;
    /// As [`Parse::print_redacted`].
    fn show_redacted(&self) -> Option<String>;
    /// As [`Parse::measure`].
    fn measure(&self) -> Option<u64>;
    /// As [`Parse::caveat`].
    fn caveat(&self, raw: &Raw) -> Option<String>;
}

impl<T: Parse> Setting for T {
    fn expects(&self) -> String {
        T::expects()
    }

    fn read(&mut self, raw: &Raw) -> Result<(), String> {
        *self = read(raw)?;
        Ok(())
    }

    fn show(&self) -> Option<String> {
        Some(self.print())
    }

    fn show_redacted(&self) -> Option<String> {
        Some(self.print_redacted())
    }

    fn measure(&self) -> Option<u64> {
        Parse::measure(self)
    }

    fn caveat(&self, raw: &Raw) -> Option<String> {
        <T as Parse>::caveat(raw)
    }
}

impl<T: Parse> Setting for Option<T> {
    fn expects(&self) -> String {
        T::expects()
    }

    fn read(&mut self, raw: &Raw) -> Result<(), String> {
        *self = Some(read(raw)?);
        Ok(())
    }

    fn show(&self) -> Option<String> {
        self.as_ref().map(T::print)
    }

    fn show_redacted(&self) -> Option<String> {
        self.as_ref().map(T::print_redacted)
    }

    fn measure(&self) -> Option<u64> {
        self.as_ref().and_then(Parse::measure)
    }

    fn caveat(&self, raw: &Raw) -> Option<String> {
        <T as Parse>::caveat(raw)
    }
}

/// The maximum number of entries in a list.
pub(crate) const LIST_MAX: usize = 4096;

impl<T: Parse> Parse for Vec<T> {
    const CONTENT: Content = T::CONTENT;

    fn expects() -> String {
        format!("a list, each entry {}", T::expects())
    }

    fn parse(raw: &Raw) -> Result<Self, String> {
        let items = items(raw).ok_or_else(String::new)?;
        if items.len() > LIST_MAX {
            return Err(format!(
                "the list has {} entries, more than the limit of {LIST_MAX}",
                items.len()
            ));
        }
        let item = |raw| T::parse(raw).map_err(|reason| in_list(raw, &reason));
        items.iter().map(item).collect()
    }

    fn print(&self) -> String {
        let items: Vec<String> = self.iter().map(T::print).collect();
        format!("[{}]", items.join(", "))
    }
}

/// The entries of a list. A single value is a list of one.
fn items(raw: &Raw) -> Option<Vec<Raw>> {
    match raw {
        Raw::List(items) => Some(items.clone()),
        Raw::Text(words) | Raw::Word(words) => Some(split(words)),
        Raw::Integer(_) => Some(vec![raw.clone()]),
        Raw::Boolean(_) | Raw::Table(_) | Raw::Other(_) => None,
    }
}

/// Splits a comma-separated list. Also accepts the array syntax of a file: `["50ms", "250ms"]`.
fn split(words: &str) -> Vec<Raw> {
    // In an array of strings, a comma between quotes separates nothing.
    if let Some(Raw::List(items)) = syntax::toml::value(words.trim())
        && (items.iter()).all(|item| item.text().is_some_and(|text| !text.is_empty()))
    {
        return items;
    }
    let list = words.trim().strip_circumfix('[', ']');
    // `[::1]` is an address, not a list.
    let list = list.filter(|_| !starts_with_ipv6(words));
    let words = list.unwrap_or(words).split(',').map(str::trim);
    words
        .map(|word| if list.is_some() { unquote(word) } else { word })
        .filter(|word| !word.is_empty())
        .map(|word| Raw::Word(word.to_owned()))
        .collect()
}

fn starts_with_ipv6(text: &str) -> bool {
    let first = text
        .trim()
        .strip_prefix('[')
        .and_then(|rest| rest.split_once(']'));
    first.is_some_and(|(inner, _)| inner.parse::<std::net::Ipv6Addr>().is_ok())
}

/// Removes one pair of single or double quotes.
pub(super) fn unquote(word: &str) -> &str {
    let inner = |quote: char| word.strip_circumfix(quote, quote);
    inner('"').or_else(|| inner('\'')).unwrap_or(word)
}

fn in_list(raw: &Raw, reason: &str) -> String {
    match reason {
        "" => format!("invalid entry {}", raw.describe()),
        reason => reason.to_owned(),
    }
}

impl Parse for String {
    fn expects() -> String {
        "a string".into()
    }

    fn parse(raw: &Raw) -> Result<Self, String> {
        match raw {
            Raw::Text(text) | Raw::Word(text) if text.is_empty() => Err("it is empty".into()),
            Raw::Word(text) if text.contains(LINE_ENDS) => Err(HAS_LINE_END.into()),
            // This happens when the closing quotes of a multi-line string are on their own line.
            Raw::Text(text) if text.ends_with(LINE_ENDS) => {
                Err("it ends in a line end: write it on one line".into())
            }
            Raw::Text(text) | Raw::Word(text) => Ok(text.clone()),
            _ => Err(String::new()),
        }
    }

    fn print(&self) -> String {
        toml::Value::String(self.clone()).to_string()
    }
}

impl Parse for bool {
    fn expects() -> String {
        "true or false".into()
    }

    fn parse(raw: &Raw) -> Result<Self, String> {
        match (raw, raw.keyword().as_deref()) {
            (Raw::Boolean(true) | Raw::Integer(1), _) | (_, Some("true" | "on" | "yes" | "1")) => {
                Ok(true)
            }
            (Raw::Boolean(false) | Raw::Integer(0), _)
            | (_, Some("false" | "off" | "no" | "0")) => Ok(false),
            _ => Err(String::new()),
        }
    }

    fn print(&self) -> String {
        self.to_string()
    }
}

macro_rules! parse_integers {
    ($($integer:ty),+) => {$(
        impl Parse for $integer {
            fn expects() -> String {
                "an integer".into()
            }

            fn parse(raw: &Raw) -> Result<Self, String> {
                Self::try_from(integer(raw)?).map_err(|_| "it is out of range".into())
            }

            fn print(&self) -> String {
                self.to_string()
            }

            fn measure(&self) -> Option<u64> {
                u64::try_from(*self).ok()
            }
        }
    )+};
}

parse_integers!(u8, u16, u32, usize);

fn integer(raw: &Raw) -> Result<i64, String> {
    match raw {
        Raw::Integer(number) => Ok(*number),
        Raw::Text(word) | Raw::Word(word) => word.trim().parse().map_err(|_| String::new()),
        _ => Err(String::new()),
    }
}

impl Parse for Duration {
    fn expects() -> String {
        "a duration such as \"200ms\", \"5s\" or \"1m 30s\"".into()
    }

    fn parse(raw: &Raw) -> Result<Self, String> {
        let text = raw.text().ok_or_else(String::new)?;
        let duration = parse_duration(text).ok_or_else(String::new)?;
        // Before three digits, a comma may be a decimal point or a thousands separator.
        let fraction = text
            .rsplit_once(',')
            .map_or_default(|(_, fraction)| fraction);
        if fraction.bytes().take_while(u8::is_ascii_digit).count() == 3 {
            let [whole, decimal] = ["", "."].map(|mark| text.replace(',', mark));
            return Err(format!("it is ambiguous: write {whole:?} or {decimal:?}"));
        }
        Ok(duration)
    }

    fn print(&self) -> String {
        show_duration(*self).print()
    }

    fn measure(&self) -> Option<u64> {
        // Saturates, so that a huge duration fails every range check.
        Some(u64::try_from(self.as_millis()).unwrap_or(u64::MAX))
    }
}

/// Parses "200ms", "5s", "1m 30s" or "1d 12h", where a day is 24 hours. Returns `None` if the text
/// is malformed or negative.
pub(crate) fn parse_duration(text: &str) -> Option<Duration> {
    // Only a span has days, but its range is narrower.
    let duration = text.trim().parse::<SignedDuration>().or_else(|_| {
        let span: Span = text.trim().parse()?;
        span.to_duration(SpanRelativeTo::days_are_24_hours())
    });
    duration.ok()?.try_into().ok()
}

/// Formats a duration so that [`parse_duration`] can read it back.
pub(crate) fn show_duration(duration: Duration) -> String {
    SignedDuration::try_from(duration)
        .map_or_else(|_| format!("{}s", duration.as_secs()), |d| format!("{d:#}"))
}

/// A range, written as a list of its two bounds.
impl Parse for (Duration, Duration) {
    fn expects() -> String {
        "a list of two durations, the shorter first, such as [\"50ms\", \"250ms\"]".into()
    }

    fn parse(raw: &Raw) -> Result<Self, String> {
        match Vec::<Duration>::parse(raw)?.as_slice() {
            [low, high] if low <= high => Ok((*low, *high)),
            _ => Err(String::new()),
        }
    }

    fn print(&self) -> String {
        vec![self.0, self.1].print()
    }

    fn measure(&self) -> Option<u64> {
        Parse::measure(&self.1)
    }
}

impl Parse for SocketAddr {
    fn expects() -> String {
        "an address with a port, such as \"10.0.0.7:4370\" or \"[::1]:4370\"".into()
    }

    fn parse(raw: &Raw) -> Result<Self, String> {
        raw.text()
            .and_then(|text| text.parse().ok())
            .ok_or_else(String::new)
    }

    fn print(&self) -> String {
        self.to_string().print()
    }
}

impl Parse for NodeName {
    fn expects() -> String {
        "a node name such as \"convoke1@10.0.0.1\"".into()
    }

    fn parse(raw: &Raw) -> Result<Self, String> {
        let text = raw.text().ok_or_else(String::new)?;
        local_name(text.trim()).map_err(|error| error.to_string())
    }

    fn print(&self) -> String {
        self.to_string().print()
    }
}
