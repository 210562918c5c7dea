//! The routes for Prometheus: metrics and HTTP service discovery.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use axum::extract::State;
use axum::http::{Uri, header};
use axum::response::IntoResponse;
use axum::{Extension, Json};
use convoke::view::ServiceInstance;
use convoke::{MemberState, MemberView, View};
use serde::Serialize;
use utoipa::ToSchema;

use super::Answer;
use super::instances::{Lookup, vouched_view};
use super::parameters::Parameters;
use crate::agent::api::access::Caller;
use crate::agent::api::http_addresses::Listener;
use crate::agent::api::service::Service;
use crate::member_filter::Filter;
use crate::model::problem::Problem;

/// Get this node's metrics
#[utoipa::path(get, path = "/metrics", responses(
    (status = 200, description = "The Prometheus text format", body = String, content_type = "text/plain"),
))]
pub(in crate::agent::api) async fn metrics(State(service): State<Service>) -> impl IntoResponse {
    let text = crate::agent::api::metrics::render(&service).await;
    (
        [(
            header::CONTENT_TYPE,
            crate::agent::api::metrics::CONTENT_TYPE,
        )],
        text,
    )
}

/// One member or instance in the format of Prometheus' `http_sd`.
#[derive(Serialize, ToSchema)]
pub(in crate::agent::api) struct TargetGroup {
    /// The member's HTTP address, or the instance's.
    targets: Vec<String>,
    labels: BTreeMap<String, String>,
}

/// List members, or a service's instances, as Prometheus scrape targets
#[utoipa::path(get, path = "/v1/targets",
    params(
        ("service" = Option<String>, Query, description = "List this service's instances instead of the agents"),
        ("tag" = Option<Vec<String>>, Query, description = "`key=value`; only members or instances in service that have all of them"),
        ("all" = Option<bool>, Query, description = "With `service`: include the instances that are out of service"),
        ("stale" = Option<bool>, Query, description = "With `service` or `tag`: use the members that the node lists, even if it is out of contact"),
    ),
    responses(
        (status = 200, description = "Members that have not left and whose HTTP address is known, or instances", body = Vec<TargetGroup>),
        (status = 503, description = "With `service` or `tag`: the node cannot tell who the members are"),
    ),
)]
pub(in crate::agent::api) async fn targets(
    State(service): State<Service>,
    Extension(caller): Extension<Caller>,
    uri: Uri,
) -> Answer<Vec<TargetGroup>> {
    let parameters = Parameters::parse(&uri)?;
    if let Some(name) = parameters.one("service", str::parse::<String>)? {
        let lookup = Lookup::new(&service.node, &parameters).await?;
        let instances = lookup.sorted(&name).into_iter();
        return Ok(Json(instances.map(|it| of_instance(&lookup, it)).collect()));
    }
    if parameters.wants_all()? {
        return Err(Problem::malformed(
            "all=true lists instances: add service=NAME",
        ));
    }
    let filter = Filter {
        tags: parameters.all("tag", str::parse)?,
        ..Filter::default()
    };
    let view = if filter.tags.is_empty() {
        service.node.view()
    } else {
        vouched_view(&service.node, &parameters)?
    };
    let addresses = service.http_addresses.addresses(&service.node, &view).await;
    let group = |member: &MemberView| {
        let Listener { address, is_https } = *addresses.get(&member.name)?;
        // Another host's loopback address would make the caller scrape the wrong node.
        let usable =
            !address.ip().is_loopback() || (caller.is_local && is_on_this_host(&view, member));
        (usable && member.state != MemberState::Left).then(|| TargetGroup {
            targets: vec![address.to_string()],
            labels: labels(&view, member, member.tags().iter(), is_https),
        })
    };
    let members = filter.select(&view).into_iter();
    Ok(Json(members.filter_map(group).collect()))
}

fn of_instance(lookup: &Lookup, instance: ServiceInstance<'_>) -> TargetGroup {
    let ip = instance.member.address.ip().to_canonical();
    let mut labels = labels(&lookup.view, instance.member, instance.tags(), false);
    labels.insert("__meta_convoke_service".into(), instance.service.into());
    if lookup.has_all() {
        let state = instance.state.as_str();
        labels.insert("__meta_convoke_instance_state".into(), state.into());
    }
    TargetGroup {
        targets: vec![SocketAddr::new(ip, instance.port).to_string()],
        labels,
    }
}

fn is_on_this_host(view: &View, member: &MemberView) -> bool {
    let (ip, local) = (member.address.ip(), view.member(view.local()));
    ip.is_loopback() || local.is_some_and(|local| local.address.ip() == ip)
}

fn labels<'a>(
    view: &View,
    member: &MemberView,
    tags: impl Iterator<Item = (&'a str, &'a str)>,
    is_https: bool,
) -> BTreeMap<String, String> {
    let label = |key: &str, value: &str| {
        let key = key.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
        (format!("__meta_convoke_{key}"), value.to_owned())
    };
    let mut labels = BTreeMap::from([
        label("node", member.name.as_str()),
        label("cluster", view.cluster_name()),
        label("state", member.state.as_str()),
        label("version", &member.version),
    ]);
    let word = member.not_serving();
    labels.extend(word.map(|it| label("not_serving", it.as_str())));
    labels.extend(tags.map(|(key, value)| label(&format!("tag_{key}"), value)));
    // Plain HTTP gets no label, so that the scrape job's own scheme applies. That may be HTTPS if
    // the member is behind a TLS proxy.
    labels.extend(is_https.then(|| ("__scheme__".into(), "https".into())));
    labels
}
