//! The route table and its middleware. Describe a new route in [`super::openapi`] and [`super::inputs`] too.

use std::sync::Arc;

use axum::Router;
use axum::extract::{DefaultBodyLimit, Request};
use axum::http::{HeaderValue, StatusCode, Version, header};
use axum::middleware::{
    Next, from_fn, from_fn_with_state, map_request, map_response, map_response_with_state,
};
use axum::response::Response;
use axum::routing::{get, post};

use super::access::{PROXY_HEADERS, Policy, authorize, withhold_reason};
use super::handlers::{
    cluster, cluster_maintenance, credentials, elections, events, holds, instances, kv,
    maintenance, measure, members, messaging, monitoring, node, probes, removals, safe_to_stop,
    tags,
};
use super::service::Service;
use super::{command_log, limits, obstacle, openapi, unsupported};
use crate::model::problem::Problem;

/// The routes of the control socket, which needs no token.
pub(super) fn control(service: Service) -> Router {
    let guarded = guarded_routes(service.clone(), Router::new());
    open_routes(service).merge(guarded)
}

/// The routes of the TCP listener.
pub(super) fn tcp(service: Service, extra: Router, policy: Policy) -> Router {
    let policy = Arc::new(policy);
    let probes =
        open_routes(service.clone()).layer(from_fn_with_state(policy.clone(), withhold_reason));
    let guarded = guarded_routes(service, extra)
        .layer(from_fn_with_state(policy, authorize))
        .layer(from_fn(relative_links));
    let page = crate::agent::dashboard::routes().method_not_allowed_fallback(wrong_method);
    probes.merge(page).merge(guarded)
}

/// Routes that anyone who can connect may call.
fn open_routes(service: Service) -> Router {
    Router::new()
        .route("/livez", get(probes::live))
        .route("/readyz", get(probes::ready))
        .route_layer(map_request(unsupported::refuse))
        .with_state(service)
        .method_not_allowed_fallback(wrong_method)
}

fn guarded_routes(service: Service, extra: Router) -> Router {
    Router::new()
        .route("/metrics", get(monitoring::metrics))
        .route("/v1/targets", get(monitoring::targets))
        .route("/v1/openapi.json", get(openapi::openapi))
        .route("/v1/status", get(node::status))
        .route("/v1/node", get(node::node))
        .route("/v1/safe-to-stop", get(safe_to_stop::safe_to_stop))
        .route("/v1/stop", post(node::stop))
        .route("/v1/members", get(members::members))
        .route("/v1/members/{name}", get(members::member))
        .route("/v1/members/{name}/why", get(members::why))
        .route("/v1/events", get(events::events))
        .route("/v1/secret/rotate", post(credentials::rotate))
        .route("/v1/secret/rotation", get(credentials::rotation))
        .route("/v1/cluster/credentials", get(credentials::credentials))
        .route("/v1/tags", get(tags::list_tags).post(tags::update_tags))
        .route("/v1/holds", post(holds::open_hold))
        .route(
            "/v1/holds/{id}",
            post(holds::update_hold).delete(holds::end_hold),
        )
        .route(
            "/v1/maintenance",
            get(maintenance::get_maintenance).post(maintenance::set_maintenance),
        )
        .route("/v1/services", get(instances::list_services))
        .route("/v1/services/{name}", get(instances::list_instances))
        .route("/v1/services-pending", get(instances::list_pending))
        .route("/v1/owners/{*key}", get(tags::owners))
        .route(
            "/v1/kv",
            // `buffer_body` has the limit, which is above the extractor's.
            (get(kv::list_keys).post(kv::put_keys)).layer(DefaultBodyLimit::disable()),
        )
        .route(
            "/v1/kv/{*key}",
            get(kv::get_key).put(kv::put_key).delete(kv::delete_key),
        )
        .route("/v1/kv-watch", get(kv::watch_keys))
        .route("/v1/kv-conflicts", get(kv::list_conflicts))
        .route("/v1/user-events/{name}", post(messaging::send_event))
        .route("/v1/queries/{name}", post(messaging::send_query))
        .route("/v1/replies/{id}", post(messaging::reply))
        .route("/v1/calls/{name}/{handler}", post(messaging::call))
        .route("/v1/elections", get(elections::list_leaders))
        .route("/v1/elections-floor", post(elections::raise_floor))
        .route("/v1/elections-watch", get(elections::watch_leaders))
        .route("/v1/elections/{election}", get(elections::get_leader))
        .route(
            "/v1/elections/{election}/campaign",
            post(elections::campaign),
        )
        .route("/v1/elections/{election}/renew", post(elections::renew))
        .route("/v1/elections/{election}/resign", post(elections::resign))
        .route("/v1/diagnose", post(cluster::diagnose))
        .route("/v1/cluster/fingerprints", get(cluster::fingerprints))
        .route("/v1/cluster/measure", post(measure::measure))
        .route("/v1/cluster/join", post(cluster::join))
        .route("/v1/cluster/leave", post(cluster::leave))
        .route("/v1/cluster/force-leave", post(removals::force_leave))
        .route("/v1/cluster/removals", post(removals::remove_members))
        .route(
            "/v1/cluster/maintenance",
            post(cluster_maintenance::set_members_maintenance),
        )
        .route(
            "/v1/cluster/safe-to-stop",
            post(safe_to_stop::safe_to_stop_together),
        )
        .route("/v1/cluster/discovery", post(cluster::discovery))
        .route_layer(map_response_with_state(service.clone(), obstacle::explain))
        .route_layer(from_fn_with_state(service.clone(), command_log::record))
        .with_state(service)
        .merge(extra)
        .route_layer(map_request(unsupported::refuse))
        .fallback(unknown_path)
        .method_not_allowed_fallback(wrong_method)
        .layer(from_fn_with_state(
            limits::ResponseLimits::default(),
            limits::charge_response,
        ))
        .layer(map_request(limits::buffer_body))
        .layer(map_response(restrict_browsers))
}

/// Makes the `Link` header relative for a proxied request, because the proxy may serve the API
/// under a sub-path. By default nginx adds no proxy header, so an HTTP/1.0 request with a
/// `Connection` header also counts as proxied.
async fn relative_links(request: Request, next: Next) -> Response {
    let headers = request.headers();
    let has = |name: &&str| headers.contains_key(*name);
    let is_nginx = request.version() == Version::HTTP_10 && has(&"connection");
    let is_proxied = is_nginx || PROXY_HEADERS.iter().any(has);
    let mut response = next.run(request).await;
    if let Some(link) = response.headers_mut().get_mut(header::LINK)
        && let Some(rest) = link
            .as_bytes()
            .strip_prefix(b"</v1/")
            .filter(|_| is_proxied)
    {
        *link = HeaderValue::from_bytes(&[b"<", rest].concat()).expect("it is part of a header");
    }
    response
}

/// Responses contain text from peers, which a browser must neither cache nor treat as markup.
async fn restrict_browsers(mut response: Response) -> Response {
    for (name, value) in [
        (header::CACHE_CONTROL, "no-store"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ] {
        response
            .headers_mut()
            .entry(name)
            .or_insert(HeaderValue::from_static(value));
    }
    response
}

async fn unknown_path() -> Problem {
    let detail = "unknown API path: /v1/openapi.json lists the routes";
    Problem::new(StatusCode::NOT_FOUND, "no-such-path", detail)
}

async fn wrong_method() -> Problem {
    let detail = "this path does not support the request method";
    Problem::new(StatusCode::METHOD_NOT_ALLOWED, "wrong-method", detail)
}
