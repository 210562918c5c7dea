//! Data directories on real FUSE volumes.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use convoke_tests::http::Request;
use convoke_tests::{Fleet, Launch, eventually, require, run, throughout};

use super::{Background, output, wait_for_answer};

const BINDFS: &str = "bindfs -f back share";
const RCLONE: &str = "rclone --config /dev/null mount --cache-dir cache --vfs-cache-mode writes --umask 077 back share";

/// The directory `back`, mounted at `share` by a server that runs in the foreground.
struct Volume {
    server: Child,
    path: PathBuf,
}

impl Volume {
    fn mount(fleet: &Fleet, command: &str) -> Self {
        let (program, arguments) = command.split_once(' ').expect("it has arguments");
        require(program);
        let [back, path] = ["back", "share"].map(|name| fleet.folder().join(name));
        for dir in [&back, &path] {
            fs::create_dir_all(dir).expect("the folder is writable");
        }
        let mut server = Command::new(program);
        server.args(arguments.split(' ')).stdin(Stdio::null());
        let server = server
            .current_dir(fleet.folder())
            .spawn()
            .expect("the server is installed");
        let volume = Self { server, path };
        eventually("the volume is mounted", || {
            let [inner, outer] =
                [&volume.path, &back].map(|dir| dir.metadata().expect("it exists").dev());
            (inner != outer).ok_or(command.to_owned())
        });
        volume
    }

    fn launch(&self, fleet: &Fleet) -> Launch {
        let dir = self.path.join("data");
        fleet
            .launch(1)
            .args(&["--data-dir", dir.to_str().expect("UTF-8")])
    }

    /// Leaves a mount that answers every request with an error.
    fn kill_server(&mut self) {
        let _ = self.server.kill().and_then(|()| self.server.wait());
    }
}

impl Drop for Volume {
    fn drop(&mut self) {
        self.kill_server();
        run(Command::new("umount").arg("--lazy").arg(&self.path));
    }
}

#[test]
#[ignore = "long: needs rclone"]
fn a_volume_that_changes_inode_numbers_stores_every_write() {
    let fleet = Fleet::new();
    let volume = Volume::mount(&fleet, RCLONE);
    let launch = volume.launch(&fleet);
    // The first write of each process renames the log. Its number changes when the kernel's cache expires.
    for _ in 0..3 {
        let agent = Background::agent(&fleet, &launch);
        throughout("writes succeed", Duration::from_secs(4), || {
            let put = fleet.convoke(&["kv", "put", "key", "value"]);
            (put.code == Some(0)).ok_or(put.stderr)
        });
        let log = fs::read_to_string(&agent.output).unwrap();
        assert!(!log.contains("ERROR"), "{log}");
    }
}

#[test]
#[ignore = "long: needs rclone"]
fn a_secret_is_generated_once_on_a_volume_without_hard_links() {
    let fleet = Fleet::new();
    let volume = Volume::mount(&fleet, RCLONE);
    let generate = || fleet.convoke(&["secret", "generate", "--out", "share/secret"]);
    let read = || fs::read_to_string(volume.path.join("secret")).unwrap();
    generate().expect_code(0);
    let first = read();
    assert_eq!(first.len(), 65);
    generate()
        .expect_code(1)
        .expect_complaint(&["already exists"]);
    assert_eq!(read(), first);
}

#[test]
#[ignore = "long: needs bindfs"]
fn commands_reach_a_node_whose_volume_was_mounted_again_at_once() {
    let fleet = Fleet::new();
    let volume = Volume::mount(&fleet, BINDFS);
    let node = volume.launch(&fleet).start();
    node.freeze();
    drop(volume);
    let _volume = Volume::mount(&fleet, BINDFS);
    node.thaw();
    wait_for_answer(&node);
}

#[test]
#[ignore = "long: needs bindfs"]
fn probes_and_reads_are_answered_while_the_volume_hangs() {
    let fleet = Fleet::new();
    let volume = Volume::mount(&fleet, BINDFS);
    let node = volume.launch(&fleet).start();
    output(&node, &["kv", "put", "key", "value"]);
    let address = node.http_address();
    let token = node.http_read_token();
    let server = volume.server.id().to_string();
    run(Command::new("kill").args(["-STOP", &server])).expect_code(0);
    // The node looks at its control socket every 5 s.
    throughout("the node answers", Duration::from_secs(12), || {
        ["/livez", "/v1/kv/key"].into_iter().try_for_each(|path| {
            let status = Request::get(path).token(&token).send(address).status;
            (status == 200).ok_or(format!("{path}: {status}"))
        })
    });
    run(Command::new("kill").args(["-CONT", &server])).expect_code(0);
    wait_for_answer(&node);
}

#[test]
#[ignore = "long: needs bindfs"]
fn a_start_beside_an_absent_volume_can_be_retried() {
    let fleet = Fleet::new();
    let mut volume = Volume::mount(&fleet, BINDFS);
    let launch = volume.launch(&fleet);
    let mut node = launch.clone().start();
    output(&node, &["kv", "put", "key", "value"]);
    node.terminate();
    volume.kill_server();
    launch.run_to_end().expect_code(75);

    drop(volume);
    let _volume = Volume::mount(&fleet, BINDFS);
    node.restart();
    assert_eq!(output(&node, &["kv", "get", "key"]), "value");
}
