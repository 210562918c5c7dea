//! The agent: a node with its discovery and its HTTP API, from startup through reloads to shutdown.

pub(crate) mod api;
mod banner;
pub(crate) mod borrowed_port;
pub(crate) mod checks;
pub(crate) mod conditions;
pub(crate) mod credentials;
pub(crate) mod dashboard;
pub(crate) mod discovery;
pub(crate) mod dns;
pub(crate) mod epmd;
pub(crate) mod events;
mod expected_size;
pub(crate) mod handlers;
pub(crate) mod holders;
pub(crate) mod preflight;
mod reread;
mod start;
pub(crate) mod stored_state;
pub(crate) mod systemd;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use convoke::file_watch::FileWatch;
use convoke::{Bootstrap, Health, Node, View};
use convoke_core::NodeName;
use convoke_core::voting::NoQuorum;
use tokio::runtime::Handle;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::timeout;
use tracing::{error, info, warn};

use self::api::{Api, Parts, tcp};
use self::conditions::{NextStart, Setup, UnusedDirectories};
use self::credentials::Credentials;
use self::discovery::Discovery;
use self::epmd::Epmd;
use self::events::journal::Journal;
use self::events::leaders;
use self::holders::{Holders, Returning, Upkeep};
use self::reread::Reread;
use self::systemd::Notifier;
use crate::config::{self, Effective, OnDown, Parse as _, Settings, Sources};
use crate::exit::{Code, Exit};
use crate::host::environment::Environment;
use crate::host::logging::{self, LevelHandle};
use crate::host::paths::Places;
use crate::host::registry::{Entry, Registry};
use crate::host::signals::{SignalRequest, Signals};
use crate::model::Details;
use crate::model::health::Fault;
use crate::model::holds::show_tags;

type Tags = BTreeMap<String, String>;

/// How long open responses may take to finish after the node has ended.
const ANSWERS_WAIT: Duration = Duration::from_millis(500);
/// The longest that a graceful leave may take after the drain.
const LEAVE_WAIT: Duration = Duration::from_secs(15);
/// How long a reload waits for the files that it reads, and then for the engine.
const RELOAD_WAIT: Duration = Duration::from_secs(5);

/// Runs a node until it is told to stop. The node runs on `thread`; the API, discovery and handlers
/// run on the caller's runtime.
///
/// # Errors
/// If the node cannot start, is downed, or ends unexpectedly. A failure that only the operator can
/// fix has [`Code::Configuration`].
pub(crate) async fn run(
    sources: &Sources,
    effective: &Effective,
    thread: &Handle,
) -> anyhow::Result<()> {
    let settings = &effective.settings;
    let level = logging::start(&settings.log.level.0, settings.log.format)?;
    effective.log_warnings();
    // Installed before the node reports that it is up, so that a signal sent then is handled.
    let mut signals = Signals::listen().context("cannot install signal handlers")?;
    let mut agent = tokio::select! {
        agent = Agent::start(sources, effective, thread) => agent?,
        number = signals.end() => return Err(interrupted(number)),
    };
    banner::print(&agent, effective);
    tell_if_waiting_for_a_peer(&agent.node.view(), settings);
    expected_size::follow(sources, effective, agent.api.expected().clone());
    let systemd = Notifier::ready(&agent.node);
    let ended = agent.serve(effective, &level, &mut signals).await;
    systemd.stopping();
    let node = agent.node.clone();
    let result = match ended {
        Ended::OnRequest => {
            agent.end(true).await;
            Ok(())
        }
        Ended::Downed => {
            let message = downed(&agent.node);
            tokio::select! {
                () = agent.end(false) => Err(Exit::error(Code::Downed, message)),
                number = signals.end() => at_once(number),
            }
        }
        Ended::ByItself => Err(anyhow::anyhow!(
            "the node stopped unexpectedly: see its log"
        )),
    };
    anyhow::ensure!(
        !matches!(node.health(), Health::Panicked),
        Fault::panicked()
    );
    result
}

/// Nothing in the configuration of such a node says that it waits for another.
fn tell_if_waiting_for_a_peer(view: &View, settings: &Settings) {
    let is_waiting = matches!(
        view.quorum_status().awaited(),
        Some(NoQuorum::Bootstrap { .. })
    );
    let is_implied =
        settings.cluster.expect.is_none() && settings.bootstrap() == Bootstrap::Expect(2);
    if is_waiting && is_implied {
        info!(
            "waiting for discovery to find another node. If this one is meant to be alone, set cluster.expect = 1"
        );
    }
}

/// Why the agent stops.
enum Ended {
    /// By a signal or `convoke stop`.
    OnRequest,
    ByItself,
    /// By `cluster.split_brain`.
    Downed,
}

/// A running node with its discovery, listeners and handlers.
struct Agent {
    node: Node,
    discovery: Arc<Discovery>,
    epmd: Option<Arc<Epmd>>,
    credentials: Credentials,
    api: Api,
    _dns: Option<dns::Server>,
    journal: JoinHandle<()>,
    handlers: handlers::configured::Handlers,
    checks: checks::Configured,
    upkeep: Upkeep,
    reread: Reread,
    next_start: NextStart,
    drain_timeout: Duration,
}

impl Agent {
    async fn start(
        sources: &Sources,
        effective: &Effective,
        thread: &Handle,
    ) -> anyhow::Result<Self> {
        let settings = &effective.settings;
        api::make_room_for_streams();
        FileWatch::prepare();
        let places = Places::of_process();
        let data_dir = settings.node.data_dir.clone();
        let data_dir = data_dir.unwrap_or_else(|| places.data_dir(&settings.node.name));
        refuse_duplicate_name(&places, &settings.node.name, &data_dir).await?;
        preflight::unnamed::refuse_remote_seeds(effective, &data_dir)?;
        let unused = UnusedDirectories::follow(&settings.node.name, &data_dir);
        preflight::second_secret::refuse_second_secret(&places, effective, &data_dir)?;
        let credentials = Credentials::prepare(settings, true)?;
        let dns = match settings.dns.address(&settings.node.name) {
            Some(address) => Some(borrowed_port::retry(|| dns::Sockets::bind(address)).await?),
            None => None,
        };
        tcp::await_port(&settings.http, &settings.node.name).await?;
        let epmd = Epmd::of(settings, &Environment::of_process())?;
        let mut options = settings.options(
            credentials.security(settings),
            Some(data_dir.clone()),
            epmd.clone().map(|epmd| epmd as _),
        );
        let returning = Returning::read(&data_dir);
        options.restores_tags = returning.has_instances(&settings.checks.0);
        let starting = start::node(options, settings.node.address_timeout);
        let (configured, limits) = (settings.handlers.0.clone(), settings.handler_limits);
        let main = Handle::current();
        let subscribed = thread.spawn(async move {
            let (node, notices) = starting.await?;
            // This runs on the node's only thread, so the node cannot deliver an event before the
            // handlers have subscribed.
            let _main = main.enter();
            let (log, journal) = Journal::keep(notices);
            leaders::record(&node, &log);
            let handlers = handlers::configured::start(&node, &log, &configured, limits);
            anyhow::Ok((node, log, journal, handlers))
        });
        let (node, log, journal, handlers) = subscribed.await??;
        let discovery = Arc::new(Discovery::start(&node, settings));
        let details = Details {
            dns: dns.as_ref().map(|sockets| sockets.address),
            kv_total_bytes_max: Some(settings.services.kv_bytes_max),
            kv_value_bytes_max: Some(settings.services.value_bytes_max),
            ..details(&node, &data_dir, &discovery, epmd.as_deref())
        };
        let dns = dns.map(|sockets| dns::Server::start(sockets, &node, &settings.dns));
        let reread = Reread::new(sources, effective);
        let next_start = reread.next_start();
        next_start.set_name_template(effective.name_template.clone());
        let holders = Holders::new(&node);
        // Both come first, so that the API never reports readiness without them.
        holders.expect_clients(returning);
        let checks = checks::Configured::start(&node, &holders, &settings.checks.0);
        let parts = Parts {
            node: node.clone(),
            journal: log,
            discovery: discovery.clone(),
            epmd: epmd.clone(),
            dns: dns.as_ref().map(|server| server.metrics.clone()),
            holders: holders.clone(),
            details,
            setup: Setup::new(&node, settings, &data_dir, next_start.clone(), unused),
        };
        let api = match Api::start(parts, &settings.http, &places) {
            Ok(api) => api,
            Err(error) => {
                drop(checks);
                // Leave gracefully, because other members may already know this node.
                node.shutdown().await;
                return Err(error);
            }
        };
        Ok(Self {
            checks,
            upkeep: Upkeep::start(&holders, data_dir),
            reread,
            next_start,
            node,
            discovery,
            epmd,
            credentials,
            api,
            _dns: dns,
            journal,
            handlers,
            drain_timeout: settings.services.drain_timeout,
        })
    }

    /// Handles reloads until the agent has to stop.
    async fn serve(
        &mut self,
        running: &Effective,
        level: &LevelHandle,
        signals: &mut Signals,
    ) -> Ended {
        let downed = Self::downed(self.node.clone());
        tokio::pin!(downed);
        let exits = running.settings.cluster.on_down == OnDown::Exit;
        loop {
            tokio::select! {
                heard = signals.next() => match heard {
                    SignalRequest::Reload => {
                        self.reload(running, level).await;
                        self.next_start.test().await;
                    }
                    SignalRequest::Stop(number) => {
                        info!(signal = number, "leaving the cluster gracefully; send a second signal to exit \
                         immediately");
                        return Ended::OnRequest;
                    }
                },
                () = self.api.stop_requested() => {
                    info!("leaving the cluster gracefully, as requested through the API");
                    return Ended::OnRequest;
                }
                () = self.node.closed() => return Ended::ByItself,
                () = &mut downed, if exits => return Ended::Downed,
            }
        }
    }

    /// Completes when this node is downed. It does not complete for a node that was already down
    /// when this process started, because exiting would only cause another restart. Such a node
    /// waits for the partition to end.
    async fn downed(node: Node) {
        let goes_down = |view: &View| view.down().is_some_and(|down| !down.resumed);
        if node.wait_for(goes_down).await.is_none() {
            std::future::pending::<()>().await;
        }
    }

    /// Applies the reloadable keys: all of them, or none. `running` is the configuration that the
    /// agent started with.
    async fn reload(&mut self, running: &Effective, level: &LevelHandle) {
        self.api.reload_certificate();
        let reloaded = async {
            let reread = self.reread.clone();
            let loaded = timeout(RELOAD_WAIT, spawn_blocking(move || reread.load())).await;
            let late = "reading its files or resolving the node's name took too long: reload again";
            let next = loaded.context(late)??.map_err(anyhow::Error::msg)?;
            let applied = self.reconfigure(&running.settings, &next.settings, level);
            let outcome = timeout(RELOAD_WAIT, applied).await.ok().transpose()?;
            anyhow::Ok(outcome.map(|()| next))
        };
        match reloaded.await {
            Ok(Some(next)) => {
                next.log_warnings();
                (self.next_start).set_name_template(next.name_template.clone());
                let autoclean = next.settings.cluster.autoclean.print();
                self.tell_reloaded(&running.differing(&next), &autoclean);
                self.reread.set_applied(next);
            }
            Ok(None) => error!("reload incomplete: the membership engine did not respond"),
            Err(error) => error!("reload failed, keeping the current configuration: {error:#}"),
        }
    }

    async fn reconfigure(
        &mut self,
        running: &Settings,
        reloaded: &Settings,
        level: &LevelHandle,
    ) -> anyhow::Result<()> {
        let before = self.node.tags();
        let node = self.node.clone();
        let attempt = self.reload_tags_and_security(reloaded, &before);
        let have_checks_changed = node.batch_tag_changes(attempt).await?;
        level.set(&reloaded.log.level.0)?;
        if have_checks_changed {
            info!("applied the changed node.checks");
        }
        self.tell_tags(&before, &reloaded.tags());
        self.discovery.reload(reloaded);
        if (self.handlers).reload(&reloaded.handlers.0, reloaded.handler_limits) {
            info!("applied the changed handlers");
        }
        self.node.set_autoclean(reloaded.cluster.autoclean.0).await;
        // Without `cluster.expect`, the bootstrap mode depends on the discovery strategy. A new strategy
        // takes effect only at a restart, so until then it must not end the node's wait for its seeds.
        if reloaded.cluster.expect.is_some()
            || reloaded.cluster.discovery == running.cluster.discovery
        {
            self.node.set_bootstrap(reloaded.bootstrap()).await;
            let engine = reloaded.engine();
            self.node.set_has_founder(engine.has_founder).await;
            self.node.set_intended_voters(engine.intended_voters).await;
            self.api.expected().send_replace(reloaded.cluster.expect);
        }
        Ok(())
    }

    /// Applies the settings that the node may refuse, and restores the current ones if it does. Returns
    /// whether the checks have changed.
    async fn reload_tags_and_security(
        &mut self,
        reloaded: &Settings,
        before: &Tags,
    ) -> anyhow::Result<bool> {
        let current = &self.reread.applied().settings;
        anyhow::ensure!(
            checks::tags_fit(current, reloaded, before),
            "cannot apply node.checks: their tags do not fit beside those that were set at run time. \
             Shorten them, or delete some with `convoke tags delete`"
        );
        let outcome = match self.set_tags_and_checks(reloaded, before).await {
            // Tags that have not fitted since the start are no reason to refuse other changes.
            Err(error) if reloaded.tags() != current.tags() => Err(error),
            _ => (self
                .node
                .set_security(self.credentials.security(reloaded))
                .await)
                .context("cannot apply the security settings"),
        };
        if outcome.is_err() {
            // This fails only for such tags, which then stay as they are.
            let _ = self.set_tags_and_checks(current, before).await;
        }
        outcome.map(|()| reloaded.checks.0 != current.checks.0)
    }

    /// A reload may move a tag from `node.tags` to a check, or the other way. So `node.tags` is
    /// applied before the checks and, if that fails, again afterwards.
    async fn set_tags_and_checks(
        &mut self,
        settings: &Settings,
        before: &Tags,
    ) -> anyhow::Result<()> {
        let applied = self.node.set_configured_tags(settings.tags()).await;
        self.checks.reload(&settings.checks.0, before);
        if applied.is_err() {
            let applied = self.node.set_configured_tags(settings.tags()).await;
            applied.context("cannot apply node.tags")?;
        }
        Ok(())
    }

    fn tell_tags(&self, before: &Tags, configured: &Tags) {
        let tags = self.node.tags();
        if tags != *before {
            info!("the node's tags are now [{}]", show_tags(&tags));
        }
        for (key, value) in configured.iter().filter(|it| tags.get(it.0) != Some(it.1)) {
            warn!(
                "node.tags has {key}={value}, but `convoke tags` has overridden that key: to undo this, set it to that value"
            );
        }
    }

    /// Logs what was applied, and which changes wait for a restart. `autoclean` is the value in
    /// effect, which is logged because a flag may override the file.
    fn tell_reloaded(&self, changed: &[&'static str], autoclean: &str) {
        let uses_seeds = self.discovery.is_static();
        let taken = match uses_seeds {
            true => "log level, autoclean and seeds",
            false => "log level and autoclean",
        };
        let applied =
            |key: &str| config::is_reloadable(key) && (uses_seeds || key != "cluster.static.seeds");
        info!("configuration reloaded: applied {taken}; autoclean is {autoclean}");
        if changed.contains(&"cluster.expect") {
            info!("applied cluster.expect");
        }
        if changed.contains(&"cluster.founder") {
            info!("applied cluster.founder; it does not affect quorum once the cluster has formed");
        }
        // A new profile changes many detector keys, so only the profile is reported.
        let profile = changed.contains(&"detector.profile");
        let implied =
            |key: &str| profile && key.starts_with("detector.") && key != "detector.profile";
        let mut pending = changed.to_vec();
        pending.retain(|key| !applied(key) && !implied(key));
        for key in &pending {
            warn!("{key} changed: takes effect at the next start");
        }
        self.next_start.set_pending_keys(pending);
    }

    /// Drains the node, leaves the cluster and closes everything. A downed node (`is_graceful` is
    /// false) lets its handlers finish, but neither drains nor leaves: a leave would shrink the
    /// cluster size that the rest of its side counts.
    async fn end(self, is_graceful: bool) {
        let deadline = tokio::time::Instant::now() + self.drain_timeout;
        drop(self.checks);
        let drained = async {
            if is_graceful {
                self.api.report_drain(self.node.drain().await.has_only_copy);
            }
        };
        tokio::join!(drained, self.upkeep.finish());
        let _ = tokio::time::timeout_at(deadline, self.handlers.idle()).await;
        let runs = self.handlers.abandon();
        if runs > 0 {
            let limit = self.drain_timeout;
            warn!("abandoned {runs} handler runs after node.drain_timeout ({limit:?})");
        }
        let node = async {
            match is_graceful {
                true => self.node.shutdown().await,
                false => self.node.halt().await,
            }
        };
        let ended = async { tokio::join!(node, self.discovery.end()) };
        if timeout(LEAVE_WAIT, ended).await.is_err() {
            warn!("graceful leave timed out: other members may declare this node failed");
        }
        if let Some(epmd) = &self.epmd {
            epmd.end();
        }
        // Event streams end with the journal. Any response that is still open after that is cut
        // off.
        let _ = timeout(ANSWERS_WAIT, self.journal).await;
        tokio::task::yield_now().await;
        self.api.close().await;
    }
}

/// The final error message of a downed node.
fn downed(node: &Node) -> String {
    let view = node.view();
    let (present, all) = view.down().map_or((0, 0), |down| (down.present, down.all));
    format!(
        "downed by cluster.split_brain: {present} of {all} members were on this side of a \
         partition, and cluster.on_down is \"exit\". After a restart, the node rejoins \
         automatically once its cluster is reachable"
    )
}

pub(crate) fn details(
    node: &Node,
    data_dir: &Path,
    discovery: &Discovery,
    epmd: Option<&Epmd>,
) -> Details {
    Details {
        name: node.name().clone(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        pid: std::process::id(),
        data_dir: data_dir.to_path_buf(),
        gossip: node.gossip_address(),
        rpc: node.rpc_address(),
        http: None,
        https: false,
        http_token_file: None,
        dns: None,
        discovery: discovery.state(),
        epmd: epmd.and_then(Epmd::state),
        warnings: Vec::new(),
        kv_total_bytes_max: None,
        kv_value_bytes_max: None,
    }
}

/// Refuses a name that already runs on this host, because commands find a node by name. If the data
/// directory is also the same, the start fails on that directory's lock instead.
async fn refuse_duplicate_name(
    places: &Places,
    name: &NodeName,
    data_dir: &Path,
) -> anyhow::Result<()> {
    let data_dir = std::path::absolute(data_dir)?;
    let running = Registry::new(places.run_dir()).running().await;
    let same_name = running.into_iter().find(|entry| entry.name == *name);
    match same_name.filter(|entry| entry.data_dir != data_dir) {
        None => Ok(()),
        Some(Entry { pid, data_dir, .. }) => {
            let data_dir = data_dir.display();
            let message = format!(
                "{name} is already running on this host (pid {pid}, data directory \
                 {data_dir}): stop it, or choose another name with --node-name"
            );
            Err(Exit::error(Code::Configuration, message))
        }
    }
}

/// Exits with the code that a shell reports for a process killed by this signal.
fn at_once(number: i32) -> ! {
    std::process::exit(128 + number)
}

fn interrupted(number: i32) -> anyhow::Error {
    anyhow::anyhow!("interrupted by signal {number} during startup")
}

#[cfg(test)]
mod tests;
