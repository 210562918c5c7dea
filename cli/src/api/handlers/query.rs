//! The query string of `GET /v1/members`: filters and keyset pagination.

use std::num::NonZeroUsize;

use axum::http::{HeaderMap, Uri, header};
use convoke::MemberState::{self, Alive, Failed, Left, Suspect};
use convoke_core::NodeName;

use super::parameters::Parameters;
use crate::api::filter::Filter;
use crate::api::problem::Problem;
use crate::config::local_name;

#[derive(Default)]
pub(super) struct MembersQuery {
    pub(super) filter: Filter,
    pub(super) forgotten: bool,
    limit: Option<NonZeroUsize>,
    after: Option<NodeName>,
}

impl MembersQuery {
    pub(super) fn parse(uri: &Uri) -> Result<Self, Problem> {
        let Parameters(pairs) = Parameters::parse(uri)?;
        let mut query = Self::default();
        for (key, value) in pairs {
            query
                .set(&key, &value)
                .map_err(|reason| Problem::malformed(format!("{key}={value:?}: {reason}")))?;
        }
        if query.forgotten && !(query.filter.states.is_empty() && query.filter.tags.is_empty()) {
            return Err(Problem::malformed(
                "forgotten members have no state or tags to filter by",
            ));
        }
        Ok(query)
    }

    fn set(&mut self, key: &str, value: &str) -> Result<(), String> {
        match key {
            "name" => self.filter.names.push(value.parse()?),
            "state" => self.filter.states.push(state(value)?),
            "tag" => self.filter.tags.push(value.parse()?),
            "forgotten" => self.forgotten = value.parse().or(Err("expected true or false"))?,
            "limit" => self.limit = Some(value.parse().or(Err("expected a positive integer"))?),
            "after" => self.after = Some(local_name(value).map_err(|error| error.to_string())?),
            // Release 0.1.0 ignores other parameters, such as cache busters.
            _ => {}
        }
        Ok(())
    }

    /// Reduces `items`, which are sorted by name, to the requested page, and returns its headers.
    pub(super) fn paginate<T>(
        &self,
        uri: &Uri,
        items: &mut Vec<T>,
        name: impl Fn(&T) -> &NodeName,
    ) -> HeaderMap {
        let mut headers = HeaderMap::new();
        headers.insert("x-total-count", items.len().into());
        items.retain(|item| Some(name(item)) > self.after.as_ref());
        let limit = self.limit.map_or(usize::MAX, NonZeroUsize::get);
        if items.len() > limit {
            items.truncate(limit);
            let link = next_link(uri, name(&items[limit - 1])).try_into();
            headers.insert(
                header::LINK,
                link.expect("URIs and names have no control characters"),
            );
        }
        headers
    }
}

fn state(word: &str) -> Result<MemberState, &'static str> {
    [Alive, Suspect, Failed, Left]
        .into_iter()
        .find(|state| state.as_str().eq_ignore_ascii_case(word))
        .ok_or("expected alive, suspect, failed or left")
}

fn next_link(uri: &Uri, last: &NodeName) -> String {
    let pairs = uri.query().unwrap_or_default().split('&');
    let kept: Vec<_> = pairs.filter(|pair| !pair.starts_with("after=")).collect();
    format!(
        "<{}?{}&after={last}>; rel=\"next\"",
        uri.path(),
        kept.join("&")
    )
}
