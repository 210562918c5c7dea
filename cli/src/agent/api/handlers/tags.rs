//! The node's tags, and the key ownership that tags steer.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::num::NonZeroUsize;

use axum::Json;
use axum::extract::State;
use axum::http::Uri;
use convoke::MemberView;

use super::Answer;
use super::extract::{Body, Segments};
use super::parameters::Parameters;
use crate::agent::api::service::Service;
use crate::model::problem::Problem;
use crate::model::services::{Owner, TagsRequest};

/// Get this node's tags
#[utoipa::path(get, path = "/v1/tags", responses(
    (status = 200, description = "The tags", body = BTreeMap<String, String>),
))]
pub(in crate::agent::api) async fn list_tags(
    State(service): State<Service>,
) -> Json<BTreeMap<String, String>> {
    Json(service.node.tags())
}

/// Set and delete tags of this node; the changes survive a restart
#[utoipa::path(post, path = "/v1/tags", request_body = TagsRequest, responses(
    (status = 200, description = "All tags after the change", body = BTreeMap<String, String>),
    (status = 409, description = "A process or a check holds one of the keys; nothing has changed"),
    (status = 507, description = "The data directory cannot be written; nothing has changed"),
))]
pub(in crate::agent::api) async fn update_tags(
    State(service): State<Service>,
    Body(request): Body<TagsRequest>,
) -> Answer<BTreeMap<String, String>> {
    let delete = request.delete.into_iter().map(|key| (key, None));
    let set = (request.set.into_iter()).map(|(key, value)| (key, Some(value)));
    let changes: Vec<_> = delete.chain(set).collect();
    let updated = service.node.update_tags(changes);
    service.holders.unblocking(updated).await?;
    Ok(Json(service.node.tags()))
}

/// Get the members or instances that own a key, primary first
#[utoipa::path(get, path = "/v1/owners/{key}",
    params(
        ("key" = String, Path, description = "May contain slashes"),
        ("count" = Option<usize>, Query, minimum = 1, description = "Number of owners; default 1"),
        ("service" = Option<String>, Query, description = "Choose among this service's instances"),
        ("tag" = Option<Vec<String>>, Query, description = "`key=value`; only members with all of them are eligible"),
        ("prefer_local_zone" = Option<bool>, Query, description = "Put the members with this node's tag `zone` first; others follow if those are too few"),
        ("stale" = Option<bool>, Query, description = "Choose among the members that the node lists, even if it is out of contact or has no quorum"),
    ),
    responses(
        (status = 200, description = "Fewer than `count` if too few members are eligible", body = Vec<Owner>),
        (status = 503, description = "The node cannot tell who the members are, or has no quorum"),
    ),
)]
pub(in crate::agent::api) async fn owners(
    State(service): State<Service>,
    Segments(key): Segments<String>,
    uri: Uri,
) -> Answer<Vec<Owner>> {
    let parameters = Parameters::parse(&uri)?;
    let count = parameters
        .one("count", str::parse)?
        .map_or(1, NonZeroUsize::get);
    let view = service.node.view();
    let is_set = |name| Ok::<_, Problem>(parameters.one(name, str::parse)? == Some(true));
    let tags = &parameters.tags()?;
    if let Some(name) = parameters.one("service", str::parse::<String>)? {
        let prefers_local_zone = is_set("prefer_local_zone")?;
        if !is_set("stale")? {
            view.certain()?;
        }
        let owners = view.instance_owners(key, count, &name, tags, prefers_local_zone);
        let owners = owners.into_iter().map(|instance| {
            let ip = instance.member.address.ip().to_canonical();
            owner(instance.member, SocketAddr::new(ip, instance.port))
        });
        return Ok(Json(owners.collect()));
    }
    let owners = match (is_set("prefer_local_zone")?, is_set("stale")?) {
        (false, false) => view.try_owners(key, count, tags)?,
        (false, true) => view.owners_tagged(key, count, tags),
        (true, false) => view.try_owners_preferring_local_zone(key, count, tags)?,
        (true, true) => view.owners_preferring_local_zone(key, count, tags),
    };
    let owners = owners.into_iter().map(|it| owner(it, it.address));
    Ok(Json(owners.collect()))
}

fn owner(member: &MemberView, address: SocketAddr) -> Owner {
    Owner {
        name: member.name.clone(),
        address,
        zone: member.zone().map(String::from),
    }
}
