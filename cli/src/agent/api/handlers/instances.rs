//! Services and their instances.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::Uri;
use convoke::services::Rejected;
use convoke::view::ServiceInstance;
use convoke::{Node, Phase, ServiceError, View};

use super::Answer;
use super::extract::Segments;
use super::parameters::Parameters;
use crate::agent::api::service::Service;
use crate::model::instances::{Instance, ServiceSummary};
use crate::model::problem::Problem;

/// List the services that have instances, sorted by name
#[utoipa::path(get, path = "/v1/services",
    params(
        ("tag" = Option<Vec<String>>, Query, description = "`key=value`; only instances with all of them count"),
        ("stale" = Option<bool>, Query, description = "Use the members that the node lists, even if it is out of contact"),
    ),
    responses(
        (status = 200, description = "The services", body = Vec<ServiceSummary>),
        (status = 503, description = "The node cannot tell who the members are"),
    ),
)]
pub(in crate::agent::api) async fn list_services(
    State(service): State<Service>,
    uri: Uri,
) -> Answer<Vec<ServiceSummary>> {
    let parameters = Parameters::parse(&uri)?;
    let view = vouched_view(&service.node, &parameters)?;
    let instances = view.instances(None, &parameters.tags()?);
    let services = instances.chunk_by(|a, b| a.service == b.service);
    let summarize = |all: &[ServiceInstance<'_>]| ServiceSummary {
        service: all[0].service.to_owned(),
        instances: all.len(),
    };
    Ok(Json(services.map(summarize).collect()))
}

/// List the instances of a service, sorted by node and port
#[utoipa::path(get, path = "/v1/services/{name}",
    params(
        ("name" = String, Path, description = "The `NAME` of the tag `NAME_port`, in any case"),
        ("tag" = Option<Vec<String>>, Query, description = "`key=value`; all must match"),
        ("stale" = Option<bool>, Query, description = "Use the members that the node lists, even if it is out of contact"),
    ),
    responses(
        (status = 200, description = "The instances; empty for an unknown service", body = Vec<Instance>),
        (status = 503, description = "The node cannot tell who the members are"),
    ),
)]
pub(in crate::agent::api) async fn list_instances(
    State(service): State<Service>,
    Segments(name): Segments<String>,
    uri: Uri,
) -> Answer<Vec<Instance>> {
    let parameters = Parameters::parse(&uri)?;
    let view = vouched_view(&service.node, &parameters)?;
    let instances = sorted(&view, &name, &parameters)?;
    Ok(Json(instances.into_iter().map(Instance::of).collect()))
}

pub(super) fn sorted<'a>(
    view: &'a View,
    service: &str,
    parameters: &Parameters,
) -> Result<Vec<ServiceInstance<'a>>, Problem> {
    let mut instances = view.instances(Some(service), &parameters.tags()?);
    instances.sort_unstable_by_key(|it| (&it.member.name, it.port));
    Ok(instances)
}

/// The view for an answer by tag or service. Without `stale=true`, an empty answer must mean that nobody serves.
pub(super) fn vouched_view(node: &Node, parameters: &Parameters) -> Result<Arc<View>, Problem> {
    let view = node.view();
    if parameters.one("stale", str::parse)? == Some(true) {
        return Ok(view);
    }
    if let Some(uncertainty) = view.lookup_uncertainty() {
        return Err(uncertainty.into());
    }
    // At the end of its stop, a node lists only itself.
    if view.size() <= 1 && matches!(node.lifecycle().phase, Phase::Draining | Phase::Stopped) {
        return Err(ServiceError::from(Rejected::Draining).into());
    }
    Ok(view)
}
