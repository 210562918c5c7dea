//! Lets an agent ask other agents, by ordinary [calls](convoke::Node::call) with JSON in both directions.
//!
//! All of these calls may be repeated without harm.

use std::time::Duration;

use axum::http::StatusCode;
use convoke::services::Payload;
use convoke::{CallError, MemberState, Node};
use convoke_core::NodeName;
use futures_util::{StreamExt as _, stream};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep};

use super::service::Service;
use crate::model::problem::Problem;

/// Longer than the node remembers a failed dial.
const REDIAL_WITHIN: Duration = Duration::from_millis(300);
/// The calls of one request that are in progress at a time.
const CALLS_MAX: usize = 64;
/// A request begins no call after this time. With the longest call, it ends within a proxy's usual 60 s.
const BEGIN_WITHIN: Duration = Duration::from_secs(30);

/// Answers the calls of [`ask_each`] until the node stops. `answer` also gets the member that asks.
pub(super) fn serve<Q, A, F>(
    service: &Service,
    handler: &str,
    answer: impl Fn(Service, NodeName, Q) -> F + Send + Sync + 'static,
) where
    Q: DeserializeOwned,
    A: Serialize,
    F: Future<Output = Result<A, Problem>> + Send + 'static,
{
    let own = service.clone();
    let handled = service.node.handle_calls(handler, move |call| {
        let question = serde_json::from_slice(&call.payload);
        let answer = question.map(|question| answer(own.clone(), call.from, question));
        async move { serde_json::to_vec(&answer?.await) }
    });
    handled.expect("the handler's name is valid");
}

/// Asks several members at once, and returns their answers in no particular order. Each has `timeout`
/// to answer, and the first in the list are asked first.
pub(super) async fn ask_each<A: DeserializeOwned>(
    node: &Node,
    members: Vec<NodeName>,
    handler: &str,
    question: &impl Serialize,
    timeout: Duration,
) -> Vec<(NodeName, Result<A, Problem>)> {
    let question = serde_json::to_vec(question).expect("a question is plain data");
    let payload = &Payload::from(question);
    let last_begin = Instant::now() + BEGIN_WITHIN;
    let ask = |member: NodeName| async move {
        if Instant::now() > last_begin {
            return (member, Err(not_asked()));
        }
        let answer = match call(node, &member, handler, payload, timeout).await {
            Ok(json) => serde_json::from_slice(&json).unwrap_or_else(|error| {
                Err(CallError::Failed(format!("its answer is malformed: {error}")).into())
            }),
            Err(error) => Err(explain(node, &member, error)),
        };
        (member, answer)
    };
    let answers = stream::iter(members).map(ask);
    answers.buffer_unordered(CALLS_MAX).collect().await
}

/// One call, which is repeated once if it fails at once.
pub(super) async fn call(
    node: &Node,
    member: &NodeName,
    handler: &str,
    payload: &Payload,
    timeout: Duration,
) -> Result<Payload, CallError> {
    let retry_at = Instant::now() + REDIAL_WITHIN;
    let answer = node.call(member, handler, payload.clone(), timeout).await;
    // The node remembers a failed dial for a moment, and may still hold a dead connection. A call that fails
    // this quickly may therefore not have tried the member, which may have recovered since.
    let is_lost = matches!(
        answer,
        Err(CallError::Unreachable(_) | CallError::Disconnected(_))
    );
    if is_lost && Instant::now() < retry_at {
        sleep(REDIAL_WITHIN).await;
        let rest = timeout - REDIAL_WITHIN * 2;
        return node.call(member, handler, payload.clone(), rest).await;
    }
    answer
}

fn not_asked() -> Problem {
    let detail = format!(
        "it was not asked, because the others took over {BEGIN_WITHIN:?}: repeat this, or select fewer members"
    );
    Problem::new(StatusCode::GATEWAY_TIMEOUT, "not-asked", detail)
}

/// The text does not name the member, so that members with the same problem can share a line.
fn explain(node: &Node, member: &NodeName, error: CallError) -> Problem {
    let view = node.view();
    let detail = match (&error, view.member(member)) {
        (CallError::NotRunning(_), Some(it)) if it.state == MemberState::Left => {
            "it has stopped or left".to_owned()
        }
        (CallError::NotRunning(_), Some(_)) => "it has failed, or is cut off".to_owned(),
        (CallError::NotRunning(_), None) => {
            "it is not in the cluster, or was reaped: `convoke members` lists the full names"
                .to_owned()
        }
        (CallError::NoHandler(_), Some(it)) if *it.version == *env!("CARGO_PKG_VERSION") => {
            "it is still starting, or is not an agent".to_owned()
        }
        (CallError::NoHandler(_), Some(it)) => format!(
            "it runs {}, and takes no commands from other members: run the command on its host",
            it.version
        ),
        (CallError::Draining(_), _) => "it is stopping".to_owned(),
        (CallError::NotSent(_) | CallError::Unreachable(_), _) => {
            "it did not answer on its RPC port: test that with `convoke diagnose --all`".to_owned()
        }
        _ if error.may_have_run() => format!("{error}. It may have got the request: repeat this"),
        _ => error.to_string(),
    };
    Problem::from(error).with_detail(&detail)
}
