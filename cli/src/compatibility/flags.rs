//! Every released command, flag and enumerated value.

use clap::Parser;
use clap::error::ErrorKind;

use crate::args::Cli;

const START_FLAGS: &str = "--node-name a@192.0.2.1 --discovery static --seed b@192.0.2.2 \
    --seed 192.0.2.3:4370 --config a.toml --data-dir data --listen 192.0.2.1:1 \
    --rpc-listen 192.0.2.1:2 --advertise 192.0.2.1:3 --cluster-name prod --secret-file secret \
    --log-level debug --log-format json --tag a=1 --tag b=2 --set cluster.autoclean=10m \
    --set cluster.autoheal=false --interface eth0 --http-listen off --handler user=a \
    --handler query:load=b";

/// The flags that `run` and `lead` share.
const CHECK_FLAGS: &str = "--check-http https://192.0.2.1/health --check-tcp 192.0.2.1:80 \
    --check-command true --check-interval 50ms --check-timeout 1h --check-passes 1 \
    --check-failures 100 --check-name web --check-ca-file ca.pem";
/// Those that shape the request of an HTTP check.
const REQUEST_FLAGS: &str = "--check-http https://192.0.2.1/health \
    --check-server-name shop.example.org --check-header Accept:text/plain --check-header X-Key:1";
const STOP_SIGNALS: &str = "TERM QUIT INT HUP USR1 USR2 WINCH KILL SIGQUIT quit 3";

/// The last word of each command lists alternatives, separated by `|`.
const COMMANDS: &[&str] = &[
    "start|members|monitor|demo|man",
    "cluster join b@192.0.2.2|b@node.example.org|192.0.2.2:4370",
    "cluster leave|status",
    "cluster force-leave b@192.0.2.2",
    "cluster status --json --wait-size 3 --wait-converged --timeout 500ms|30s|2m",
    "cluster discovery enable|disable|run",
    "members --json --tag a=1 --tag b=2 --state alive|suspect|failed|left",
    "members --forgotten --json",
    "monitor --json",
    "why b@192.0.2.2",
    "why b@192.0.2.2 --json",
    "diagnose b@192.0.2.2|192.0.2.2:4370",
    "diagnose b@192.0.2.2 --config a.toml --json",
    "secret generate|fingerprint",
    "secret generate --out secret",
    "secret fingerprint secret",
    "config check|show|default",
    "config check a.toml",
    "demo --nodes 4|128",
    "simulate --nodes 2 leave|join-storm|crash|mass-crash|anomalies|loss",
    "simulate --nodes 100000 partition|asymmetric|churn|steady|flapping|restart-all",
    "simulate loss --nodes 8 --seeds 2 --first-seed 3 --json --force --loss 0.05|5%",
    "simulate loss --nodes 8 --set cpu=off --set duration=5m --plot a.svg --net lan|wan|tail",
    "simulate loss --nodes 8 --protocol convoke|lifeguard|swim",
    "completions bash|elvish|fish|powershell|zsh",
    "man cluster join",
    "man --out-dir pages",
    "stop|health|top|credentials",
    "stop --timeout 5s",
    "health --wait 5s --ready|--live",
    "members --url http://192.0.2.1:18083 --token-file token --name web* --name db?",
    "cluster join b@192.0.2.2 c@192.0.2.3,d@192.0.2.4",
    "monitor --json --filter *|membership|member_failed,quorum_lost|user,query|user:a*,query:b?",
    "monitor --exec handle.sh --timeout 5s --concurrency 1|256",
    "tags set a=1 b=2",
    "tags delete a b",
    "tags list --json",
    "kv put --owned key value|-|-1",
    "kv get key --json --owner b@192.0.2.2",
    "kv list|watch|conflicts",
    "kv list prefix --json --owner b@192.0.2.2",
    "kv delete key --owned",
    "kv watch prefix --json",
    "kv conflicts --json",
    "kv import backup.json",
    "kv import keys.json --namespace shop --format convoke|consul",
    "event deploy",
    "query load",
    "event deploy payload|-|-1",
    "query load --tag a=1 --tag b=2 --timeout 5s --json payload|-|-1",
    "call b@192.0.2.2 upper",
    "call b@192.0.2.2 upper --timeout 5s payload|-|-1",
    "owner key --count 2 --tag a=1 --tag b=2 --json",
    "owner key -n 2",
    "diagnose --all --json",
    "secret rotate --force --json",
    "credentials --json",
    "ca init --dir ca --valid-for 3650d",
    "ca issue b@192.0.2.2 c@192.0.2.3 --dir ca --out certs --valid-for 30d --force",
    "ca --dir ca revoke b@192.0.2.2",
    "ca revoke --cert b.pem",
    "config import emqx.conf",
    "demo --serve --http-listen 127.0.0.1:18083",
    "simulate --nodes 8 cpu-starvation|bandwidth-starvation",
    "health --wait 5s --safe-to-stop",
    "kv get key --stale",
    "kv list --stale",
    "kv watch --stale",
    "leader --json --watch",
    "leader job --json --watch",
    "monitor --filter leader_elected,leader_ended",
    "config import serf.json",
    "measure",
    "measure --json --plot a.svg --timeout 5s --sample 2048 --markers 1|100",
    "leader --stale --json --watch",
    "leader job --stale|--step-down",
    "leader --json --raise-floor 0|8000000000000000",
    "owner key --prefer-local-zone --stale",
    "secret generate --token --out read.token",
    "maintenance enable|disable",
    "maintenance enable --reason disk --config a.toml --data-dir data",
    "maintenance disable --config a.toml --data-dir data",
    "health --serving",
    "health --serving --wait 5s --tag a=1 --tag b=2",
    "cluster force-leave b@192.0.2.2 c@192.0.2.3 d",
    "simulate --nodes 8 rolling-restart|scale-in",
    "simulate crash --nodes 8,16 --protocol convoke,lifeguard --json --plot growth.svg",
    "members --voters --json",
    "simulate pause-tolerance --nodes 8 --set tolerate_pause=2s,5s --set model.suspicion_mult=2,4",
    "simulate crash --nodes 8 --loss 0%,5% --set model.probe_interval=400ms",
    "dashboard|services",
    "services http --tag a=1 --tag b=2 --stale --json",
    "members --stale --state alive,suspect",
    "cluster leave --force",
    "cluster force-leave b@192.0.2.2 --without-quorum",
    "kv put key value --without-quorum",
    "kv delete key --without-quorum",
    "kv import backup.json --without-quorum",
    "event deploy payload --without-quorum",
    "services --all",
    "services http --all --json",
    "owner key --service http",
];

fn error(line: &str) -> Option<ErrorKind> {
    let words = ["convoke"].into_iter().chain(line.split_whitespace());
    Cli::try_parse_from(words).err().map(|error| error.kind())
}

#[test]
fn released_command_lines_parse() {
    let mut lines = vec![
        format!("start {START_FLAGS}"),
        format!("config show {START_FLAGS}"),
    ];
    for command in COMMANDS {
        let (head, last) = command.rsplit_once(' ').unwrap_or(("", command));
        lines.extend(last.split('|').map(|word| format!("{head} {word}")));
    }
    let node = "--node a@192.0.2.1";
    for line in lines {
        for line in [format!("{node} {line}"), format!("{line} {node}"), line] {
            assert_eq!(error(&line), None, "convoke {line}");
        }
    }
}

#[test]
fn the_released_forms_of_lead_run_and_watch_parse() {
    for line in [
        "lead job -- true",
        "lead job --lease 5s -- sleep --help",
        "lead job --wait 0 --wait-exit-code 0 -- true",
        &format!("lead job --wait 5s {CHECK_FLAGS} -- true"),
        "lead job --wait 5s --min-term 1m -- true",
        "watch service http --tag a=1 -- true",
        "watch kv prefix -- true",
        "watch service http --timeout 5s -- true",
        "watch kv prefix --timeout 5s -- true",
        "run --tag a=1 -- sleep --help",
        "run --tag a=1 --tag b=2 --stop-delay 0s --ttl 1s -- true",
        &format!("run --tag a=1 --ttl 1h {CHECK_FLAGS} -- true"),
        "run --tag a=1 --start-without-agent -- true",
    ] {
        assert_eq!(error(line), None, "convoke {line}");
    }
    for command in ["lead job", "run --tag a=1"] {
        for signal in STOP_SIGNALS.split(' ') {
            let line = format!("{command} --stop-signal {signal} {REQUEST_FLAGS} -- true");
            assert_eq!(error(&line), None, "convoke {line}");
        }
        for mode in ["group", "mixed"] {
            let line = format!("{command} --kill-mode {mode} --stop-signal QUIT -- true");
            assert_eq!(error(&line), None, "convoke {line}");
        }
    }
}

#[test]
fn help_and_version_keep_their_spellings() {
    for line in ["-h", "--help", "help", "help start", "cluster join -h"] {
        assert_eq!(error(line), Some(ErrorKind::DisplayHelp), "{line}");
    }
    for line in ["-V", "--version", "start --version"] {
        assert_eq!(error(line), Some(ErrorKind::DisplayVersion), "{line}");
    }
}
