//! The threads for a node's blocking work: its files, large maps and address checks.
//!
//! Tokio's own pool ends its idle threads, and panics if it then cannot start one. Here work that finds no
//! idle thread gets a new one, so a write that hangs delays nothing else. Only if the system refuses that
//! thread does the work wait for a busy one.
//!
//! A node with files [reserves](Pool::reserve) a thread, and its pool then keeps one until the node ends. The
//! work of any other node cannot hang, so it runs on the runtime if the pool has no thread and gets none.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, mpsc};
use std::time::{Duration, Instant};
use std::{fmt, io, thread};

use convoke_discovery::blocking::is_clock_paused;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::timeout;

/// How long blocking work can delay the end of a node or its runtime.
pub(super) const BLOCKING_TIMEOUT: Duration = Duration::from_secs(2);
/// A thread of this age ends as soon as it is idle, unless it is the one to keep.
const SPARE_LIFETIME: Duration = Duration::from_secs(10);
/// Time between two attempts to start a thread for work that waits.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// Further work waits for one of these threads.
const THREADS_MAX: usize = 64;

type Job = Box<dyn FnOnce() + Send>;

/// Dropping the pool [closes](Pool::close) it.
#[derive(Default)]
pub(super) struct Pool(Arc<Queue>);

#[derive(Default)]
struct Queue {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    /// One for each waiting call of [`Pool::run`].
    jobs: VecDeque<Job>,
    threads: usize,
    /// The threads without a job, including those that are still starting.
    idle: usize,
    keeps_thread: bool,
    is_closed: bool,
}

impl Pool {
    /// Starts a thread ahead of the first work, and keeps one from now on.
    pub(super) fn reserve(&self) -> io::Result<()> {
        let mut state = self.0.lock();
        state.keeps_thread = true;
        self.start_thread(&mut state)
    }

    /// Runs `work` in the context of the current runtime, and passes on its panic.
    ///
    /// Dropping the future blocks until the work is done or overdue, so give it a task of its own.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        let (reply, mut outcome) = oneshot::channel();
        let (running, ended) = mpsc::channel();
        let runtime = Handle::current();
        let job = move || {
            let _running = running;
            let _context = runtime.enter();
            let _ = reply.send(catch_unwind(AssertUnwindSafe(work)));
        };
        let mut in_progress = InProgress(Some((ended, Instant::now() + BLOCKING_TIMEOUT)));
        if is_clock_paused() {
            tokio::task::spawn_blocking(job);
        } else {
            self.0.lock().jobs.push_back(Box::new(job));
            self.0.changed.notify_one();
        }
        let outcome = loop {
            if self.staff() {
                break outcome.await;
            }
            while let Some(job) = self.take_stranded() {
                job();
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

    /// Lets every thread end once no work is left. Later work still runs.
    pub(super) fn close(&self) {
        self.0.lock().is_closed = true;
        self.0.changed.notify_all();
    }

    /// Starts a thread for each waiting job that has none. Returns `false` if the system refuses one.
    fn staff(&self) -> bool {
        let mut state = self.0.lock();
        while state.jobs.len() > state.idle && state.threads < THREADS_MAX {
            if self.start_thread(&mut state).is_err() {
                return false;
            }
        }
        true
    }

    /// A job that no thread will ever take.
    fn take_stranded(&self) -> Option<Job> {
        let mut state = self.0.lock();
        (state.threads == 0).then(|| state.jobs.pop_front())?
    }

    fn start_thread(&self, state: &mut State) -> io::Result<()> {
        let queue = self.0.clone();
        let builder = thread::Builder::new().name("convoke-worker".into());
        builder.spawn(move || queue.serve())?;
        state.threads += 1;
        state.idle += 1;
        Ok(())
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
                job();
                state = self.lock();
                state.idle += 1;
                continue;
            }
            let is_spare = state.idle > usize::from(state.keeps_thread);
            let remaining = SPARE_LIFETIME.saturating_sub(started.elapsed());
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

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    const PATIENCE: Duration = Duration::from_secs(180);

    #[tokio::test]
    async fn work_that_hangs_delays_no_other_and_the_threads_end_with_the_pool() {
        let pool = Pool::default();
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
        let [reserved, other] = [Pool::default(), Pool::default()];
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
        let (pool, began) = (Pool::default(), tokio::time::Instant::now());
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
        let (held, began) = (Arc::new(()), Instant::now());
        let (begin, begun) = oneshot::channel();
        let work = {
            let held = held.clone();
            move || {
                begin.send(()).unwrap();
                thread::sleep(Duration::from_millis(50));
                held
            }
        };
        runtime.spawn(async { Pool::default().run(work).await });
        runtime.block_on(begun).unwrap();
        drop(runtime);
        assert!(Arc::strong_count(&held) == 1 || began.elapsed() >= BLOCKING_TIMEOUT);
    }
}
