//! Members that an operator names by their host, or by the part before the `@`.

use convoke_tests::{Fleet, Node, Run};

fn cluster(fleet: &Fleet, words: &[&str]) -> Vec<Node> {
    let launch = |(n, word)| fleet.launch_named(&format!("{word}@{}", fleet.address(n)));
    let nodes: Vec<_> = (1..).zip(words).map(|it| launch(it).start()).collect();
    Node::form_cluster(&nodes);
    nodes
}

fn words(line: &str) -> Vec<&str> {
    line.split(' ').map(|it| it.trim_matches('\'')).collect()
}

/// The arguments of the command that an error suggests.
#[track_caller]
fn suggested(failure: &Run) -> Vec<&str> {
    let found = failure.stderr.split_once("With the full name: convoke ");
    words(found.expect(&failure.stderr).1.trim_end())
}

#[test]
fn a_command_that_fails_on_a_short_name_prints_itself_with_the_full_one() {
    let fleet = Fleet::new();
    // The number moves the member off the default port, so that its host alone does not reach it.
    let nodes = cluster(&fleet, &["db", "web7"]);
    let (db, web, host) = (&nodes[0], &nodes[1].name, fleet.address(2).to_string());
    for (line, code_of_host) in [
        ("diagnose NODE", 1),
        ("cluster join NODE", 1),
        ("call NODE web7 web7", 2),
        ("kv get web7 --owner=NODE", 2),
        ("cluster force-leave NODE", 2),
    ] {
        let expected = format!("--node {} {}", db.name, line.replace("NODE", web));
        for (word, code) in [("web7", 1), (&host, code_of_host)] {
            let failure = db.convoke(&words(&line.replace("NODE", word)));
            assert_eq!(suggested(failure.expect_code(code)), words(&expected));
        }
    }
    assert_eq!(db.convoke(&["diagnose", "web7"]).stdout, "");
    let selection = fleet.convoke(&["--node", &host, "members"]);
    assert_eq!(suggested(&selection), ["--node", web, "members"]);

    Node::wait_until_one(&[db, &nodes[1]]);
    let removal = db.convoke(&["cluster", "force-leave", "web7"]);
    fleet.convoke(&suggested(&removal)).expect_code(0);
    db.wait_for_state(web, "unknown");
}

#[test]
fn why_answers_if_exactly_one_member_matches() {
    let fleet = Fleet::new();
    let nodes = cluster(&fleet, &["db", "web", "web"]);
    let why = |word: &str| nodes[1].convoke(&["why", word]);
    for (word, member) in [("db", 0), (&fleet.address(3).to_string(), 2)] {
        let answer = why(word);
        let is_about = answer
            .expect_code(0)
            .stdout
            .starts_with(&nodes[member].name);
        assert!(is_about, "{answer:?}");
    }
    let choices = ["several members", &nodes[1].name, &nodes[2].name];
    why("web").expect_code(1).expect_complaint(&choices);
    why("mail")
        .expect_code(1)
        .expect_complaint(&["not in the cluster"]);
    let stranger = why(&fleet.address(9).to_string());
    stranger
        .expect_code(2)
        .expect_complaint(&["`convoke members`"]);

    nodes[1]
        .convoke(&["cluster", "force-leave", &nodes[0].name])
        .expect_code(0);
    for word in ["db", &fleet.address(1).to_string()] {
        let answer = why(word);
        let removed = format!("{} is not in the cluster.", nodes[0].name);
        assert!(
            answer.expect_code(0).stdout.starts_with(&removed),
            "{answer:?}"
        );
    }
}

#[test]
fn a_word_still_means_the_member_on_loopback() {
    let fleet = Fleet::new();
    let other = fleet.launch_named(&format!("web@{}", fleet.address(1)));
    let local = fleet.launch_named("web@127.0.0.1");
    let local = local.args(&["--listen", &fleet.address(2).to_string()]);
    let nodes = [other.start(), local.start()];
    Node::form_cluster(&nodes);
    let answer = nodes[0].convoke(&["why", "web"]);
    assert!(answer.stdout.starts_with("web@127.0.0.1 "), "{answer:?}");
    let removal = nodes[0].convoke(&["cluster", "force-leave", "web", "nobody"]);
    assert!(!removal.expect_code(1).stderr.contains("full name"));
    nodes[0].wait_for_state("web@127.0.0.1", "unknown");
}
