//! Builds the path and query of a request from arbitrary text.

use std::fmt::{Display, Write as _};

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use crate::config::Tag;

#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub(crate) struct Url(String);

impl Url {
    pub(crate) fn new(route: &str, segments: &[&str]) -> Self {
        let mut url = Self(route.to_owned());
        segments.iter().for_each(|segment| url.push("/", segment));
        url
    }

    /// Adds a parameter for each value.
    #[must_use]
    pub(crate) fn with(
        mut self,
        name: &str,
        values: impl IntoIterator<Item = impl Display>,
    ) -> Self {
        for value in values {
            let separator = if self.0.contains('?') { '&' } else { '?' };
            self.push(&format!("{separator}{name}="), &value.to_string());
        }
        self
    }

    #[must_use]
    pub(crate) fn with_tags(self, tags: &[Tag]) -> Self {
        self.with(
            "tag",
            tags.iter().map(|tag| format!("{}={}", tag.key, tag.value)),
        )
    }

    /// Adds the parameter only if it is set.
    #[must_use]
    pub(crate) fn without_quorum(self, is_set: bool) -> Self {
        self.with("without_quorum", is_set.then_some(true))
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }

    fn push(&mut self, prefix: &str, text: &str) {
        let encoded = utf8_percent_encode(text, NON_ALPHANUMERIC);
        write!(self.0, "{prefix}{encoded}").expect("writing to a string");
    }
}
