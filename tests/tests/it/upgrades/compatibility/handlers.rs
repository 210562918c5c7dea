//! The variables and the standard input that release 0.1.1 gives a handler, and the variables
//! that later releases give the commands of `lead` and `run`.

use convoke_tests::{Fleet, eventually};

const SCRIPT: &str = r#"
echo "$CONVOKE_EVENT|${CONVOKE_EVENT_NAME?}|$CONVOKE_EVENT_NODE|${CONVOKE_EVENT_SEQUENCE?}|$CONVOKE_NODE_NAME|$(cat)" >>runs
"#;

#[test]
fn handlers_keep_their_variables_and_input() {
    let fleet = Fleet::new();
    std::fs::write(fleet.folder().join("handler"), SCRIPT).unwrap();
    let handler = "member_joined,user,query,call:c=sh handler";
    let node = fleet.launch(1).args(&["--handler", handler]).start();
    let peer = fleet.start(2);
    peer.join(&node.name);
    let (local, sender) = (&node.name, &peer.name);
    let wait_for = |line: String| {
        eventually(&line, || {
            let runs = std::fs::read_to_string(fleet.folder().join("runs")).unwrap_or_default();
            runs.contains(&line).ok_or(runs)
        });
    };
    wait_for(format!("member_joined||{sender}||{local}|{{\""));
    for args in [
        &["event", "e", "1"][..],
        &["query", "q", "2", "--timeout", "40s"],
        &["call", local, "c", "3", "--timeout", "40s"],
    ] {
        peer.convoke(args).expect_code(0);
    }
    wait_for(format!("user_event|e|{sender}|1|{local}|1\n"));
    wait_for(format!("query|q|{sender}||{local}|2\n"));
    wait_for(format!("call|c|{sender}||{local}|3\n"));
}

#[test]
fn the_commands_of_lead_and_run_keep_their_variables() {
    let launch = Fleet::new().launch(1);
    let node = launch.env("CONVOKE_CLUSTER_EXPECT", "1").start();
    let print = |command: &str, variable: &str| {
        let line = format!("{command} -- printenv {variable}");
        let run = node.convoke(&Vec::from_iter(line.split(' ')));
        run.expect_code(0).stdout.trim_end().to_owned()
    };
    assert_eq!(print("run --tag a=1", "CONVOKE_NODE_NAME"), node.name);
    assert_eq!(print("lead job", "CONVOKE_NODE_NAME"), node.name);
    assert_eq!(print("lead job", "CONVOKE_ELECTION"), "job");
}
