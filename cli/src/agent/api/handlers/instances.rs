//! Services and their instances.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::Uri;
use convoke::services::Rejected;
use convoke::view::{InstanceState, ServiceInstance, Withheld};
use convoke::{Node, Phase, ServiceError, View};
use futures_util::future::OptionFuture;

use super::Answer;
use super::extract::Segments;
use super::parameters::Parameters;
use crate::agent::api::service::Service;
use crate::model::instances::{Instance, PendingMembers, ServiceSummary};
use crate::model::problem::Problem;

/// How long a request asks members for the instances that they withhold.
const WITHHELD_WAIT: Duration = Duration::from_secs(3);
/// How long after its start a node expects members that it has not heard of. Agents that return within 10 s
/// of each other need some more time to meet.
const RETURN_WAIT: Duration = Duration::from_secs(15);

/// What a request for instances is answered from.
pub(super) struct Lookup {
    pub(super) view: Arc<View>,
    /// Present with `all=true`.
    withheld: Option<Withheld>,
    tags: BTreeMap<String, String>,
}

impl Lookup {
    pub(super) async fn new(node: &Node, parameters: &Parameters) -> Result<Self, Problem> {
        let tags = parameters.tags()?;
        let wants_all = parameters.wants_all()?;
        let view = vouched_view(node, parameters)?;
        let withheld = wants_all.then(|| node.withheld(&view, WITHHELD_WAIT));
        let withheld = OptionFuture::from(withheld).await;
        Ok(Self {
            view,
            withheld,
            tags,
        })
    }

    pub(super) fn has_all(&self) -> bool {
        self.withheld.is_some()
    }

    /// The instances of a service, by node and port.
    pub(super) fn sorted(&self, service: &str) -> Vec<ServiceInstance<'_>> {
        let mut instances = self.instances(Some(service));
        instances.sort_unstable_by_key(|it| (&it.member.name, it.port));
        instances
    }

    fn instances(&self, service: Option<&str>) -> Vec<ServiceInstance<'_>> {
        match &self.withheld {
            Some(withheld) => self.view.all_instances(withheld, service, &self.tags),
            None => self.view.instances(service, &self.tags),
        }
    }
}

/// List the services that have instances, sorted by name
#[utoipa::path(get, path = "/v1/services",
    params(
        ("tag" = Option<Vec<String>>, Query, description = "`key=value`; only instances with all of them count"),
        ("all" = Option<bool>, Query, description = "Include the instances that are out of service"),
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
    let lookup = Lookup::new(&service.node, &Parameters::parse(&uri)?).await?;
    if lookup.tags.is_empty() && !lookup.has_all() {
        let summarize = |(service, instances): (&str, _)| ServiceSummary {
            service: service.to_owned(),
            instances,
            passing: None,
        };
        let counts = lookup.view.instance_counts().into_iter();
        return Ok(Json(counts.map(summarize).collect()));
    }
    let instances = lookup.instances(None);
    let is_passing = |it: &&ServiceInstance<'_>| it.state == InstanceState::Passing;
    let services = instances.chunk_by(|a, b| a.service == b.service);
    let summarize = |all: &[ServiceInstance<'_>]| ServiceSummary {
        service: all[0].service.to_owned(),
        instances: all.len(),
        passing: lookup
            .has_all()
            .then(|| all.iter().filter(is_passing).count()),
    };
    Ok(Json(services.map(summarize).collect()))
}

/// List the instances of a service, sorted by node and port
#[utoipa::path(get, path = "/v1/services/{name}",
    params(
        ("name" = String, Path, description = "The `NAME` of the tag `NAME_port`, in any case"),
        ("tag" = Option<Vec<String>>, Query, description = "`key=value`; all must match"),
        ("all" = Option<bool>, Query, description = "Include the instances that are out of service"),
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
    let lookup = Lookup::new(&service.node, &Parameters::parse(&uri)?).await?;
    let instances = lookup.sorted(&name).into_iter();
    Ok(Json(
        instances
            .map(|it| Instance::of(it, lookup.has_all()))
            .collect(),
    ))
}

/// List the members whose instances may be missing from the lists for now
#[utoipa::path(get, path = "/v1/services-pending",
    params(
        ("all" = Option<bool>, Query, description = "Also name those that have not answered the last request for all instances"),
    ),
    responses((status = 200, description = "The members", body = PendingMembers)),
)]
pub(in crate::agent::api) async fn list_pending(
    State(service): State<Service>,
    uri: Uri,
) -> Answer<PendingMembers> {
    let view = service.node.view();
    let mut pending = PendingMembers {
        restoring: view.restoring_members().map(|it| it.name.clone()).collect(),
        ..PendingMembers::default()
    };
    if service.holders.age() < RETURN_WAIT {
        // A member without a version is known only from some node's disk.
        let heard_of = view.unordered_members().filter(|it| !it.version.is_empty());
        pending.heard_of = Some(heard_of.map(|it| it.name.clone()).collect());
        pending.has_unseen = view.has_unseen_members();
    }
    if Parameters::parse(&uri)?.wants_all()? {
        pending.unanswered = service
            .node
            .withheld(&view, Duration::ZERO)
            .await
            .unanswered;
    }
    Ok(Json(pending))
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
