//! Decides when handlers run.
//!
//! Each handler takes its events one at a time, in order. Queries and calls do not wait behind them.
//! All runs share one concurrency limit, and both kinds of backlog are bounded.

use std::sync::Arc;
use std::time::Duration;

use convoke::services::{CALL_BYTES_MAX, PAYLOAD_BYTES_MAX};
use convoke_core::NodeName;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use tokio::sync::{Semaphore, mpsc};
use tokio::time::{Instant, timeout_at};
use tokio_util::task::AbortOnDropHandle;

use super::program::Input;
use super::{Handler, Limits};
use crate::api::model::EventObject;
use crate::api::services::{CALL, QUERY, USER_EVENT, USER_EVENTS_MISSED};

/// Events that wait for one handler. Further ones are dropped and reported.
const BACKLOG_MAX: usize = 1024;
/// Queries and calls that are running or waiting. Further ones fail.
const REQUESTS_MAX: usize = 256;

/// Receives the output of every run, or why it failed or was skipped.
pub(crate) type Report = Box<dyn Fn(&Handler, &EventObject, Result<&[u8], &str>) + Send + Sync>;

/// A reply to a query or call: the output, which may be empty, or the reason for a failure.
type Reply = Result<Vec<u8>, String>;

/// Dropping it kills the programs that are handling events.
pub(crate) struct Dispatcher {
    runner: Arc<Runner>,
    lanes: Vec<Lane>,
    requests: Arc<Semaphore>,
}

struct Lane {
    handler: Arc<Handler>,
    backlog: mpsc::Sender<Arc<EventObject>>,
    _worker: AbortOnDropHandle<()>,
}

struct Runner {
    /// The node that a `convoke` command in a handler should talk to.
    node: Option<NodeName>,
    timeout: Duration,
    running: Semaphore,
    report: Report,
}

impl Dispatcher {
    pub(crate) fn new(
        handlers: &[Handler],
        limits: Limits,
        node: Option<NodeName>,
        report: Report,
    ) -> Self {
        let runner = Arc::new(Runner {
            node,
            timeout: limits.timeout,
            running: Semaphore::new(limits.concurrency),
            report,
        });
        let lane = |handler: &Handler| {
            let (backlog, mut events) = mpsc::channel::<Arc<EventObject>>(BACKLOG_MAX);
            let handler = Arc::new(handler.clone());
            let (runner, worker_handler) = (runner.clone(), handler.clone());
            let worker = tokio::spawn(async move {
                while let Some(event) = events.recv().await {
                    let _ = runner.run(&worker_handler, &event, None).await;
                }
            });
            Lane {
                handler,
                backlog,
                _worker: AbortOnDropHandle::new(worker),
            }
        };
        Self {
            lanes: handlers.iter().map(lane).collect(),
            runner,
            requests: Arc::new(Semaphore::new(REQUESTS_MAX)),
        }
    }

    /// Queues an event for every handler that matches. Reports of missed events run no handler.
    pub(crate) fn notify(&self, event: EventObject) {
        if ["missed", USER_EVENTS_MISSED].contains(&event.event.as_str()) {
            return;
        }
        let event = Arc::new(event);
        for lane in self.matching(&event) {
            if lane.backlog.try_send(event.clone()).is_err() {
                let reason = format!("skipped, because {BACKLOG_MAX} events are already waiting");
                (self.runner.report)(&lane.handler, &event, Err(&reason));
            }
        }
    }

    /// Runs every handler that matches a query or call, and passes the first output to `reply`. If
    /// there is none, passes a failure or else empty output. Dropping the future kills the programs.
    pub(crate) fn request<F: FnOnce(Reply)>(
        &self,
        event: EventObject,
        reply: F,
    ) -> impl Future<Output = ()> + use<F> {
        let handlers: Vec<_> = self
            .matching(&event)
            .map(|lane| lane.handler.clone())
            .collect();
        let (runner, admitted) = (
            self.runner.clone(),
            self.requests.clone().try_acquire_owned(),
        );
        let deadline = Instant::now() + Duration::from_millis(event.detail.timeout_ms.unwrap_or(0));
        async move {
            if admitted.is_err() && !handlers.is_empty() {
                return reply(Err(format!(
                    "{REQUESTS_MAX} queries and calls are already in progress"
                )));
            }
            let runs = handlers
                .iter()
                .map(|it| runner.run(it, &event, Some(deadline)));
            let mut runs: FuturesUnordered<_> = runs.collect();
            let mut outcome = Ok(Vec::new());
            while let Some(result) = runs.next().await {
                match result {
                    Ok(output) if output.is_empty() => {}
                    Err(reason) => outcome = Err(reason),
                    answer => {
                        outcome = answer;
                        break;
                    }
                }
            }
            reply(outcome);
            while runs.next().await.is_some() {}
        }
    }

    fn matching<'a>(&'a self, event: &'a EventObject) -> impl Iterator<Item = &'a Lane> {
        (self.lanes.iter()).filter(|lane| lane.handler.filter.matches(event))
    }
}

impl Runner {
    async fn run(
        &self,
        handler: &Handler,
        event: &EventObject,
        deadline: Option<Instant>,
    ) -> Reply {
        let run = async {
            let _turn = self.running.acquire().await;
            handler.program.run(&self.input(event), self.timeout).await
        };
        let result = match deadline {
            Some(deadline) => (timeout_at(deadline, run).await)
                .unwrap_or_else(|_| Err("killed at the sender's deadline".into())),
            None => run.await,
        };
        (self.report)(handler, event, result.as_deref().map_err(String::as_str));
        result
    }

    fn input(&self, event: &EventObject) -> Input {
        let (kind, detail) = (event.event.as_str(), &event.detail);
        let show = |name: &Option<NodeName>| name.as_ref().map(NodeName::to_string);
        let sequence = detail.sequence.map(|sequence| sequence.to_string());
        // Always set, so that a handler never inherits the values of another event.
        let mut environment = vec![
            ("CONVOKE_EVENT", kind.to_owned()),
            (
                "CONVOKE_EVENT_NAME",
                detail.name.clone().unwrap_or_default(),
            ),
            ("CONVOKE_EVENT_NODE", show(&detail.node).unwrap_or_default()),
            ("CONVOKE_EVENT_SEQUENCE", sequence.unwrap_or_default()),
        ];
        environment.extend(show(&self.node).map(|node| ("CONVOKE_NODE_NAME", node)));
        let stdin = match kind {
            USER_EVENT | QUERY | CALL => detail.payload.to_vec(),
            _ => format!("{}\n", serde_json::json!(event)).into_bytes(),
        };
        Input {
            environment,
            stdin,
            output_bytes_max: if kind == CALL {
                CALL_BYTES_MAX
            } else {
                PAYLOAD_BYTES_MAX
            },
        }
    }
}
