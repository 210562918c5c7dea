//! Threads for blocking work.
//!
//! Tokio's own pool ends its idle threads, and panics if it then cannot start one. Here work that finds no
//! idle thread gets a new one, so work that hangs delays nothing else. Only if the system refuses that
//! thread does the work wait for a busy one.
//!
//! If there is none, [`Pool::try_run`] fails, and [`Pool::run`] works on the runtime's thread. So a pool
//! that runs work which can hang [reserves](Pool::reserve) a thread.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, mpsc};
use std::time::{Duration, Instant};
use std::{fmt, io, thread};

use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::timeout;

/// How long blocking work can delay the end of a node or its runtime.
pub const BLOCKING_TIMEOUT: Duration = Duration::from_secs(2);
/// Time between two attempts to start a thread for work that waits.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// Runs work in the order of its arrival. Dropping the pool [closes](Pool::close) it.
pub struct Pool(Arc<Queue>);

/// The threads that a pool may start.
#[derive(Clone, Copy, Debug)]
pub struct Threads {
    /// Their name in the list of processes.
    pub name: &'static str,
    /// Further work waits for one of these threads.
    pub count_max: usize,
    /// A thread of this age ends as soon as it is idle, unless it is the one to keep.
    pub spare_lifetime: Duration,
}

struct Queue {
    threads: Threads,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    /// One for each waiting call. Abandoned jobs are dropped when the next one arrives.
    jobs: VecDeque<Job>,
    threads: usize,
    /// The threads without a job, including those that are still starting.
    idle: usize,
    keeps_thread: bool,
    is_closed: bool,
}

struct Job {
    work: Box<dyn FnOnce() + Send>,
    /// Closed once the caller has stopped waiting. Without it, the job runs in any case.
    caller: Option<oneshot::Sender<()>>,
}

impl Pool {
    /// A pool that has no thread yet.
    pub fn new(threads: Threads) -> Self {
        Self(Arc::new(Queue {
            threads,
            state: Mutex::default(),
            changed: Condvar::new(),
        }))
    }

    /// Starts a thread ahead of the first work, and keeps one from now on.
    ///
    /// # Errors
    /// If the system refuses the thread.
    pub fn reserve(&self) -> io::Result<()> {
        let mut state = self.0.lock();
        state.keeps_thread = true;
        self.start_thread(&mut state)
    }

    /// Runs `work` in the context of the current runtime, and passes on its panic.
    ///
    /// Dropping the future blocks until the work is done or overdue, so give it a task of its own.
    pub async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        let (running, ended) = mpsc::channel();
        let (work, mut outcome) = with_reply(work);
        let work = Box::new(move || {
            let _running = running;
            work();
        });
        let mut in_progress = InProgress(Some((ended, Instant::now() + BLOCKING_TIMEOUT)));
        self.submit(Job { work, caller: None });
        let outcome = loop {
            if self.staff().is_ok() {
                break outcome.await;
            }
            while let Some(job) = self.take_stranded() {
                job.run();
            }
            if let Ok(outcome) = timeout(RETRY_INTERVAL, &mut outcome).await {
                break outcome;
            }
        };
        in_progress.0 = None;
        match outcome {
            Ok(outcome) => outcome.unwrap_or_else(|panic| resume_unwind(panic)),
            // Tokio has discarded the job because its runtime is ending, which also ends this task.
            Err(_) => std::future::pending().await,
        }
    }

    /// Runs `work` on another thread, in the context of the current runtime. Dropping the future abandons
    /// the work, unless it has begun.
    ///
    /// # Errors
    /// If the pool has no thread and gets none, or the work panics.
    pub(super) async fn try_run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<T> {
        let (caller, _waiting) = oneshot::channel();
        let (work, outcome) = with_reply(work);
        self.submit(Job {
            work: Box::new(work),
            caller: Some(caller),
        });
        if let Err(error) = self.staff()
            && self.0.lock().has_stranded()
        {
            let message = format!("cannot start a thread: {error}");
            return Err(io::Error::new(error.kind(), message));
        }
        let result = outcome.await.ok().and_then(Result::ok);
        result.ok_or_else(|| io::Error::other("its thread panicked"))
    }

    /// Lets every thread end once no work is left. Later work still runs.
    pub fn close(&self) {
        self.0.lock().is_closed = true;
        self.0.changed.notify_all();
    }

    fn submit(&self, job: Job) {
        if is_clock_paused() {
            tokio::task::spawn_blocking(job.work);
            return;
        }
        let mut state = self.0.lock();
        let (abandoned, awaited): (VecDeque<_>, VecDeque<_>) =
            state.jobs.drain(..).partition(Job::is_abandoned);
        state.jobs = awaited;
        state.jobs.push_back(job);
        // What a job has captured may submit another when it is dropped.
        drop(state);
        drop(abandoned);
        self.0.changed.notify_one();
    }

    /// Starts a thread for each waiting job that has none.
    fn staff(&self) -> io::Result<()> {
        let mut state = self.0.lock();
        while state.jobs.len() > state.idle && state.threads < self.0.threads.count_max {
            self.start_thread(&mut state)?;
        }
        Ok(())
    }

    fn take_stranded(&self) -> Option<Job> {
        let mut state = self.0.lock();
        state.has_stranded().then(|| state.jobs.pop_front())?
    }

    fn start_thread(&self, state: &mut State) -> io::Result<()> {
        let queue = self.0.clone();
        let builder = thread::Builder::new().name(queue.threads.name.into());
        builder.spawn(move || queue.serve())?;
        state.threads += 1;
        state.idle += 1;
        Ok(())
    }
}

impl State {
    /// Whether there is a job that no thread will ever take.
    fn has_stranded(&self) -> bool {
        self.threads == 0 && !self.jobs.is_empty()
    }
}

impl Job {
    fn is_abandoned(&self) -> bool {
        self.caller.as_ref().is_some_and(oneshot::Sender::is_closed)
    }

    fn run(self) {
        if !self.is_abandoned() {
            (self.work)();
        }
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        self.close();
    }
}

impl fmt::Debug for Pool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Pool")
    }
}

impl Queue {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The loop of one thread.
    fn serve(&self) {
        let started = Instant::now();
        let mut state = self.lock();
        loop {
            if let Some(job) = state.jobs.pop_front() {
                state.idle -= 1;
                drop(state);
                job.run();
                state = self.lock();
                state.idle += 1;
                continue;
            }
            let is_spare = state.idle > usize::from(state.keeps_thread);
            let remaining = self
                .threads
                .spare_lifetime
                .saturating_sub(started.elapsed());
            if state.is_closed || (is_spare && remaining.is_zero()) {
                break;
            }
            state = if is_spare {
                let woken = self.changed.wait_timeout(state, remaining);
                woken.unwrap_or_else(PoisonError::into_inner).0
            } else {
                let woken = self.changed.wait(state);
                woken.unwrap_or_else(PoisonError::into_inner)
            };
        }
        state.threads -= 1;
        state.idle -= 1;
    }
}

/// Makes a runtime that is dropped wait for a job, until a deadline. The job may hold the lock of the
/// data directory, which the program's next step may need.
struct InProgress(Option<(mpsc::Receiver<()>, Instant)>);

impl Drop for InProgress {
    fn drop(&mut self) {
        if let Some((ended, deadline)) = &self.0 {
            let _ = ended.recv_timeout(deadline.saturating_duration_since(Instant::now()));
        }
    }
}

/// Makes `work` run in the context of the current runtime, and send its result or its panic.
fn with_reply<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> (impl FnOnce() + Send, oneshot::Receiver<thread::Result<T>>) {
    let (reply, outcome) = oneshot::channel();
    let runtime = Handle::current();
    let replying = move || {
        let _context = runtime.enter();
        let _ = reply.send(catch_unwind(AssertUnwindSafe(work)));
    };
    (replying, outcome)
}

/// Whether a test has paused the current runtime's clock. Blocking work must then use Tokio's own pool:
/// the clock waits for that, but would skip to the next timeout while any other thread works.
fn is_clock_paused() -> bool {
    let before = tokio::time::Instant::now();
    let system = Instant::now();
    // A coarse clock can also give the same reading twice, but then the system's reading equals it.
    tokio::time::Instant::now() == before && before.into_std() != system
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    const PATIENCE: Duration = Duration::from_secs(180);

    fn with_threads(count_max: usize) -> Pool {
        Pool::new(Threads {
            name: "test",
            count_max,
            spare_lifetime: Duration::from_millis(100),
        })
    }

    #[tokio::test]
    async fn a_clock_counts_as_paused_only_while_it_is() {
        assert!((0..10_000).all(|_| !is_clock_paused()));
        tokio::time::pause();
        tokio::time::advance(Duration::from_secs(3600)).await;
        assert!(is_clock_paused());
    }

    #[tokio::test]
    async fn work_that_is_abandoned_while_it_waits_never_runs() {
        let pool = with_threads(1);
        let (release, released) = mpsc::channel();
        let (report, reports) = mpsc::channel();
        let hanging = pool.try_run(move || released.recv_timeout(PATIENCE));
        let abandon = async {
            let waiting = pool.try_run(move || report.send("ran"));
            assert!(timeout(Duration::ZERO, waiting).await.is_err());
            release.send(()).unwrap();
        };
        let (hung, ()) = tokio::join!(biased; hanging, abandon);
        assert_eq!(hung.unwrap(), Ok(()));
        let ended = reports.recv_timeout(PATIENCE);
        assert_eq!(ended, Err(mpsc::RecvTimeoutError::Disconnected));
    }

    #[tokio::test]
    async fn work_that_hangs_delays_no_other_and_the_threads_end_with_the_pool() {
        let pool = with_threads(2);
        pool.reserve().unwrap();
        let (release, released) = mpsc::channel();
        let hanging = pool.run(move || released.recv_timeout(PATIENCE));
        let other = pool.run(move || release.send(7));
        assert_eq!(tokio::join!(hanging, other), (Ok(7), Ok(())));

        let queue = pool.0.clone();
        drop(pool);
        let ended = async {
            while queue.lock().threads > 0 {
                sleep(Duration::from_millis(1)).await;
            }
        };
        timeout(PATIENCE, ended).await.unwrap();
    }

    #[tokio::test]
    async fn only_a_reserved_thread_outlasts_its_work() {
        let [reserved, other] = [with_threads(2), with_threads(2)];
        reserved.reserve().unwrap();
        reserved.run(|| ()).await;
        other.run(|| ()).await;
        let ended = async {
            while other.0.lock().threads > 0 || reserved.0.lock().threads > 1 {
                sleep(Duration::from_millis(100)).await;
            }
        };
        timeout(PATIENCE, ended).await.unwrap();
        assert_eq!(reserved.0.lock().threads, 1);
    }

    #[tokio::test(start_paused = true)]
    async fn a_paused_clock_waits_for_the_work() {
        let pool = with_threads(2);
        let began = tokio::time::Instant::now();
        let slow = pool.run(|| thread::sleep(Duration::from_millis(50)));
        timeout(Duration::from_millis(1), slow).await.unwrap();
        assert_eq!(began.elapsed(), Duration::ZERO);
    }

    #[test]
    fn a_runtime_that_is_dropped_waits_for_the_work() {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .build()
            .unwrap();
        let held = Arc::new(());
        let began = Instant::now();
        let (begin, begun) = oneshot::channel();
        let work = {
            let held = held.clone();
            move || {
                begin.send(()).unwrap();
                thread::sleep(Duration::from_millis(50));
                held
            }
        };
        runtime.spawn(async { with_threads(2).run(work).await });
        runtime.block_on(begun).unwrap();
        drop(runtime);
        assert!(Arc::strong_count(&held) == 1 || began.elapsed() >= BLOCKING_TIMEOUT);
    }
}
