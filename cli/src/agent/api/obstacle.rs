//! Why the node cannot act or answer for its cluster.
//!
//! The readiness probe and refused requests take the cause from the node's conditions, so they cannot
//! disagree with its status.

use axum::extract::State;
use axum::http::Method;
use axum::response::{IntoResponse as _, Response};

use super::report;
use super::service::Service;
use crate::agent::conditions::Kind;
use crate::model::OUTVOTED;
use crate::model::conditions::Condition;
use crate::model::problem::Problem;

pub(super) struct Obstacle {
    /// `no_quorum`, `not_reached` or else `downed`.
    pub(super) condition: Condition,
    /// Whether the node is withdrawn, or has a seed in another cluster. A retry then does not help, and
    /// an override would act for the wrong cluster.
    pub(super) is_outside: bool,
}

impl Obstacle {
    pub(super) async fn of(service: &Service) -> Option<Self> {
        let conditions = report::status(service).await.conditions;
        let find = |kind: Kind| conditions.iter().find(|it| it.id == kind.id());
        let causes = [Kind::NoQuorum, Kind::NotReached, Kind::Downed];
        let condition = causes.into_iter().find_map(find)?.clone();
        let hazards = [Kind::Withdrawn, Kind::ForeignSeed];
        let is_outside = (hazards.into_iter().filter_map(find))
            .any(|it| condition.remedy.starts_with(&it.remedy));
        Some(Self {
            condition,
            is_outside,
        })
    }
}

/// Middleware that adds the obstacle to a refusal that it has caused.
pub(super) async fn explain(
    State(service): State<Service>,
    method: Method,
    response: Response,
) -> Response {
    let Some(problem) = response.extensions().get::<Problem>().cloned() else {
        return response;
    };
    let outcome = match problem.slug() {
        "members-unknown" | "leader-unknown" => "cannot tell",
        "synchronizing" => "this node lacks the cluster's keys",
        "removed" if method == Method::GET => "only --stale (stale=true) reads the old keys",
        "no-quorum" | "removed" | OUTVOTED => "nothing has changed",
        _ => return response,
    };
    let Some(obstacle) = Obstacle::of(&service).await else {
        return response;
    };
    let Condition {
        message, remedy, ..
    } = obstacle.condition;
    let detail = if obstacle.is_outside {
        format!("{outcome}, because {message}. {remedy}")
    } else if problem.slug() == OUTVOTED {
        // It has its own remedy, for the members that the request has named.
        return response;
    } else {
        format!(
            "{}. Cause: {message}. `convoke health` gives the remedy",
            problem.detail
        )
    };
    problem.with_detail(&detail).into_response()
}
