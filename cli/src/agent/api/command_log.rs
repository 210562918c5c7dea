//! Logs each command of an operator in one line: its action, targets, result and caller.
//!
//! The line has only names, tags and numbers that have been parsed, and the types of problems. Headers, query strings and
//! free text stay out, because they can hold a token.

use std::collections::BTreeMap;

use axum::Extension;
use axum::body::{Body, Bytes, to_bytes};
use axum::extract::{Request, State};
use axum::http::{Method, StatusCode, Uri};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use convoke_core::NodeName;
use percent_encoding::percent_decode_str;
use serde::de::DeserializeOwned;

use super::access::{Caller, Source};
use super::handlers::{elections, removals};
use super::service::Service;
use crate::config::Tag;
use crate::model::credentials::RotateRequest;
use crate::model::maintenance::{MaintenanceRequest, MembersMaintenanceRequest};
use crate::model::problem::Problem;
use crate::model::{
    DiscoveryAction, DiscoveryRequest, Done, NodeRequest, RemovalOutcome, RemovalsRequest,
};
use crate::text::target::{Target, local_name};

/// Middleware for authorized requests whose body has been buffered.
pub(super) async fn record(
    State(service): State<Service>,
    Extension(caller): Extension<Caller>,
    mut request: Request,
    next: Next,
) -> Response {
    if request.method() != Method::POST {
        return next.run(request).await;
    }
    let body = peek(request.body_mut()).await;
    let Some((action, targets)) = command(&service, request.uri(), &body) else {
        return next.run(request).await;
    };
    let line = Line {
        node: service.node.name().clone(),
        action,
        targets,
        caller: caller.source,
        via: None,
        result: None,
    };
    // A change continues if its client hangs up, so the wait for its result must continue too.
    let running = tokio::spawn(async move {
        let mut response = next.run(request).await;
        let body = peek(response.body_mut()).await;
        line.finish(result(response.status(), &body));
        response
    });
    running.await.unwrap_or_else(|error| {
        Problem::stopped(&format!("the command was interrupted: {error}")).into_response()
    })
}

/// Logs a change of this node's maintenance, which `caller` has requested at the member `via`.
pub(super) async fn record_maintenance<T>(
    service: &Service,
    is_enabled: bool,
    caller: Source,
    via: NodeName,
    change: impl Future<Output = Result<T, Problem>>,
) -> Result<T, Problem> {
    let line = Line {
        node: service.node.name().clone(),
        action: maintenance(is_enabled),
        targets: service.node.name().to_string(),
        caller,
        via: Some(via),
        result: None,
    };
    let result = change.await;
    line.finish(outcome(None, result.as_ref().err()).to_owned());
    result
}

/// Written when it is dropped, so that a command is also logged if the agent stops before it ends.
struct Line {
    node: NodeName,
    action: &'static str,
    targets: String,
    caller: Source,
    /// The member that has passed the command on.
    via: Option<NodeName>,
    result: Option<String>,
}

impl Line {
    fn finish(mut self, result: String) {
        self.result = Some(result);
    }
}

impl Drop for Line {
    fn drop(&mut self) {
        let Self {
            node,
            action,
            targets,
            caller,
            via,
            result,
        } = &*self;
        let via = via.as_ref().map(tracing::field::display);
        let result = result.as_deref().unwrap_or("interrupted");
        tracing::info!(%node, action, targets, result, %caller, via, "operator command");
    }
}

/// The action and the targets of a `POST`. `None` if it is not an operator's command, or is malformed.
fn command(service: &Service, uri: &Uri, body: &[u8]) -> Option<(&'static str, String)> {
    let on_this_node = |action| Some((action, service.node.name().to_string()));
    match uri.path().strip_prefix("/v1/")? {
        "cluster/join" => {
            let target: Target = parse::<NodeRequest>(body)?.node.parse().ok()?;
            Some(("join", target.to_string()))
        }
        "cluster/leave" => on_this_node("leave"),
        "cluster/force-leave" => removal(uri, &[parse::<NodeRequest>(body)?.node]),
        "cluster/removals" => removal(uri, &parse::<RemovalsRequest>(body)?.nodes),
        "cluster/discovery" => on_this_node(match parse::<DiscoveryRequest>(body)?.action {
            DiscoveryAction::Enable => "discovery enable",
            DiscoveryAction::Disable => "discovery disable",
            DiscoveryAction::Run => "discovery run",
        }),
        "maintenance" => on_this_node(maintenance(parse::<MaintenanceRequest>(body)?.enabled)),
        "cluster/maintenance" => {
            let request: MembersMaintenanceRequest = parse(body)?;
            let tag = |text: &String| {
                let Tag { key, value } = text.parse().ok()?;
                Some(format!("{key}={value}"))
            };
            let mut targets = names(&request.nodes)?;
            targets.extend(request.tags.iter().filter_map(tag));
            (!targets.is_empty()).then(|| (maintenance(request.enabled), targets.join(", ")))
        }
        "secret/rotate" => {
            let is_forced = parse::<RotateRequest>(body)?.force;
            let action = if is_forced {
                "secret rotate --force"
            } else {
                "secret rotate"
            };
            Some((action, "all members".to_owned()))
        }
        "elections-floor" => {
            let floor = elections::requested_floor(uri).ok()?;
            Some(("raise-floor", floor.to_string()))
        }
        "stop" => on_this_node("stop"),
        path => {
            let election = path.strip_circumfix("elections/", "/resign")?;
            let election = percent_decode_str(election).decode_utf8().ok()?;
            elections::is_forced(service, &election, uri).then(|| ("step-down", election.into()))
        }
    }
}

fn maintenance(is_enabled: bool) -> &'static str {
    if is_enabled {
        "maintenance enable"
    } else {
        "maintenance disable"
    }
}

fn names(words: &[String]) -> Option<Vec<String>> {
    let name = |word: &String| Some(local_name(word).ok()?.to_string());
    words.iter().map(name).collect()
}

fn removal(uri: &Uri, words: &[String]) -> Option<(&'static str, String)> {
    let names = names(words)?;
    let action = if removals::is_asserted(uri).ok()? {
        "force-leave --without-quorum"
    } else {
        "force-leave"
    };
    (!names.is_empty()).then(|| (action, names.join(", ")))
}

fn result(status: StatusCode, body: &[u8]) -> String {
    if status == StatusCode::ACCEPTED {
        "accepted".to_owned()
    } else if let Some(outcomes) = parse::<Vec<RemovalOutcome>>(body) {
        // The outcomes of a maintenance command have the same `node` and `problem`.
        removal_results(&outcomes)
    } else {
        outcome(parse(body).as_ref(), parse(body).as_ref()).to_owned()
    }
}

/// Names the members only if their results differ.
fn removal_results(removals: &[RemovalOutcome]) -> String {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for RemovalOutcome {
        node,
        done,
        problem,
    } in removals
    {
        let result = outcome(done.as_ref(), problem.as_ref());
        groups.entry(result).or_default().push(node.as_str());
    }
    if groups.len() == 1 {
        return groups.into_keys().collect();
    }
    let parts = groups
        .iter()
        .map(|(result, names)| format!("{result}: {}", names.join(", ")));
    parts.collect::<Vec<_>>().join("; ")
}

fn outcome<'a>(done: Option<&Done>, problem: Option<&'a Problem>) -> &'a str {
    match (done, problem) {
        (_, Some(problem)) => problem.slug(),
        (Some(Done { changed: false, .. }), None) => "unchanged",
        (_, None) => "ok",
    }
}

fn parse<T: DeserializeOwned>(json: &[u8]) -> Option<T> {
    // Whatever follows the value must not hide a command that its handler accepts.
    T::deserialize(&mut serde_json::Deserializer::from_slice(json)).ok()
}

/// Reads a body without consuming it.
async fn peek(body: &mut Body) -> Bytes {
    let bytes = to_bytes(std::mem::take(body), usize::MAX).await;
    let bytes = bytes.expect("the body is already in memory");
    *body = bytes.clone().into();
    bytes
}
