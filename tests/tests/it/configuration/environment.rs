//! Environment variables and command names.

use convoke_tests::{Fleet, Run, run};

use super::expect_values;

fn show(variables: &[(&str, &str)]) -> Run {
    let fleet = Fleet::new();
    run(fleet
        .command(&["config", "show"])
        .envs(variables.iter().copied()))
}

#[test]
fn booleans_have_several_spellings() {
    for (words, value) in [("on True yes 1", true), ("off FALSE no 0", false)] {
        for word in words.split(' ') {
            let shown = show(&[("CONVOKE_CLUSTER_AUTOHEAL", word)]);
            expect_values(&shown, &[&format!("cluster.autoheal = {value}")]);
        }
    }
}

#[test]
fn an_environment_file_from_windows_gives_its_values() {
    let shown = show(&[
        ("\u{feff}CONVOKE_CLUSTER_NAME", "shop\r"),
        ("CONVOKE_CONFIG", "/dev/null\r"),
    ]);
    expect_values(&shown, &[r#"cluster.name = "shop""#]);
    show(&[("CONVOKE_CONFIG", "'c.toml'")]).expect_complaint(&["CONVOKE_CONFIG", "quotes"]);
}

#[test]
fn the_link_variables_of_any_service_are_ignored() {
    let fleet = Fleet::new();
    for service in ["CONVOKE", "CONVOKE_SEED", "CONVOKE_NODE"] {
        let links = [
            ("SERVICE_HOST", "192.0.2.1"),
            ("SERVICE_PORT", "4370"),
            ("SERVICE_PORT_GOSSIP", "4370"),
            ("PORT", "udp://192.0.2.1:4370"),
            ("PORT_4370_UDP", "udp://192.0.2.1:4370"),
            ("PORT_4370_UDP_ADDR", "192.0.2.1"),
            ("PORT_4370_UDP_PORT", "4370"),
            ("PORT_4370_UDP_PROTO", "udp"),
        ]
        .map(|(suffix, value)| (format!("{service}_{suffix}"), value));
        let checked = run(fleet.command(&["config", "check"]).envs(links));
        assert_eq!(checked.expect_code(0).stderr, "");
    }
    show(&[("CONVOKE_NODE_PORT", "4999")]).expect_code(78);
}

#[test]
fn a_variable_without_effect_points_to_the_right_one() {
    for (name, value, hint) in [
        ("CONVOKE_PORT", "4999", "node.listen"),
        ("EMQX_NODE_NAME", "a@h", "CONVOKE_NODE_NAME"),
        (
            "EMQX_CLUSTER__DISCOVERY_STRATEGY",
            "dns",
            "CONVOKE_CLUSTER_DISCOVERY",
        ),
    ] {
        show(&[(name, value)])
            .expect_code(0)
            .expect_complaint(&[name, hint]);
    }
    let named = show(&[("EMQX_NODE_NAME", "a@h"), ("CONVOKE_NODE_NAME", "b")]);
    assert_eq!(named.expect_code(0).stderr, "");
}

#[test]
fn a_command_without_its_group_suggests_the_group() {
    let fleet = Fleet::new();
    for command in ["status", "join", "leave"] {
        fleet
            .convoke(&[command])
            .expect_code(2)
            .expect_complaint(&[&format!("'cluster {command}'")]);
    }
}
