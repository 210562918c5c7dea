//! API errors, as problem details (RFC 9457).

use std::fmt::Display;

use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use convoke::Uncertainty;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::text::escape;

pub(crate) const CONTENT_TYPE: &str = "application/problem+json";

/// Why a request failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Problem {
    /// Identifies the kind of problem, for programs.
    #[serde(rename = "type")]
    pub(crate) kind: String,
    /// The kind of problem, for people.
    pub(crate) title: String,
    /// The HTTP status.
    pub(crate) status: u16,
    /// What went wrong with this request, and what to do.
    pub(crate) detail: String,
    /// Why a join was `refused`: `keys_at_risk`, `name_in_use`, `other_cluster_name`, `removed`, `busy`, `full`,
    /// `withdrawn`, `down` or `old_release`. Later releases may add others.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) cause: Option<Box<str>>,
}

impl Problem {
    /// `slug` is the last part of the problem type, such as `not-in-cluster`.
    pub(crate) fn new(status: StatusCode, slug: &str, detail: impl Into<String>) -> Self {
        Self {
            kind: format!("urn:convoke:problem:{slug}"),
            title: slug.replace('-', " "),
            status: status.as_u16(),
            detail: escape::message(&detail.into()),
            cause: None,
        }
    }

    pub(crate) fn with_detail(self, detail: &str) -> Self {
        Self {
            detail: escape::message(detail),
            ..self
        }
    }

    /// The last part of the problem type.
    pub(crate) fn slug(&self) -> &str {
        self.kind.rsplit(':').next().unwrap_or_default()
    }

    pub(crate) fn malformed(detail: impl Display) -> Self {
        Self::new(StatusCode::BAD_REQUEST, "malformed", detail.to_string())
    }

    pub(crate) fn stopped(detail: &str) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, "stopped", detail)
    }
}

impl From<Uncertainty> for Problem {
    fn from(uncertainty: Uncertainty) -> Self {
        let detail = format!(
            "cannot tell, because {uncertainty}: retry, ask another member, or add --stale \
             (stale=true) for this node's own answer"
        );
        Self::new(StatusCode::SERVICE_UNAVAILABLE, "members-unknown", detail)
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let mut response = (status, axum::Json(&self)).into_response();
        // Middleware can then tell the type without parsing the body.
        response.extensions_mut().insert(self);
        let json = HeaderValue::from_static(CONTENT_TYPE);
        response.headers_mut().insert(header::CONTENT_TYPE, json);
        if status == StatusCode::UNAUTHORIZED {
            let challenge = HeaderValue::from_static("Bearer realm=\"convoke\"");
            response
                .headers_mut()
                .insert(header::WWW_AUTHENTICATE, challenge);
        }
        if status == StatusCode::SERVICE_UNAVAILABLE {
            let seconds = HeaderValue::from_static("1");
            response.headers_mut().insert(header::RETRY_AFTER, seconds);
        }
        response
    }
}
