//! Keeps the newest state that a node vouches for, across restarts of its agent.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};
use std::time::Duration;

use anyhow::Context as _;
use hyper::Method;
use serde::Deserialize;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

use super::State;
use super::changes::Changes;
use super::instances::Instances;
use crate::client::{Client, Url};
use crate::commands::monitor::Events;
use crate::commands::stale_token::StaleToken;
use crate::commands::{Wanted, kv, print_json, report_problem};
use crate::exit::{self, Code, Exit, problem};
use crate::host::environment::Environment;
use crate::model::EventObject;
use crate::model::services::KvEvent;

/// Time between two attempts while the node is stopped or cannot tell.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// The pause after a read, as a multiple of its duration. A large state that keeps changing would otherwise
/// occupy the agent.
const PAUSE_FACTOR: u32 = 2;
const PAUSE_MAX: Duration = Duration::from_millis(500);
/// The problems that waiting can cure.
const PASSING: [&str; 7] = [
    "draining",
    "leaving",
    "members-unknown",
    "stopped",
    "synchronizing",
    "too-many-responses",
    "too-many-streams",
];

pub(super) enum Subject<'a> {
    Service(Instances),
    /// A prefix.
    Keys(&'a str),
}

/// The parts of a key's entry whose change runs the command. A write of the same value changes only the others.
#[derive(Deserialize, Hash)]
struct Content {
    key: String,
    owner: Option<String>,
    value: Option<String>,
    value_base64: Option<String>,
}

struct Follower<'a> {
    subject: Subject<'a>,
    wanted: Wanted,
    /// `None` while the node vouches for no state.
    newest: watch::Sender<Option<State>>,
    /// After the node has accepted a stream, refusals are retried, so that a watch outlasts an upgrade.
    was_accepted: bool,
    token: StaleToken,
    /// The last reason for waiting that was printed.
    reported: Option<String>,
}

/// Returns only an error that waiting does not cure.
pub(super) async fn follow(
    subject: Subject<'_>,
    wanted: &Wanted,
    newest: watch::Sender<Option<State>>,
) -> anyhow::Error {
    let mut follower = Follower {
        subject,
        wanted: wanted.clone(),
        newest,
        was_accepted: false,
        token: StaleToken::default(),
        reported: None,
    };
    loop {
        let lacked_token = lacks_token(wanted);
        let Err(error) = follower.follow_stream().await;
        let is_usage = matches!(
            error.downcast_ref(),
            Some(Exit {
                code: Code::Usage,
                ..
            })
        );
        let is_refusal = problem(&error).is_some_and(|it| !PASSING.contains(&it));
        let is_mistake = is_usage && !lacked_token && !lacks_token(wanted);
        if !follower.was_accepted && (is_mistake || is_refusal) {
            return error;
        }
        if let Err(stale) = follower.token.on_error(&error) {
            return stale;
        }
        follower.wait(&error).await;
    }
}

/// Whether the token's file is missing or empty. The agent creates it at its first start.
fn lacks_token(wanted: &Wanted) -> bool {
    let has_url =
        wanted.remote.url.is_some() || Environment::of_process().text("CONVOKE_URL").is_some();
    let is_remote = has_url && wanted.node.is_none();
    let file = wanted.remote.token_file.as_deref().filter(|_| is_remote);
    file.is_some_and(|file| match file.metadata() {
        Ok(found) => found.is_file() && found.len() == 0,
        Err(error) => error.kind() == std::io::ErrorKind::NotFound,
    })
}

impl Follower<'_> {
    /// Follows one stream to its end.
    async fn follow_stream(&mut self) -> anyhow::Result<!> {
        let client = self.wanted.client().await?;
        self.wanted = self.wanted.pinned_to(&client);
        let url = self.subject.changes();
        let stream = client.stream(Method::GET, &url, Vec::new());
        let mut events = Events::new(stream.await?).expecting_keep_alives();
        self.was_accepted = true;
        self.token.on_accepted();
        if let Subject::Service(instances) = &mut self.subject {
            instances.on_connected();
        }
        let service = match &self.subject {
            Subject::Service(instances) => Some(instances.service().to_owned()),
            Subject::Keys(_) => None,
        };
        let changes = Changes::default();
        let listen = async {
            loop {
                if let Some(service) = &service {
                    let (event, _) = events.expect_next::<EventObject>(&client).await?;
                    changes.note_event(event.detail, service);
                } else {
                    let (event, _) = events.expect_next::<KvEvent>(&client).await?;
                    anyhow::ensure!(
                        !matches!(event, KvEvent::Missed { .. }),
                        "{} has ended the stream",
                        client.name()
                    );
                    changes.note();
                }
            }
        };
        tokio::select! {
            ended = listen => ended,
            failed = self.read_each(&client, &changes) => failed,
        }
    }

    async fn read_each(&mut self, client: &Client, changes: &Changes) -> anyhow::Result<!> {
        loop {
            let began = Instant::now();
            changes.clear();
            match self.subject.read(client).await {
                Ok(Some((json, digest))) => {
                    self.reported = None;
                    let state = Some(State {
                        json: json.into(),
                        digest,
                        local_node: self.wanted.node.clone(),
                    });
                    self.newest
                        .send_if_modified(|it| std::mem::replace(it, state) != *it);
                    let next = Instant::now() + (began.elapsed() * PAUSE_FACTOR).min(PAUSE_MAX);
                    match &self.subject {
                        Subject::Service(instances) if instances.needs_polling() => {
                            sleep(RETRY_DELAY).await;
                        }
                        Subject::Service(instances) => {
                            changes.wait(|node| instances.lists(node)).await;
                        }
                        Subject::Keys(_) => changes.wait(|_| false).await,
                    }
                    sleep_until(next).await;
                }
                Ok(None) => {
                    let reason = "agents are restarting, and their instances have not all returned";
                    self.wait(&anyhow::anyhow!(reason)).await;
                    sleep((began.elapsed() * PAUSE_FACTOR).min(PAUSE_MAX)).await;
                }
                // No event says that the node can tell again.
                Err(error) if problem(&error) == Some("members-unknown") => self.wait(&error).await,
                Err(error) => return Err(error),
            }
        }
    }

    async fn wait(&mut self, error: &anyhow::Error) {
        self.newest.send_if_modified(|it| it.take().is_some());
        // A watch has no `--stale`, which the node's advice names.
        let reason = match problem(error) {
            Some("members-unknown") => "the node cannot tell who the members are".to_owned(),
            _ => exit::describe(error),
        };
        if self.reported.as_ref() != Some(&reason) {
            report_problem(&format!("waiting for a new state: {reason}"));
            self.reported = Some(reason);
        }
        sleep(RETRY_DELAY).await;
    }
}

impl Subject<'_> {
    /// A stream that has an event for each change, and perhaps others.
    fn changes(&self) -> Url {
        match self {
            Self::Service(_) => Url::new("/v1/events", &[]),
            Self::Keys(prefix) => Url::new("/v1/kv-watch", &[]).with("prefix", [prefix]),
        }
    }

    /// The JSON and the digest of the state. `None` if it would be incomplete.
    async fn read(&mut self, client: &Client) -> anyhow::Result<Option<(Vec<u8>, u64)>> {
        let mut json = Vec::new();
        let digest = match self {
            Self::Service(instances) => {
                let Some(instances) = instances.read(client).await? else {
                    return Ok(None);
                };
                print_json(&mut json, &instances)?;
                digest(&json)
            }
            Self::Keys(prefix) => {
                // A node that is out of contact still lists keys, but hides those of other owners.
                // The lookup of any service fails then, and that of an unknown one is the cheapest.
                let is_in_contact = || client.channel().text("/v1/services/-");
                let url = Url::new("/v1/kv", &[]).with("prefix", [*prefix]);
                is_in_contact().await?;
                let listed = kv::print_entries(client, &url, &mut json).await;
                listed.context("cannot list the keys")?;
                is_in_contact().await?;
                digest(serde_json::from_slice::<Vec<Content>>(&json)?)
            }
        };
        Ok(Some((json, digest)))
    }
}

fn digest(content: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(content)
}
