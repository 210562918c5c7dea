//! Controls and inspects a node's process.

use std::fmt::Debug;
use std::fs::File;
use std::io::Write;
use std::ops::RangeBounds;
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{
    Pid, Resource, Rlimit, Signal, WaitId, WaitIdOptions, getrlimit, kill_process, prlimit, waitid,
};

use crate::fleet::Launch;
use crate::program::{Run, run};
use crate::status::{Event, Status};
use crate::wait::eventually;

/// A real `convoke start` process. Dropping it kills the process, and prints the end of its log if
/// the test has failed.
#[derive(Debug)]
pub struct Node {
    /// The node name.
    pub name: String,
    launch: Launch,
    child: Child,
    log: PathBuf,
}

impl Node {
    pub(crate) fn start(launch: Launch) -> Self {
        let mut node = Self::spawn(launch);
        node.wait_until_serving();
        node
    }

    /// Starts the nodes in parallel, and waits until all serve.
    pub fn start_all(launches: impl Iterator<Item = Launch>) -> Vec<Self> {
        let mut nodes: Vec<Self> = launches.map(Self::spawn).collect();
        for node in &mut nodes {
            node.wait_until_serving();
        }
        nodes
    }

    /// Starts a node whose stdout and stderr go to `output`, and waits until it serves.
    pub fn start_with_output(launch: Launch, output: OwnedFd) -> Self {
        let mut node = Self {
            name: launch.name().to_owned(),
            child: spawn_with_output(&launch, output),
            log: launch.log_file(),
            launch,
        };
        node.wait_until_serving();
        node
    }

    fn spawn(launch: Launch) -> Self {
        let log = launch.log_file();
        std::fs::create_dir_all(log.parent().expect("it has folders"))
            .expect("the folder is writable");
        let child = spawn(&launch, &log);
        Self {
            name: launch.name().to_owned(),
            launch,
            child,
            log,
        }
    }

    /// Restarts the node with the same options. Its process must have exited.
    pub fn restart(&mut self) {
        assert!(self.has_ended(), "{} still runs", self.name);
        self.child = spawn(&self.launch, &self.log);
        self.wait_until_serving();
    }

    /// Restarts the node with changed options.
    pub fn restart_as(&mut self, change: impl FnOnce(Launch) -> Launch) {
        self.launch = change(self.launch.clone());
        self.restart();
    }

    fn wait_until_serving(&mut self) {
        let what = format!("{} serves", self.name);
        eventually(&what, || {
            assert!(
                !self.has_ended(),
                "{} ended at its start:\n{}",
                self.name,
                self.log()
            );
            self.status().map(drop)
        });
    }

    /// Whether its process has ended.
    pub fn has_ended(&mut self) -> bool {
        self.child.try_wait().expect("the child is ours").is_some()
    }

    /// Its stdout and stderr so far.
    pub fn log(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(&self.log).unwrap_or_default()).into_owned()
    }

    /// Waits for a log line with all of these words, and returns the log. A separate thread writes
    /// the log, so a line can appear later than the state that it describes.
    #[track_caller]
    pub fn wait_for_log(&self, words: &[&str]) -> String {
        eventually(&format!("{} logs {words:?}", self.name), || {
            with_line(self.log(), words)
        })
    }

    /// Its resident memory, in bytes.
    pub fn resident(&self) -> u64 {
        self.memory("VmRSS:")
            .expect("a process that runs holds memory")
    }

    /// Its private resident memory, in bytes. A memory limit cannot reclaim this part.
    pub fn private_memory(&self) -> u64 {
        self.memory("RssAnon:")
            .expect("a process that runs holds memory")
    }

    /// The most memory that its process has held, in bytes. `None` once it has ended.
    pub fn resident_peak(&self) -> Option<u64> {
        self.memory("VmHWM:")
    }

    fn memory(&self, field: &str) -> Option<u64> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.child.id())).ok()?;
        let line = status.lines().find_map(|line| line.strip_prefix(field))?;
        Some(line.trim().strip_suffix(" kB")?.parse::<u64>().ok()? * 1024)
    }

    /// The name of each of its threads, and how often that thread has gone to sleep.
    pub fn wakeups(&self) -> Vec<(String, u64)> {
        let threads = std::fs::read_dir(format!("/proc/{}/task", self.child.id()));
        let threads = threads.expect("the child is ours and not waited for");
        let read = |thread: std::fs::DirEntry| {
            let status = std::fs::read_to_string(thread.path().join("status")).ok()?;
            let field = |name| status.lines().find_map(|line| line.strip_prefix(name));
            let count = field("voluntary_ctxt_switches:")?.trim().parse().ok()?;
            Some((field("Name:")?.trim().to_owned(), count))
        };
        threads.flatten().filter_map(read).collect()
    }

    /// The number of its open file descriptors.
    pub fn descriptors(&self) -> usize {
        let open = std::fs::read_dir(format!("/proc/{}/fd", self.child.id()));
        open.expect("the child is ours and not waited for").count()
    }

    /// Sets the soft limit on its open files.
    pub fn limit_descriptors(&self, limit: usize) {
        let limits = Rlimit {
            current: Some(limit as u64),
            ..getrlimit(Resource::Nofile)
        };
        let set = prlimit(Some(Pid::from_child(&self.child)), Resource::Nofile, limits);
        set.expect("the child is ours");
    }

    /// Its data directory.
    pub fn data_dir(&self) -> PathBuf {
        self.launch.data_dir()
    }

    /// The cluster status, from its control socket.
    pub fn status(&self) -> Result<Status, String> {
        let body = self.api().get("/v1/status")?;
        serde_json::from_str(&body).map_err(|error| format!("{error} in {body}"))
    }

    /// The result of its readiness check (`/readyz`). The error has the reason.
    pub fn ready(&self) -> Result<(), String> {
        self.api().get("/readyz").map(drop)
    }

    /// The value of a metric without labels.
    pub fn metric(&self, name: &str) -> Result<u64, String> {
        let body = self.api().get("/metrics")?;
        let value = |line: &str| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok();
        body.lines()
            .find_map(value)
            .ok_or_else(|| format!("no {name} in {body}"))
    }

    /// Waits until a metric is in this range. Some metrics are published only once a second, so they
    /// lag behind the log and the status.
    #[track_caller]
    pub fn wait_for_metric(&self, name: &str, range: impl RangeBounds<u64> + Debug) {
        eventually(&format!("{name} of {} is in {range:?}", self.name), || {
            let value = self.metric(name)?;
            range.contains(&value).ok_or(format!("it is {value}"))
        });
    }

    /// Waits until `convoke cluster status` prints a line with all of these words, and returns its
    /// output. A log line can appear earlier than the state that it describes.
    #[track_caller]
    pub fn wait_for_status_line(&self, words: &[&str]) -> String {
        eventually(&format!("{} shows {words:?}", self.name), || {
            let run = self.convoke(&["cluster", "status"]);
            with_line(run.expect_code(0).stdout.clone(), words)
        })
    }

    /// Like [`Node::status`], but panics if the node does not answer.
    #[track_caller]
    pub fn view(&self) -> Status {
        self.status()
            .unwrap_or_else(|error| panic!("{} does not answer: {error}", self.name))
    }

    /// All events since its process started.
    #[track_caller]
    pub fn events(&self) -> Vec<Event> {
        self.events_since(0)
    }

    /// The events after sequence number `seq`.
    #[track_caller]
    pub fn events_since(&self, seq: u64) -> Vec<Event> {
        let stream = self.api().backlog(seq);
        let stream = stream.unwrap_or_else(|error| panic!("{}: {error}", self.name));
        let lines = stream.lines().filter_map(|line| line.strip_prefix("data:"));
        let parse =
            |line| serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line}"));
        lines.map(parse).collect()
    }

    /// The events of one kind about one node.
    #[track_caller]
    pub fn events_of(&self, kind: &str, node: &str) -> Vec<Event> {
        let mut events = self.events();
        events.retain(|event| event.event == kind && event.node.as_deref() == Some(node));
        events
    }

    /// The command `convoke --node <this> <args>`.
    pub fn command(&self, args: &[&str]) -> Command {
        self.launch
            .command(&[&["--node", &self.name], args].concat())
    }

    /// Runs `convoke --node <this> <args>` until it exits.
    pub fn convoke(&self, args: &[&str]) -> Run {
        run(&mut self.command(args))
    }

    /// Starts `convoke --node <this> <args>` with its output piped, and does not wait for it.
    pub fn convoke_in_background(&self, args: &[&str]) -> Child {
        let mut command = self.launch.command(&["--node", &self.name]);
        command
            .args(args)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command.spawn().expect("the program starts")
    }

    /// Runs `convoke cluster join <target>`, which must succeed.
    #[track_caller]
    pub fn join(&self, target: &str) -> Run {
        let joined = self.convoke(&["cluster", "join", target]);
        joined.expect_code(0);
        joined
    }

    /// Kills the process with SIGKILL, so that it sends no leave message.
    pub fn kill(&mut self) {
        self.signal(Signal::KILL);
        self.child.wait().expect("the child is ours");
    }

    /// Kills the processes as one event. All are paused first: a kill is noticed within milliseconds, and a
    /// later victim could still vote an earlier one out.
    pub fn kill_together<'a>(nodes: impl IntoIterator<Item = &'a mut Self>) {
        let nodes: Vec<_> = nodes.into_iter().collect();
        nodes.iter().for_each(|node| node.freeze());
        for node in &nodes {
            // The other threads run until the one that received the signal is scheduled.
            let ended_or_paused = WaitIdOptions::EXITED | WaitIdOptions::STOPPED;
            let child = WaitId::Pid(Pid::from_child(&node.child));
            waitid(child, ended_or_paused | WaitIdOptions::NOWAIT).expect("the child is ours");
        }
        nodes.iter().for_each(|node| node.signal(Signal::KILL));
        for node in nodes {
            node.child.wait().expect("the child is ours");
        }
    }

    /// Pauses the process with SIGSTOP.
    pub fn freeze(&self) {
        self.signal(Signal::STOP);
    }

    /// Resumes the process with SIGCONT.
    pub fn thaw(&self) {
        self.signal(Signal::CONT);
    }

    /// Sends SIGTERM, and returns the exit code and the time until the exit.
    pub fn terminate(&mut self) -> (Option<i32>, Duration) {
        let began = Instant::now();
        self.signal(Signal::TERM);
        let what = format!("{} ends after SIGTERM", self.name);
        let status = eventually(&what, || {
            self.child
                .try_wait()
                .expect("the child is ours")
                .ok_or_else(|| self.log())
        });
        (status.code(), began.elapsed())
    }

    /// Sends SIGHUP, which reloads the configuration.
    pub fn reload(&self) {
        self.signal(Signal::HUP);
    }

    /// Waits until its process has ended, and returns its exit code.
    #[track_caller]
    pub fn wait_until_ended(&mut self) -> Option<i32> {
        let what = format!("{} ends by itself", self.name);
        let status = eventually(&what, || {
            let ended = self.child.try_wait().expect("the child is ours");
            ended.ok_or_else(|| self.log())
        });
        status.code()
    }

    /// Sends a signal to the process.
    pub fn signal(&self, signal: Signal) {
        let pid = Pid::from_child(&self.child);
        kill_process(pid, signal).expect("the child is ours and not waited for");
    }

    /// Waits until this node shows `target` in this state.
    #[track_caller]
    pub fn wait_for_state(&self, target: &str, state: &str) {
        eventually(&format!("{} shows {target} as {state}", self.name), || {
            let seen = self.status()?;
            if seen.state_of(target) == state {
                Ok(())
            } else {
                Err(format!("it shows {seen:#?}"))
            }
        });
    }

    /// Waits until one of `others` suspects this node. Only its observers are sure to learn of that soon.
    #[track_caller]
    pub fn wait_until_suspected(&self, others: &[Self]) {
        eventually(&format!("{} is suspected", self.name), || {
            let mut views = others.iter().filter_map(|other| other.status().ok());
            let found = views.any(|seen| seen.state_of(&self.name) == "suspect");
            found.ok_or_else(|| self.log())
        });
    }

    /// Waits until each of these nodes lists exactly all of them as alive in one cluster.
    #[track_caller]
    pub fn wait_until_one(nodes: &[&Self]) {
        eventually("the nodes are one cluster", || Self::check_one(nodes));
    }

    /// The views of these nodes, if each shows exactly all of them alive in the same cluster.
    pub fn check_one(nodes: &[&Self]) -> Result<Vec<Status>, String> {
        let mut names: Vec<&str> = nodes.iter().map(|node| node.name.as_str()).collect();
        names.sort_unstable();
        let seen = nodes.iter().map(|node| node.status());
        let seen = seen.collect::<Result<Vec<_>, _>>()?;
        let is_right = |status: &Status| {
            status.running_nodes == names
                && names.iter().all(|name| status.state_of(name) == "alive")
                && status.cluster.fingerprint == seen[0].cluster.fingerprint
                && status.cluster.id == seen[0].cluster.id
        };
        match seen.iter().all(is_right) {
            true => Ok(seen),
            false => Err(format!("expected {names:?}: {seen:#?}")),
        }
    }

    /// Joins all other nodes to the first, and waits until they are one cluster of voters.
    #[track_caller]
    pub fn form_cluster(nodes: &[Self]) {
        for node in &nodes[1..] {
            node.join(&nodes[0].name);
        }
        Self::wait_until_one(&Vec::from_iter(nodes));
        Self::wait_until_voters(nodes);
    }

    /// Waits until each of these nodes counts all of them as voters. The vote that adds a voter
    /// happens only after the join.
    pub fn wait_until_voters(nodes: &[Self]) {
        for node in nodes {
            eventually("all nodes are voters", || {
                let voting = node.status()?.cluster.voting;
                (voting.voters == nodes.len()).ok_or_else(|| format!("{voting:?}"))
            });
        }
    }

    /// Asserts that it is alone in a cluster.
    #[track_caller]
    pub fn expect_alone(&self) {
        let seen = self.view();
        assert_eq!(
            seen.running_nodes,
            [self.name.as_str()],
            "{} is not alone: {seen:#?}",
            self.name
        );
        assert_eq!(
            seen.stopped_nodes, [""; 0],
            "{} is not alone: {seen:#?}",
            self.name
        );
    }
}

/// `text`, as an error unless one of its lines has all of these words.
fn with_line(text: String, words: &[&str]) -> Result<String, String> {
    let has_words = |line: &str| words.iter().all(|word| line.contains(word));
    match text.lines().any(has_words) {
        true => Ok(text),
        false => Err(text),
    }
}

fn spawn(launch: &Launch, log: &std::path::Path) -> Child {
    let log = File::options()
        .create(true)
        .append(true)
        .open(log)
        .expect("the folder is writable");
    spawn_with_output(launch, log.into())
}

fn spawn_with_output(launch: &Launch, log: OwnedFd) -> Child {
    let mut command = launch.start_command();
    command.stdin(Stdio::null());
    command
        .stdout(log.try_clone().expect("a file can be shared"))
        .stderr(log);
    command
        .spawn()
        .unwrap_or_else(|error| panic!("{command:?} does not start: {error}"))
}

impl Drop for Node {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            let log = self.log();
            let lines: Vec<&str> = log.lines().collect();
            let tail = lines[lines.len().saturating_sub(60)..].join("\n");
            // Write directly, because the print macros' output may be captured.
            let _ = writeln!(std::io::stderr(), "---- {} ----\n{tail}\n", self.name);
        }
    }
}
