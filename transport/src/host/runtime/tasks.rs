//! Tracks a node's tasks so that they can be aborted together.
//!
//! An aborted node must look like a killed process and send nothing more. Quinn's tasks do all the
//! sending, so they are aborted first. The sockets close when the last task has ended.

use std::fmt;
use std::future::Future;
use std::io;
use std::net::UdpSocket;
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use convoke_discovery::blocking::{BLOCKING_TIMEOUT, Pool, Threads};
use dashmap::DashMap;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quinn::{AsyncTimer, AsyncUdpSocket, Runtime, TokioRuntime};
use tokio::runtime::Handle;
use tokio::task::{AbortHandle, Id, JoinHandle};
use tokio_util::task::TaskTracker;

use crate::host::runtime::timer::Timer;
use crate::host::runtime::virtual_host::{VirtualHost, run_on};

/// The threads for a node's files, large maps and address checks. Only a node with files has work that can
/// hang, and that node [reserves](Tasks::reserve_thread) a thread.
const WORKERS: Threads = Threads {
    name: "convoke-worker",
    count_max: 64,
    spare_lifetime: Duration::from_secs(10),
};

/// A node's running tasks. The tables change only when a task starts or ends.
#[derive(Clone, Debug)]
pub(crate) struct Tasks(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    /// The runtime that started the node. All tasks run there, because a caller's own runtime may
    /// end before they do.
    home: Handle,
    /// Absent if blocking work must not run on other threads.
    pool: Option<Pool>,
    virtual_host: Option<Arc<dyn VirtualHost>>,
    tracker: TaskTracker,
    quic: DashMap<Id, AbortHandle>,
    own: DashMap<Id, AbortHandle>,
    ended: AtomicBool,
    failure: OnceLock<Failure>,
}

/// The end of a task that its node cannot work without.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Failure {
    /// The task's name in the log.
    pub(crate) task: &'static str,
    pub(crate) has_panicked: bool,
}

#[derive(Clone, Copy)]
enum Kind {
    Quic,
    Own,
}

impl Tasks {
    /// An empty set, whose tasks will run on the current runtime. Without `uses_threads`, blocking
    /// work runs in ordinary tasks, in an order that a test can replay.
    pub(crate) fn on(virtual_host: Option<Arc<dyn VirtualHost>>, uses_threads: bool) -> Self {
        Self(Arc::new(Inner {
            home: Handle::current(),
            pool: uses_threads.then(|| Pool::new(WORKERS)),
            virtual_host,
            tracker: TaskTracker::new(),
            quic: DashMap::new(),
            own: DashMap::new(),
            ended: AtomicBool::new(false),
            failure: OnceLock::new(),
        }))
    }

    #[cfg(test)]
    pub(crate) fn new(uses_threads: bool) -> Self {
        Self::on(None, uses_threads)
    }

    pub(crate) fn uses_threads(&self) -> bool {
        self.0.pool.is_some()
    }

    /// Starts the thread with which blocking work continues while the system refuses new ones.
    pub(crate) fn reserve_thread(&self) -> io::Result<()> {
        self.0.pool.as_ref().map_or(Ok(()), Pool::reserve)
    }

    /// Spawns a task that [`Tasks::abort`] ends.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.spawn_as(Kind::Own, task);
    }

    /// Spawns a task that must run for as long as the node does. If it returns or panics, the set [fails](Tasks::fail).
    pub(crate) fn spawn_lasting(
        &self,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        let tasks = self.clone();
        // After a panic, every task that shares state with this one is aborted.
        let caught = AssertUnwindSafe(task).catch_unwind();
        self.spawn(caught.map(move |outcome| {
            tasks.fail(Failure {
                task: name,
                has_panicked: outcome.is_err(),
            });
        }));
    }

    /// Aborts all tasks, and records why. Does nothing if they have already been aborted.
    pub(crate) fn fail(&self, failure: Failure) {
        if !self.0.ended.load(Ordering::SeqCst) {
            let _ = self.0.failure.set(failure);
            self.abort();
        }
    }

    pub(crate) fn failure(&self) -> Option<Failure> {
        self.0.failure.get().copied()
    }

    /// Runs blocking work. It cannot be aborted, so [`Tasks::ended`] waits a limited time for it to
    /// release what it holds.
    pub(crate) fn spawn_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> JoinHandle<T> {
        let (running, ended) = tokio::sync::oneshot::channel::<()>();
        self.0
            .tracker
            .spawn_on(tokio::time::timeout(BLOCKING_TIMEOUT, ended), &self.0.home);
        let inner = self.0.clone();
        self.0.home.spawn(async move {
            let _running = running;
            match &inner.pool {
                Some(pool) => pool.run(work).await,
                None => work(),
            }
        })
    }

    /// Like [`Tasks::spawn_blocking`], for a write to the data directory. If its argument is an error, the
    /// disk has refused the write, and `write` must fail with that error.
    pub(crate) fn spawn_write<T: Send + 'static>(
        &self,
        write: impl FnOnce(io::Result<()>) -> T + Send + 'static,
    ) -> JoinHandle<T> {
        let host = self.0.virtual_host.as_ref();
        let Some(admission) = host.and_then(|host| host.admit_write()) else {
            return self.spawn_blocking(|| write(Ok(())));
        };
        let (admit, admitted) = tokio::sync::oneshot::channel();
        self.spawn(admission.map(|result| drop(admit.send(result))));
        // A write that still waits when the node is aborted is lost, as in a power failure.
        let lost = |_| Err(io::ErrorKind::Interrupted.into());
        let written = admitted.map(move |result| write(result.unwrap_or_else(lost)));
        self.0.tracker.spawn_on(written, &self.0.home)
    }

    /// A runtime for Quinn that spawns its tasks into this set.
    pub(crate) fn runtime(&self) -> Arc<dyn Runtime> {
        Arc::new(TrackedRuntime {
            tasks: self.clone(),
        })
    }

    /// Aborts all tasks at their next await point, and any that are spawned later.
    pub(crate) fn abort(&self) {
        self.0.ended.store(true, Ordering::SeqCst);
        for table in [&self.0.quic, &self.0.own] {
            table.iter().for_each(|task| task.abort());
        }
        if let Some(pool) = &self.0.pool {
            pool.close();
        }
        self.0.tracker.close();
    }

    /// What [`Tasks::ended`] waits on. Unlike a clone of the set, it does not keep the runtime's handle.
    pub(crate) fn tracker(&self) -> TaskTracker {
        self.0.tracker.clone()
    }

    /// Waits until all tasks have ended. Cancel safe.
    pub(crate) async fn ended(&self) {
        self.0.tracker.wait().await;
    }

    fn spawn_as(&self, kind: Kind, task: impl Future<Output = ()> + Send + 'static) {
        let ended = Arc::new(AtomicBool::new(false));
        let tracked = Tracked {
            tasks: self.clone(),
            kind,
            ended: ended.clone(),
        };
        // Uses `map`, because an `async` block would store the task's future twice.
        let task = task.map(move |()| drop(tracked));
        let handle = match &self.0.virtual_host {
            Some(host) => self.0.spawn_on_virtual(host, Box::pin(task)),
            None => self.0.tracker.spawn_on(task, &self.0.home),
        };
        let table = self.0.table(kind);
        table.insert(handle.id(), handle.abort_handle());
        // The task may have ended before it was inserted.
        if ended.load(Ordering::SeqCst) {
            table.remove(&handle.id());
        }
        if self.0.ended.load(Ordering::SeqCst) {
            handle.abort();
        }
    }
}

impl Inner {
    /// Takes a box, so that its code is not repeated for each type of task.
    fn spawn_on_virtual(
        &self,
        host: &Arc<dyn VirtualHost>,
        task: BoxFuture<'static, ()>,
    ) -> JoinHandle<()> {
        let task = run_on(host.clone(), task);
        self.tracker.spawn_on(task, &self.home)
    }

    fn table(&self, kind: Kind) -> &DashMap<Id, AbortHandle> {
        match kind {
            Kind::Quic => &self.quic,
            Kind::Own => &self.own,
        }
    }
}

/// Removes its task from the table when the task ends.
struct Tracked {
    tasks: Tasks,
    kind: Kind,
    ended: Arc<AtomicBool>,
}

impl Drop for Tracked {
    fn drop(&mut self) {
        self.ended.store(true, Ordering::SeqCst);
        if let Some(id) = tokio::task::try_id() {
            self.tasks.0.table(self.kind).remove(&id);
        }
    }
}

/// Tokio's runtime, with every task tracked in [`Tasks`].
struct TrackedRuntime {
    tasks: Tasks,
}

impl Runtime for TrackedRuntime {
    fn new_timer(&self, at: Instant) -> Pin<Box<dyn AsyncTimer>> {
        Box::pin(Timer::new(at.into()))
    }

    fn spawn(&self, future: Pin<Box<dyn Future<Output = ()> + Send>>) {
        self.tasks.spawn_as(Kind::Quic, future);
    }

    fn wrap_udp_socket(&self, socket: UdpSocket) -> io::Result<Arc<dyn AsyncUdpSocket>> {
        TokioRuntime.wrap_udp_socket(socket)
    }

    fn now(&self) -> Instant {
        TokioRuntime.now()
    }
}

impl fmt::Debug for TrackedRuntime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TrackedRuntime")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn no_short_task_stays_on_the_list() {
        let tasks = Tasks::new(true);
        for _ in 0..20_000 {
            tasks.spawn(async {});
        }
        tasks.0.tracker.close();
        tasks.ended().await;
        assert!(tasks.0.own.is_empty(), "{}", tasks.0.own.len());
    }

    #[tokio::test]
    async fn the_end_of_a_lasting_task_aborts_the_others() {
        for has_panicked in [false, true] {
            let tasks = Tasks::new(true);
            tasks.spawn_lasting("other", std::future::pending());
            tasks.spawn_lasting("brief", async move { assert!(!has_panicked) });
            tasks.ended().await;
            let task = "brief";
            assert_eq!(tasks.failure(), Some(Failure { task, has_panicked }));
        }
    }

    #[tokio::test]
    async fn a_task_outlives_its_callers_runtime() {
        let tasks = Tasks::new(true);
        let (go, gone) = tokio::sync::oneshot::channel();
        let (tell, told) = tokio::sync::oneshot::channel();
        let asking = tokio::task::spawn_blocking(move || {
            let short = tokio::runtime::Builder::new_current_thread().build();
            short.unwrap().block_on(async {
                tasks.spawn(async move { tell.send(gone.await).unwrap() });
            });
        });
        asking.await.unwrap();
        go.send(7).unwrap();
        assert_eq!(told.await, Ok(Ok(7)));
    }

    #[tokio::test]
    async fn finished_tasks_are_removed_and_running_ones_are_aborted() {
        let tasks = Tasks::new(true);
        let (ended, end) = tokio::sync::oneshot::channel::<()>();
        tasks.spawn(async {});
        tasks.spawn(async move {
            let _held = ended;
            std::future::pending::<()>().await;
        });
        tasks.runtime().spawn(Box::pin(std::future::pending()));
        while tasks.0.own.len() > 1 {
            tokio::task::yield_now().await;
        }
        tasks.abort();
        tasks.ended().await;
        assert!(end.await.is_err(), "what the task held is dropped");
        assert!(tasks.0.own.is_empty() && tasks.0.quic.is_empty());
        tasks.spawn(std::future::pending());
        tasks.ended().await;
    }
}
