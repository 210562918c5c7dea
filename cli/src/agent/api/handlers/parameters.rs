//! Typed access to a query string.

use std::collections::BTreeMap;
use std::fmt::Display;

use axum::extract::Query;
use axum::http::Uri;

use crate::config::Tag;
use crate::model::problem::Problem;

const PARAMETERS_MAX: usize = 32;

pub(in crate::agent::api) struct Parameters(pub(in crate::agent::api) Vec<(String, String)>);

impl Parameters {
    /// Whether the request asks the node to act even without quorum.
    pub(super) fn is_without_quorum(&self) -> Result<bool, Problem> {
        Ok(self.one("without_quorum", str::parse)? == Some(true))
    }

    /// Whether the request also asks for the instances that are out of service.
    pub(super) fn wants_all(&self) -> Result<bool, Problem> {
        Ok(self.one("all", str::parse)? == Some(true))
    }

    pub(in crate::agent::api) fn parse(uri: &Uri) -> Result<Self, Problem> {
        let Query(pairs) = Query::<Vec<_>>::try_from_uri(uri).map_err(Problem::malformed)?;
        if pairs.len() > PARAMETERS_MAX {
            return Err(Problem::malformed(format!(
                "at most {PARAMETERS_MAX} query parameters are allowed"
            )));
        }
        Ok(Self(pairs))
    }

    /// The value of a parameter that may not be repeated.
    pub(super) fn one<T, E: Display>(
        &self,
        name: &str,
        parse: impl Fn(&str) -> Result<T, E>,
    ) -> Result<Option<T>, Problem> {
        let mut values = self.all(name, parse)?;
        if values.len() > 1 {
            return Err(Problem::malformed(format!(
                "the parameter {name} is repeated: give it once"
            )));
        }
        Ok(values.pop())
    }

    /// Every `tag=key=value`.
    pub(super) fn tags(&self) -> Result<BTreeMap<String, String>, Problem> {
        let mut tags = BTreeMap::new();
        for Tag { key, value } in self.all("tag", str::parse)? {
            if tags.get(&key).is_some_and(|other| *other != value) {
                let detail =
                    format!("the tag {key:?} is given two values, and no member can have both");
                return Err(Problem::malformed(detail));
            }
            tags.insert(key, value);
        }
        Ok(tags)
    }

    /// Every value of a parameter.
    pub(super) fn all<T, E: Display>(
        &self,
        name: &str,
        parse: impl Fn(&str) -> Result<T, E>,
    ) -> Result<Vec<T>, Problem> {
        let values = self.0.iter().filter(|(found, _)| found == name);
        let malformed = |value, reason| Problem::malformed(format!("{name}={value:?}: {reason}"));
        values
            .map(|(_, value)| parse(value).map_err(|reason| malformed(value, reason)))
            .collect()
    }
}
