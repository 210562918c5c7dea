//! Serves the web dashboard's static files, which are embedded from `cli/dashboard`.
//!
//! The files contain no cluster data, so they need no token. The page reads the HTTP API like any
//! other client.

use axum::Router;
use axum::http::header;
use axum::response::IntoResponse;
use axum::routing::get;

/// Allows only the node's own files and API. Trusted Types make the browser reject `innerHTML` and
/// similar sinks, so text from a peer cannot become markup.
const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; \
    img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; \
    frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'";

const INDEX: &str = include_str!("../../dashboard/index.html");

/// File names and contents, served under `/dashboard/`.
const ASSETS: &[(&str, &str)] = &[
    ("address.js", include_str!("../../dashboard/address.js")),
    ("alerts.js", include_str!("../../dashboard/alerts.js")),
    ("api.js", include_str!("../../dashboard/api.js")),
    ("app.js", include_str!("../../dashboard/app.js")),
    ("base.css", include_str!("../../dashboard/base.css")),
    ("chart.js", include_str!("../../dashboard/chart.js")),
    ("commands.js", include_str!("../../dashboard/commands.js")),
    (
        "conditions.js",
        include_str!("../../dashboard/conditions.js"),
    ),
    ("demo.js", include_str!("../../dashboard/demo.js")),
    ("detail.js", include_str!("../../dashboard/detail.js")),
    ("dialog.js", include_str!("../../dashboard/dialog.js")),
    ("dom.js", include_str!("../../dashboard/dom.js")),
    ("fleet.js", include_str!("../../dashboard/fleet.js")),
    ("format.js", include_str!("../../dashboard/format.js")),
    ("icon.svg", include_str!("../../dashboard/icon.svg")),
    ("insets.js", include_str!("../../dashboard/insets.js")),
    ("latency.js", include_str!("../../dashboard/latency.js")),
    ("live.js", include_str!("../../dashboard/live.js")),
    ("lookup.js", include_str!("../../dashboard/lookup.js")),
    ("map.js", include_str!("../../dashboard/map.js")),
    ("moves.js", include_str!("../../dashboard/moves.js")),
    ("notices.js", include_str!("../../dashboard/notices.js")),
    ("panels.css", include_str!("../../dashboard/panels.css")),
    ("reaped.js", include_str!("../../dashboard/reaped.js")),
    ("removal.js", include_str!("../../dashboard/removal.js")),
    ("report.js", include_str!("../../dashboard/report.js")),
    ("storage.js", include_str!("../../dashboard/storage.js")),
    ("summary.js", include_str!("../../dashboard/summary.js")),
    ("timeline.js", include_str!("../../dashboard/timeline.js")),
    ("touch.css", include_str!("../../dashboard/touch.css")),
    (
        "unanswered.js",
        include_str!("../../dashboard/unanswered.js"),
    ),
];

/// The page at `/` and its assets.
pub(crate) fn routes() -> Router {
    let page = Router::new().route("/", get(|| async { file("index.html", INDEX) }));
    ASSETS.iter().fold(page, |router, &(name, content)| {
        let handler = get(move || async move { file(name, content) });
        router.route(&format!("/dashboard/{name}"), handler)
    })
}

fn file(name: &'static str, content: &'static str) -> impl IntoResponse {
    let headers = [
        (header::CONTENT_TYPE, content_type(name)),
        (header::CONTENT_SECURITY_POLICY, CONTENT_SECURITY_POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "same-origin"),
        // Cached modules of two versions must not mix after an upgrade.
        (header::CACHE_CONTROL, "no-cache"),
    ];
    (headers, content)
}

fn content_type(name: &str) -> &'static str {
    match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("js") => "text/javascript; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "application/octet-stream",
    }
}
