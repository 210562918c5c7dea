//! The OpenAPI document, generated from the handlers' annotations and the types that they serialise.

use axum::Json;
use utoipa::OpenApi;
use utoipa::openapi::path::Operation;
use utoipa::openapi::security::{Http, HttpAuthScheme, SecurityScheme};
use utoipa::openapi::{Content, Ref, RefOr, Response};

use super::handlers::{
    cluster, cluster_maintenance, credentials, elections, events, holds, instances, kv,
    maintenance, measure, members, messaging, monitoring, node, probes, removals, safe_to_stop,
    tags,
};
use crate::model::problem::{self, Problem};

const MALFORMED: &str =
    "A parameter, a condition or the body is malformed, or the route does not take it";
/// Errors that middleware can return on every route that needs authorisation.
const COMMON_ERRORS: [(&str, &str); 4] = [
    ("401", "The token is missing or wrong"),
    (
        "403",
        "The token does not allow this request, or Host or Origin is not trusted",
    ),
    ("408", "The body did not arrive in time"),
    ("413", "The body is too large"),
];

#[derive(OpenApi)]
#[openapi(
    info(
        title = "Convoke",
        description = "The HTTP API of a Convoke node. Over TCP, every route but the probes needs a bearer token. Requests on the control socket need none."
    ),
    paths(
        cluster::diagnose,
        cluster::discovery,
        cluster::fingerprints,
        cluster::join,
        cluster::leave,
        cluster_maintenance::set_members_maintenance,
        credentials::credentials,
        credentials::rotate,
        credentials::rotation,
        elections::campaign,
        elections::get_leader,
        elections::list_leaders,
        elections::raise_floor,
        elections::renew,
        elections::resign,
        elections::watch_leaders,
        events::events,
        holds::end_hold,
        holds::open_hold,
        holds::update_hold,
        instances::list_instances,
        instances::list_pending,
        instances::list_services,
        kv::delete_key,
        kv::get_key,
        kv::list_conflicts,
        kv::list_keys,
        kv::put_key,
        kv::put_keys,
        kv::watch_keys,
        maintenance::get_maintenance,
        maintenance::set_maintenance,
        measure::measure,
        members::member,
        members::members,
        members::why,
        messaging::call,
        messaging::reply,
        messaging::send_event,
        messaging::send_query,
        monitoring::metrics,
        monitoring::targets,
        node::node,
        node::status,
        node::stop,
        probes::live,
        probes::ready,
        removals::force_leave,
        removals::remove_members,
        safe_to_stop::safe_to_stop,
        safe_to_stop::safe_to_stop_together,
        tags::list_tags,
        tags::owners,
        tags::update_tags,
        openapi,
    ),
    components(schemas(Problem)),
    security(("token" = []))
)]
struct Annotations;

/// The routes as their handlers describe them.
pub(super) fn annotations() -> utoipa::openapi::OpenApi {
    Annotations::openapi()
}

/// Get this document
#[utoipa::path(get, path = "/v1/openapi.json", tag = "node", responses(
    (status = 200, description = "An OpenAPI 3.1 document", body = Object),
))]
pub(super) async fn openapi() -> Json<utoipa::openapi::OpenApi> {
    let mut document = annotations();
    let bearer = SecurityScheme::Http(Http::new(HttpAuthScheme::Bearer));
    document
        .components
        .get_or_insert_default()
        .add_security_scheme("token", bearer);
    for path in document.paths.paths.values_mut() {
        path.get
            .iter_mut()
            .chain(&mut path.post)
            .chain(&mut path.put)
            .chain(&mut path.delete)
            .for_each(describe_errors);
    }
    Json(document)
}

/// Adds the common errors, and gives every error a [`Problem`] body.
fn describe_errors(operation: &mut Operation) {
    let responses = &mut operation.responses.responses;
    responses.insert("400".into(), Response::new(MALFORMED).into());
    // Only open routes override the document's security requirement.
    if operation.security.is_none() {
        responses.extend(
            COMMON_ERRORS.map(|(status, text)| (status.into(), Response::new(text).into())),
        );
        let busy = Response::new("Too many large responses are unread");
        responses.entry("429".into()).or_insert(busy.into());
    }
    for (status, response) in responses {
        if let (RefOr::T(response), false) = (response, status.starts_with('2')) {
            let body = Content::new(Some(Ref::from_schema_name("Problem")));
            response
                .content
                .insert(problem::CONTENT_TYPE.into(), body.into());
        }
    }
}
