//! Whether the data directory accepts writes.
//!
//! A write to a hung disk never returns, so the writer cannot report the problem. Each writer therefore
//! records when its write began, and readers compare that with the clock. Nothing runs between writes.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use strum::VariantArray;
use tokio::time::{Instant, sleep};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::error::{StoreError, WriteFault, describe_failure};
use crate::host::runtime::tasks::Tasks;
use crate::setting_names::Setting;

/// How long a write may take before the disk counts as hung. Callers give up after the same time.
const OVERDUE_AFTER: Duration = Duration::from_secs(5);

/// The files that a running node writes. Each has at most one write in progress.
#[derive(Clone, Copy, Debug, VariantArray)]
pub(crate) enum DataFile {
    State,
    Keys,
    Tags,
    Absent,
}

/// The state of the writes to each [`DataFile`]. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct DiskHealth(Arc<[FileHealth; 4]>);

#[derive(Debug, Default)]
struct FileHealth {
    /// The driver takes this lock at each sweep, so nothing may wait or log under it.
    writes: Mutex<Writes>,
    /// Whether a problem has been logged and the recovery has not been logged yet. The lock keeps those
    /// two lines in order. Only a write and its timer take it.
    is_logged: Mutex<bool>,
}

#[derive(Debug, Default)]
struct Writes {
    /// When the write in progress began.
    began: Option<Instant>,
    /// Why the last write failed.
    failure: Option<String>,
    /// The cause of that failure if it is not the disk, and the failure without its remedy.
    fault: Option<(WriteFault, String)>,
}

/// A write in progress.
pub(crate) struct Write {
    guard: PanicGuard,
    _timer: DropGuard,
}

/// Fails the write to a file if its holder panics. That write would otherwise look like a hung disk.
struct PanicGuard {
    health: DiskHealth,
    file: DataFile,
}

impl DataFile {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::State => "state.json",
            Self::Keys => "kv.log",
            Self::Tags => "tags.json",
            Self::Absent => "absent.json",
        }
    }
}

impl DiskHealth {
    /// Records the start of a write. The writer must retry after a failure, because the failure is
    /// reported as a problem until a write to the same file succeeds.
    pub(crate) fn begin(&self, tasks: &Tasks, file: DataFile) -> Write {
        self.writes(file).began = Some(Instant::now());
        let (health, ended) = (self.clone(), CancellationToken::new());
        let timer = ended.clone().drop_guard();
        tasks.spawn(async move {
            tokio::select! {
                () = ended.cancelled() => {}
                () = sleep(OVERDUE_AFTER) => health.log_change(file),
            }
        });
        Write {
            guard: PanicGuard {
                health: self.clone(),
                file,
            },
            _timer: timer,
        }
    }

    /// The cause of a problem that is not the disk's.
    pub(crate) fn fault(&self) -> Option<WriteFault> {
        DataFile::VARIANTS
            .iter()
            .find_map(|&file| Some(self.writes(file).fault.as_ref()?.0))
    }

    /// What is wrong with the first file that has a problem, and the fix. Other such files are named.
    pub(crate) fn problem(&self) -> Option<String> {
        self.describe(Writes::problem)
    }

    /// As [`Self::problem`], but without the remedy of a [fault](Self::fault).
    pub(crate) fn observation(&self) -> Option<String> {
        self.describe(Writes::observation)
    }

    fn describe(&self, text: fn(&Writes, DataFile) -> Option<String>) -> Option<String> {
        let problem = |file: DataFile| Some((file.name(), text(&self.writes(file), file)?));
        let mut problems = DataFile::VARIANTS.iter().copied().filter_map(problem);
        let (_, first) = problems.next()?;
        let others = Vec::from_iter(problems.map(|(name, _)| name));
        Some(match others.is_empty() {
            true => first,
            false => format!("{first}. Also not written: {}", others.join(", ")),
        })
    }

    pub(crate) fn problem_of(&self, file: DataFile) -> Option<String> {
        self.writes(file).problem(file)
    }

    fn log_change(&self, file: DataFile) {
        let is_logged = &self.0[file as usize].is_logged;
        let mut is_logged = is_logged.lock().unwrap_or_else(PoisonError::into_inner);
        let problem = self.problem_of(file);
        match (&problem, *is_logged) {
            (Some(problem), false) => {
                tracing::error!("{problem}. The node keeps running and trying to write");
            }
            (None, true) => tracing::info!("{} is writable again", file.name()),
            _ => {}
        }
        *is_logged = problem.is_some();
    }

    fn writes(&self, file: DataFile) -> MutexGuard<'_, Writes> {
        let writes = &self.0[file as usize].writes;
        writes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Writes {
    fn ended(error: Option<&StoreError>) -> Self {
        let fault = match error {
            Some(StoreError::Io {
                action,
                path,
                cause,
            }) => WriteFault::of(cause).map(|fault| (fault, describe_failure(action, path, cause))),
            _ => None,
        };
        Self {
            began: None,
            failure: error.map(ToString::to_string),
            fault,
        }
    }

    fn problem(&self, file: DataFile) -> Option<String> {
        self.overdue(file).or_else(|| self.failure.clone())
    }

    fn observation(&self, file: DataFile) -> Option<String> {
        let of_fault = self.fault.as_ref().map(|(_, failure)| failure);
        self.overdue(file)
            .or_else(|| of_fault.or(self.failure.as_ref()).cloned())
    }

    fn overdue(&self, file: DataFile) -> Option<String> {
        let waited = self.began?.elapsed();
        (waited >= OVERDUE_AFTER).then(|| {
            format!(
                "a write to {} has not finished after {} s: check the disk that holds {}",
                file.name(),
                waited.as_secs(),
                Setting("node.data_dir")
            )
        })
    }
}

impl Write {
    pub(crate) fn end(self, result: &Result<(), StoreError>) {
        let PanicGuard { health, file } = &self.guard;
        *health.writes(*file) = Writes::ended(result.as_ref().err());
        health.log_change(*file);
    }
}

impl Drop for PanicGuard {
    /// Logs nothing: the subscriber may be what panicked, and a second panic would abort the process.
    fn drop(&mut self) {
        if std::thread::panicking() {
            let error = WriteFault::Panicked.at(self.file.name().as_ref());
            *self.health.writes(self.file) = Writes::ended(Some(&error));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use tokio::time::advance;

    use super::*;
    use crate::error::failed;

    #[tokio::test(start_paused = true)]
    async fn a_write_is_a_problem_from_its_deadline_until_it_ends() {
        let (health, tasks) = (DiskHealth::default(), Tasks::new(true));
        for &file in DataFile::VARIANTS {
            let write = health.begin(&tasks, file);
            advance(OVERDUE_AFTER / 2).await;
            assert_eq!(health.problem(), None);
            advance(OVERDUE_AFTER / 2).await;
            assert!(health.problem().unwrap().contains(file.name()));
            write.end(&Ok(()));
            assert_eq!(health.problem(), None);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_log_subscriber_runs_under_no_lock_that_the_driver_takes() {
        let health = DiskHealth::default();
        let files = health.0.clone();
        let (report, were_free) = std::sync::mpsc::channel();
        let subscriber = tracing_subscriber::fmt().with_writer(move || {
            let are_free = files.iter().all(|file| file.writes.try_lock().is_ok());
            report.send(are_free).unwrap();
            std::io::sink()
        });
        // With a single subscriber, `tracing` lets the thread of another test disable a log line for all.
        let _second = tracing::Dispatch::new(tracing::subscriber::NoSubscriber::new());
        let _default = tracing::subscriber::set_default(subscriber.finish());

        let write = health.begin(&Tasks::new(true), DataFile::State);
        sleep(OVERDUE_AFTER * 2).await;
        write.end(&Ok(()));
        assert_eq!(were_free.try_iter().collect::<Vec<_>>(), [true, true]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_writer_that_panics_is_not_blamed_on_the_disk() {
        let health = DiskHealth::default();
        let write = health.begin(&Tasks::new(true), DataFile::State);
        let writer = tokio::spawn(async move {
            let _write = write;
            tokio::task::yield_now().await;
            panic!("in a writer");
        });
        assert!(writer.await.is_err());
        advance(OVERDUE_AFTER).await;
        let problem = health.problem().unwrap();
        assert!(
            problem.contains("restart") && !problem.contains("disk"),
            "{problem}"
        );
        assert_matches!(health.fault(), Some(WriteFault::Panicked));
        let observation = health.observation().unwrap();
        assert_eq!(observation, "cannot write state.json (its writer panicked)");
    }

    #[tokio::test]
    async fn a_failure_lasts_until_the_same_file_is_written() {
        let (health, tasks) = (DiskHealth::default(), Tasks::new(true));
        let full = failed("write", "kv.log".as_ref())(std::io::ErrorKind::StorageFull.into());
        health.begin(&tasks, DataFile::Keys).end(&Err(full));
        health.begin(&tasks, DataFile::State).end(&Ok(()));
        let retry = health.begin(&tasks, DataFile::Keys);
        assert!(health.problem().unwrap().contains("kv.log"));
        retry.end(&Ok(()));
        assert_eq!(health.problem(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn every_file_with_a_problem_is_named() {
        let (health, tasks) = (DiskHealth::default(), Tasks::new(true));
        let begin = |&file| health.begin(&tasks, file);
        let _writes: Vec<_> = DataFile::VARIANTS.iter().map(begin).collect();
        advance(OVERDUE_AFTER).await;
        let problem = health.problem().unwrap();
        for &file in DataFile::VARIANTS {
            assert_eq!(problem.matches(file.name()).count(), 1, "{problem}");
        }
    }
}
