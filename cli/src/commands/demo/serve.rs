//! `convoke demo --serve`: a cluster that keeps running behind its first node's dashboard.

use std::io::Write;
use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::Context as _;
use axum::extract::State;
use axum::extract::rejection::JsonRejection;
use axum::http::StatusCode;
use axum::routing::get;
use axum::{Json, Router};
use tokio::sync::{mpsc, oneshot, watch};

use super::cluster::Cluster;
use super::controls::{Action, Controls, Faults};
use crate::agent::api::tcp::Endpoint;
use crate::agent::api::{Parts, Service};
use crate::agent::conditions::{Setup, Warnings};
use crate::agent::discovery::Discovery;
use crate::agent::events::journal::Journal;
use crate::agent::events::leaders;
use crate::agent::holders::Holders;
use crate::args::DemoArgs;
use crate::commands::dashboard;
use crate::config::Settings;
use crate::config::http::Listen;
use crate::host::signals::Signals;
use crate::host::token::Token;
use crate::model::Details;
use crate::model::problem::Problem;
use crate::text::shell::quoted;

/// Actions run on the main task, so a client that disconnects cannot cancel one halfway.
#[derive(Clone)]
struct Remote {
    actions: mpsc::Sender<(Action, oneshot::Sender<anyhow::Result<()>>)>,
    faults: watch::Receiver<Faults>,
}

pub(super) async fn run(args: &DemoArgs, out: &mut dyn Write) -> anyhow::Result<()> {
    let mut signals = Signals::listen().context("cannot install signal handlers")?;
    let mut cluster = Cluster::new()?;
    cluster.start_all(args.nodes).await?;
    let (endpoint, service) = open_api(&mut cluster, args.http_listen)?;
    let directions = directions(&endpoint)?;
    let mut controls = Controls::new(cluster);
    controls.join_all().await?;

    let (actions, mut requests) = mpsc::channel(1);
    let (publish, faults) = watch::channel(Faults::default());
    let routes = Router::new()
        .route("/v1/demo", get(show).post(act))
        .with_state(Remote { actions, faults });
    let _server = endpoint.serve(service.clone(), routes);
    writeln!(
        out,
        "{} nodes are running on loopback. {directions}\n\nPress Ctrl-C to stop.",
        args.nodes
    )?;
    out.flush()?;

    let serve = async {
        while let Some((action, reply)) = requests.recv().await {
            let outcome = controls.apply(action).await;
            publish.send_replace(controls.faults());
            // The client may have disconnected.
            let _ = reply.send(outcome);
        }
    };
    tokio::select! {
        () = serve => {}
        () = service.stop_requested() => service.report_drain(false),
        _ = signals.next() => {}
    }
    controls.stop().await;
    Ok(())
}

/// Binds the HTTP API of the first node.
fn open_api(
    cluster: &mut Cluster,
    listen: Option<SocketAddr>,
) -> anyhow::Result<(Endpoint, Service)> {
    let node = cluster.participants[0].node.clone();
    let data_dir = cluster.data_dir(node.name());
    let mut settings = Settings::default();
    settings.http.listen = listen.map(Listen::Address);
    let endpoint = Endpoint::open(&settings.http, node.name(), &data_dir, &mut Vec::new())?;
    let endpoint = endpoint.context("cannot open the HTTP port: choose one with --http-listen")?;
    let discovery = Arc::new(Discovery::start(&node, &settings));
    let details = Details {
        http: Some(endpoint.address()),
        ..crate::agent::details(&node, &data_dir, &discovery, None)
    };
    let since_start = std::mem::replace(&mut cluster.participants[0].events, node.subscribe());
    let (journal, _) = Journal::keep(since_start);
    leaders::record(&node, &journal);
    let parts = Parts {
        holders: Holders::new(&node),
        node,
        journal,
        discovery,
        epmd: None,
        dns: None,
        details,
        setup: Setup::default(),
    };
    Ok((endpoint, Service::new(parts, None, Warnings::default())))
}

/// How to reach the node.
fn directions(endpoint: &Endpoint) -> anyhow::Result<String> {
    let token = Token::read(endpoint.token_file())?;
    let url = dashboard::local_url(endpoint.address(), false);
    Ok(format!(
        "Open the dashboard:\n\n  {}\n\n\
         Or run commands in another terminal:\n\n  convoke --url {} --token-file {} members",
        dashboard::link(&url, Some(token.as_str())),
        quoted(&url),
        quoted(&endpoint.token_file().to_string_lossy())
    ))
}

async fn show(State(remote): State<Remote>) -> Json<Faults> {
    Json(remote.faults.borrow().clone())
}

async fn act(
    State(remote): State<Remote>,
    body: Result<Json<Action>, JsonRejection>,
) -> Result<Json<Faults>, Problem> {
    let Json(action) =
        body.map_err(|error| Problem::new(error.status(), "malformed", error.body_text()))?;
    let (reply, outcome) = oneshot::channel();
    // A failed send drops `reply`, which is reported below.
    let _ = remote.actions.send((action, reply)).await;
    let outcome = outcome.await.context("the demo is stopping").flatten();
    outcome.map_err(|error| Problem::new(StatusCode::CONFLICT, "refused", format!("{error:#}")))?;
    Ok(show(State(remote)).await)
}
