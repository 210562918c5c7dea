//! Refuses the parts of a request that its handler would ignore.
//!
//! An ignored filter widens a listing, and an ignored condition overwrites a key.

use axum::body::{Body, HttpBody as _, to_bytes};
use axum::extract::{MatchedPath, Request};
use axum::http::{HeaderName, header};

use super::handlers::parameters::Parameters;
use super::inputs::Inputs;
use crate::model::problem::Problem;

/// What clients send in place of no body.
const EMPTY_BODIES: [&[u8]; 3] = [b"", b"{}", b"null"];

/// Middleware for requests whose body, if the route has a use for one, has been buffered.
pub(super) async fn refuse(route: MatchedPath, mut request: Request) -> Result<Request, Problem> {
    refuse_conditions(&request)?;
    refuse_partial_or_encoded(&request)?;
    let has_body = request.body().size_hint().exact().is_some_and(|it| it > 0);
    if request.uri().query().is_none() && !has_body {
        return Ok(request);
    }
    let inputs = Inputs::of(request.method(), route.as_str());
    let known = inputs.map_or_default(|it| it.parameters);
    let takes = |name| inputs.is_some_and(|it| it.takes(name));
    let Parameters(given) = Parameters::parse(request.uri())?;
    if let Some((name, _)) = given.iter().find(|(name, _)| !takes(name)) {
        return Err(Problem::malformed(format!(
            "unknown query parameter {name:?}: this route takes [{known}]"
        )));
    }
    if has_body && inputs.is_some_and(|it| !it.has_body) {
        let body = to_bytes(
            std::mem::replace(request.body_mut(), Body::empty()),
            usize::MAX,
        )
        .await;
        if !body.is_ok_and(|body| EMPTY_BODIES.contains(&body.trim_ascii())) {
            return Err(Problem::malformed(format!(
                "this route takes no body: remove it. Its query parameters are [{known}]"
            )));
        }
    }
    Ok(request)
}

/// A handler takes the body as the whole, plain value.
fn refuse_partial_or_encoded(request: &Request) -> Result<(), Problem> {
    let is_set = |name: &HeaderName| {
        request
            .headers()
            .get(name)
            .is_some_and(|it| it != "identity")
    };
    match [header::CONTENT_RANGE, header::CONTENT_ENCODING]
        .into_iter()
        .find(is_set)
    {
        Some(name) => Err(Problem::malformed(format!(
            "the header {name} is not supported: send the whole body, without an encoding"
        ))),
        None => Ok(()),
    }
}

/// No response has a validator, so a cache's `If-None-Match` on a read is honored by answering in full.
fn refuse_conditions(request: &Request) -> Result<(), Problem> {
    let of_write = (!request.method().is_safe()).then_some(header::IF_NONE_MATCH);
    let mut conditions = [header::IF_MATCH, header::IF_UNMODIFIED_SINCE]
        .into_iter()
        .chain(of_write);
    match conditions.find(|name| request.headers().contains_key(name)) {
        Some(name) => Err(Problem::malformed(format!(
            "conditional requests are not supported, so nothing has changed: remove the header {name}, \
             or use an election to exclude other writers"
        ))),
        None => Ok(()),
    }
}
