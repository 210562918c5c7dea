//! The routes for Prometheus: metrics and HTTP service discovery.

use std::collections::BTreeMap;

use axum::extract::State;
use axum::http::header;
use axum::response::IntoResponse;
use axum::{Extension, Json};
use convoke::{MemberState, MemberView, View};
use serde::Serialize;
use utoipa::ToSchema;

use crate::agent::api::access::Caller;
use crate::agent::api::http_addresses::Listener;
use crate::agent::api::service::Service;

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

/// One member in the format of Prometheus' `http_sd`.
#[derive(Serialize, ToSchema)]
pub(in crate::agent::api) struct TargetGroup {
    /// The member's HTTP address.
    targets: Vec<String>,
    labels: BTreeMap<String, String>,
}

/// List members as Prometheus scrape targets
#[utoipa::path(get, path = "/v1/targets", responses(
    (status = 200, description = "Members that have not left and whose HTTP address is known", body = Vec<TargetGroup>),
))]
pub(in crate::agent::api) async fn targets(
    State(service): State<Service>,
    Extension(caller): Extension<Caller>,
) -> Json<Vec<TargetGroup>> {
    let view = service.node.view();
    let addresses = service.http_addresses.addresses(&service.node, &view).await;
    let group = |member: &MemberView| {
        let Listener { address, is_https } = *addresses.get(&member.name)?;
        // Another host's loopback address would make the caller scrape the wrong node.
        let usable =
            !address.ip().is_loopback() || (caller.is_local && is_on_this_host(&view, member));
        (usable && member.state != MemberState::Left).then(|| TargetGroup {
            targets: vec![address.to_string()],
            labels: labels(&view, member, is_https),
        })
    };
    Json(view.members().filter_map(group).collect())
}

fn is_on_this_host(view: &View, member: &MemberView) -> bool {
    let (ip, local) = (member.address.ip(), view.member(view.local()));
    ip.is_loopback() || local.is_some_and(|local| local.address.ip() == ip)
}

fn labels(view: &View, member: &MemberView, is_https: bool) -> BTreeMap<String, String> {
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
    let tags = member.tags().iter();
    labels.extend(tags.map(|(key, value)| label(&format!("tag_{key}"), value)));
    // Plain HTTP gets no label, so that the scrape job's own scheme applies. That may be HTTPS if
    // the member is behind a TLS proxy.
    labels.extend(is_https.then(|| ("__scheme__".into(), "https".into())));
    labels
}
