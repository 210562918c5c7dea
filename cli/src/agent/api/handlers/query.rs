//! The query string of `GET /v1/members`: filters and keyset pagination.

use std::num::NonZeroUsize;

use axum::http::{HeaderMap, Uri};
use convoke::MemberState::{self, Alive, Failed, Left, Suspect};
use convoke_core::NodeName;

use super::parameters::Parameters;
use crate::member_filter::Filter;
use crate::model::problem::Problem;
use crate::text::target::local_name;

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
            // Unknown parameters, such as cache busters, are ignored, as in release 0.1.0.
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
        let after = |item: &T| Some(name(item)) > self.after.as_ref();
        let cursor = |item: &T| format!("after={}", name(item));
        super::listing::paginate(uri, items, self.limit, after, cursor)
    }
}

fn state(word: &str) -> Result<MemberState, &'static str> {
    [Alive, Suspect, Failed, Left]
        .into_iter()
        .find(|state| state.as_str().eq_ignore_ascii_case(word))
        .ok_or("expected alive, suspect, failed or left")
}
