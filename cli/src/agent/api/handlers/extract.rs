//! Extractors that reject bad input with a [`Problem`] instead of axum's plain text.

use axum::Json;
use axum::extract::{FromRequest, FromRequestParts, Path, Request};
use axum::http::request::Parts;
use convoke_core::NodeName;
use serde::de::DeserializeOwned;

use crate::model::problem::Problem;
use crate::text::target::local_name;

/// A JSON request body.
pub(in crate::agent::api) struct Body<T>(pub(super) T);

impl<S: Send + Sync, T: DeserializeOwned> FromRequest<S> for Body<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, state: &S) -> Result<Self, Problem> {
        match Json::from_request(request, state).await {
            Ok(Json(body)) => Ok(Self(body)),
            Err(rejection) => Err(Problem::malformed(rejection.body_text())),
        }
    }
}

/// The decoded variable segments of a path.
pub(in crate::agent::api) struct Segments<T>(pub(super) T);

impl<S: Send + Sync, T: DeserializeOwned + Send> FromRequestParts<S> for Segments<T> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        let segments = Path::from_request_parts(parts, state).await;
        segments
            .map(|Path(values)| Self(values))
            .map_err(Problem::malformed)
    }
}

/// The `{name}` segment of a path.
pub(in crate::agent::api) struct Name(pub(super) NodeName);

impl<S: Send + Sync> FromRequestParts<S> for Name {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        let Segments::<String>(name) = Segments::from_request_parts(parts, state).await?;
        local_name(&name).map(Self).map_err(Problem::malformed)
    }
}
