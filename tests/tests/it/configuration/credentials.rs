//! A credential in a setting never reaches an error, the log, the status, `why` or `config show`, whether
//! the setting is accepted or refused.

use convoke_tests::{Fleet, Launch, Node};
use toml::Value;

use super::write;

const SECRET: &str = "hunter2hunter2";
/// Fewer than the errors that one start reports.
const KEYS_PER_RUN: usize = 19;
/// The keys that accept any text.
const FREE_TEXT: [&str; 3] = [
    "cluster.etcd.password",
    "cluster.exec.command",
    "handlers.run",
];

/// Keys with values in TOML, in which `SECRET` stands for the credential.
type Settings<'a> = [(&'a str, &'a str)];

const REFUSED: &Settings<'_> = &[
    ("cluster.etcd.password", r#""SECRET\nSECRET\n""#),
    ("cluster.etcd.server", "'https://u:SECRET@127.0.0.1'"),
    ("cluster.etcd.server", "['http://127.0.0.1/?token=SECRET']"),
    ("cluster.etcd.server", "'u:SECRET,x@127.0.0.1'"),
    ("cluster.k8s.apiserver", "'https://127.0.0.1/?token=SECRET'"),
    ("cluster.exec.command", r#""seeds --token 'SECRET""#),
    ("cluster.exec.command", r#""'seeds --token SECRET'""#),
    ("cluster.exec.command", "'TOKEN=SECRET seeds'"),
    ("handlers.run", "['usr=notify --token SECRET']"),
    ("handlers.run", "'usr=notify --token SECRET'"),
    ("handlers.run", "['serf:notify SECRET --to=ops']"),
    ("node.checks", "{a.http = 'http://u:SECRET@127.0.0.1'}"),
    ("node.checks", "{a.tcp = 'u:SECRET@127.0.0.1:1'}"),
    ("node.checks", "{a.headers = ['Authorization SECRET']}"),
    ("node.checks", "{a.headers = ['X-Key: SECRET']}"),
    ("node.checks", r#"{a.command = "login 'SECRET"}"#),
    ("node.checks", "'a.command = login SECRET'"),
    ("security.secret_file", "'SECRETSECRETSECRETa='"),
];

/// Every program fails. `ls` repeats the option that it does not know.
const ACCEPTED: &Settings<'_> = &[
    ("log.level", "'trace'"),
    ("cluster.etcd.server", "'http://127.0.0.1:1'"),
    ("cluster.etcd.username", "'u'"),
    ("cluster.etcd.password", "'SECRET'"),
    ("cluster.exec.command", "'ls --token=SECRET'"),
    (
        "handlers.run",
        "['user=ls --token=SECRET | x', 'serf:user=KEY=SECRET false SECRET']",
    ),
    (
        "node.checks",
        "{a = {http = 'http://127.0.0.1:1/?key=SECRET', headers = ['X-Key: SECRET'], failures = 1}, \
          b = {command = 'ls --token=SECRET', failures = 1}, \
          c = {command = \"sh -c 'ls http://u:SECRET@h/?key=SECRET || exit 1'\", failures = 1}}",
    ),
];

fn file(settings: &Settings<'_>) -> String {
    let line = |(key, value): &(&str, &str)| format!("{key} = {value}\n");
    let text: String = settings.iter().map(line).collect();
    text.replace("SECRET", SECRET)
}

/// Nodes with these settings in a file, in variables and in flags.
fn launches(fleet: &Fleet, settings: &Settings<'_>) -> [Launch; 3] {
    write(fleet, "c.toml", file(settings));
    let (mut variables, mut flags) = (fleet.launch(2), fleet.launch(3));
    for (key, value) in settings {
        let value: Value = value.replace("SECRET", SECRET).parse().expect(value);
        let word = value.as_str().map_or(value.to_string(), Into::into);
        let variable = format!("CONVOKE_{}", key.replace('.', "_").to_uppercase());
        variables = variables.env(&variable, &word);
        flags = flags.args(&["--set", &format!("{key}={word}")]);
    }
    let file = fleet.launch(1).args(&["--config", "c.toml"]);
    [file, variables, flags]
}

#[track_caller]
fn expect_hidden(text: &str) {
    let line = text.lines().find(|line| line.contains(SECRET));
    assert_eq!(line, None);
}

/// What `node` logs and reports, and what `asker` says about it.
fn expect_hidden_by(node: &Node, asker: &Node) {
    let status = node.convoke(&["cluster", "status", "--json"]);
    let why = asker.convoke(&["why", &node.name, "--json"]);
    for told in [&status.expect_code(0).stdout, &why.stdout] {
        assert!(told.contains(&node.name), "{why:?}");
        expect_hidden(told);
    }
    expect_hidden(&node.log());
}

#[test]
fn no_key_shows_a_credential_that_it_refuses() {
    let fleet = Fleet::new();
    let shown = fleet.convoke(&["config", "show"]).stdout;
    let keys = shown
        .lines()
        .filter_map(|line| line.trim_start_matches("# ").split(' ').next());
    let url = "'https://u:SECRET@127.0.0.1:1'";
    let urls: Vec<_> = (keys
        .filter(|key| !FREE_TEXT.contains(key))
        .map(|key| (key, url)))
    .collect();
    assert!(urls.len() > 100);

    write(&fleet, "reloaded.toml", "");
    let node = fleet.launch(4).args(&["--config", "reloaded.toml"]).start();
    let peer = fleet.start(5);
    peer.join(&node.name);
    for settings in urls.chunks(KEYS_PER_RUN).chain(REFUSED.chunks(1)) {
        let runs = launches(&fleet, settings).map(|launch| launch.run_to_end());
        for run in &runs {
            expect_hidden(&format!("{:?}", run.expect_code(78)));
        }
        for (key, _) in settings {
            runs[0].expect_complaint(&[key]);
            runs[2].expect_complaint(&[key]);
        }
        write(&fleet, "reloaded.toml", file(settings));
        node.reload();
        let error = runs[0]
            .stderr
            .lines()
            .find_map(|line| line.split_once("c.toml"));
        node.wait_for_status_line(&["reload_refused", error.expect("a position").1]);
        expect_hidden_by(&node, &peer);
    }
}

#[test]
fn no_key_shows_a_credential_that_it_accepts() {
    for strategy in ["'etcd'", "'exec'"] {
        let fleet = Fleet::new();
        let settings = [ACCEPTED, &[("cluster.discovery", strategy)]].concat();
        for node in Node::start_all(launches(&fleet, &settings).into_iter()) {
            node.convoke(&["event", "deploy", "--without-quorum"])
                .expect_code(0);
            node.wait_for_log(&["handler failed", "program=ls", "--token=(hidden)"]);
            node.wait_for_log(&["handler failed", "program=false"]);
            node.wait_for_log(&["discovery failed"]);
            node.wait_for_status_line(&["check_failing", "b is failing", "c is failing"]);
            expect_hidden_by(&node, &node);
        }
    }
}

#[test]
fn config_show_names_programs_and_hosts_without_their_credentials() {
    let fleet = Fleet::new();
    write(&fleet, "c.toml", file(ACCEPTED));
    let shown = fleet.convoke(&["config", "show", "--config=c.toml", "--discovery=exec"]);
    expect_hidden(&format!("{:?}", shown.expect_code(0)));
    for value in [
        r#"cluster.exec.command = "ls (hidden)""#,
        r#"["user:*=ls (hidden)", "serf:user=false (hidden)"]"#,
        r#"http = "http://127.0.0.1:1/?(hidden)""#,
        r#"b = {command = "ls (hidden)""#,
        r#"c = {command = "sh (hidden)""#,
    ] {
        assert!(shown.stdout.contains(value), "{value}: {}", shown.stdout);
    }
}

#[test]
fn a_usage_error_does_not_repeat_a_credential() {
    let fleet = Fleet::new();
    for (command, value) in [
        ("run --check-http", "http://u:SECRET@127.0.0.1"),
        ("run --check-header", "Authorization SECRET"),
        ("lead a --check-command", "login 'SECRET"),
        ("monitor --exec", "notify 'SECRET"),
        ("start --set", "cluster.etcd.password:SECRET"),
        ("start --set", "cluster.exec.command seeds SECRET --a=b"),
    ] {
        let value = value.replace("SECRET", SECRET);
        let words: Vec<_> = command.split(' ').chain([&*value]).collect();
        let refused = fleet.convoke(&words);
        expect_hidden(&refused.expect_complaint(&[words[words.len() - 2]]).stderr);
    }
    write(&fleet, "c.toml", "cluster.etcd.password = 73914682");
    write(&fleet, "base64", format!("{SECRET}=\n"));
    for (name, secret) in [("c.toml", "73914682"), ("base64", SECRET)] {
        let refused = fleet.convoke(&["start", "--config", name]);
        assert!(!refused.expect_code(78).stderr.contains(secret));
    }
}

#[test]
fn a_faulty_kubeconfig_does_not_show_its_credentials() {
    let plugin = format!(
        "current-context: a
contexts: [{{name: a, context: {{cluster: a, user: a}}}}]
clusters: [{{name: a, cluster: {{server: 'http://127.0.0.1:1'}}}}]
users: [{{name: a, user: {{exec: {{command: 'false', args: [{SECRET}]}}}}}}]"
    );
    let broken = format!("users:\n- user:\n    token: {SECRET}\n   name: [");
    for (text, cause) in [(plugin, "plugin failed"), (broken, "line 4")] {
        let fleet = Fleet::new();
        write(&fleet, "kubeconfig", text);
        let launch = fleet.launch(1).env("KUBECONFIG", "kubeconfig");
        let node = launch.args(&["--discovery", "k8s"]).start();
        node.wait_for_log(&["discovery failed", cause]);
        expect_hidden_by(&node, &node);
    }
}
