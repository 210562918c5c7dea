//! The shipped unit outlasts a limit on tasks and a full disk.

use super::site::{Program, Site};

const START: &str = "echo 'cluster.expect = 1' >/etc/convoke/convoke.toml
chmod 644 /etc/convoke/convoke.toml
mount -t tmpfs -o size=1m,mode=700 none /var/lib/convoke
systemctl start convoke
convoke health --wait 1m
convoke kv put before 1";

/// `TasksMax` has no effect where cgroup v2 lacks the pids controller. `RLIMIT_NPROC` gives the same error.
const LIMIT_TASKS: &str = r#"pid=$(systemctl show --value -p MainPID convoke)
limit() {
    systemctl set-property --runtime convoke TasksMax=$1
    setpriv $(stat -c '--reuid=%u --regid=%g' /proc/$pid) --clear-groups prlimit --pid $pid --nproc=$1:
}
sleep 18
limit 1
convoke kv put during 2
convoke lead during --wait 1m -- true
sleep 5
limit 1000
convoke lead after --wait 1m -- true
convoke health
test $pid = $(systemctl show --value -p MainPID convoke)"#;

/// At the end, systemd cannot create the unit's private `/var/tmp` either.
const FILL_DISK: &str = "cat /dev/zero >/var/lib/convoke/filler || true
if systemctl restart convoke; then exit 1; fi
sleep 60
cat /var/lib/convoke.failures
mount -t tmpfs -o nr_inodes=1 none /var/tmp
sleep 5
umount --lazy /var/tmp
rm /var/lib/convoke/filler
convoke health --wait 1m >&2";

#[test]
#[ignore = "long: the disk is full for a minute"]
fn the_service_outlasts_a_limit_on_tasks_and_a_full_disk() {
    let mut site = Site::of(Program::Linked, &[]);
    site.install(1);
    let host = site.host(1);
    host.expect(START);
    host.expect(LIMIT_TASKS);
    let codes = host.expect(FILL_DISK);
    assert!(
        codes.lines().count() > 10 && codes.lines().all(|code| code == "75"),
        "{codes}"
    );
    assert_eq!(
        host.expect("convoke kv get before; convoke kv get during"),
        "12"
    );
}
