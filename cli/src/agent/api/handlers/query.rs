//! The query string of `GET /v1/members`: filters and keyset pagination.

use std::num::NonZeroUsize;

use axum::http::{HeaderMap, Uri};
use convoke::MemberState::{self, Alive, Failed, Left, Suspect};
use convoke_core::NodeName;

use super::parameters::Parameters;
use crate::member_filter::Filter;
use crate::model::problem::Problem;
use crate::text::target::local_name;

pub(super) struct MembersQuery {
    pub(super) filter: Filter,
    pub(super) forgotten: bool,
    limit: Option<NonZeroUsize>,
    after: Option<NodeName>,
}

impl MembersQuery {
    pub(super) fn parse(uri: &Uri) -> Result<Self, Problem> {
        let parameters = Parameters::parse(uri)?;
        let forgotten = |text: &str| text.parse().or(Err("expected true or false"));
        let query = Self {
            filter: Filter {
                names: parameters.all("name", str::parse)?,
                states: parameters.all("state", state)?,
                tags: parameters.all("tag", str::parse)?,
            },
            forgotten: parameters.one("forgotten", forgotten)?.unwrap_or(false),
            limit: parameters.one("limit", |text| {
                text.parse().or(Err("expected a positive integer"))
            })?,
            after: parameters.one("after", local_name)?,
        };
        if query.forgotten && !(query.filter.states.is_empty() && query.filter.tags.is_empty()) {
            return Err(Problem::malformed(
                "forgotten members have no state or tags to filter by",
            ));
        }
        Ok(query)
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
