//! Exit codes, and the parameters and JSON of `simulate`.

use convoke_tests::{Fleet, Run};

use super::shape;

fn convoke(fleet: &Fleet, line: &str) -> Run {
    fleet.convoke(&line.split(' ').collect::<Vec<_>>())
}

#[test]
fn exit_codes_keep_their_meanings() {
    let fleet = Fleet::new();
    convoke(&fleet, "--no-such-flag").expect_code(2);
    convoke(&fleet, "members").expect_code(3);
    let misconfigured = fleet.launch(1).args(&["--set", "no.such_key=1"]);
    misconfigured.run_to_end().expect_code(78);
    let _node = fleet.start(1);
    convoke(&fleet, "members").expect_code(0);
    convoke(&fleet, "cluster leave").expect_code(1);
    convoke(&fleet, "cluster status --wait-size 2 --timeout 1s").expect_code(4);
    convoke(&fleet, "health --serving --wait 55s").expect_code(0);
    convoke(&fleet, "health --serving --tag a=1").expect_code(1);
    convoke(&fleet, "run --tag a=1 -- false").expect_code(1);
    convoke(&fleet, "run --tag a=1 -- /no/such/program").expect_code(127);
    let unhealthy = "lead job --check-command false --wait 1s";
    convoke(&fleet, &format!("{unhealthy} -- true")).expect_code(4);
    // No other command leads.
    convoke(&fleet, &format!("{unhealthy} --wait-exit-code 9 -- true")).expect_code(4);
}

#[test]
fn simulate_keeps_its_json_fields() {
    let run = convoke(&Fleet::new(), "simulate crash --nodes 8 --json");
    let report = serde_json::from_str(&run.expect_code(0).stdout).unwrap();
    let released = serde_json::from_str(include_str!("simulate.json")).unwrap();
    assert_eq!(shape::check(&report, &released), Ok(()));
}

#[test]
fn simulate_keeps_the_json_fields_of_lists_operations_and_sides() {
    let released = [
        include_str!("0.1.6/simulate.json"),
        include_str!("0.1.7/simulate.json"),
        include_str!("0.1.8/simulate.json"),
        include_str!("0.1.9/simulate.json"),
    ];
    let parse = |text| serde_json::from_str::<Vec<(String, serde_json::Value)>>(text).unwrap();
    for (line, fields) in released.into_iter().flat_map(parse) {
        let printed = convoke(&Fleet::new(), &line).expect_code(0).stdout.parse();
        assert_eq!(shape::check(&printed.unwrap(), &fields), Ok(()), "{line}");
    }
}

#[test]
fn simulate_accepts_the_released_parameters() {
    let fleet = Fleet::new();
    for scenario in [
        "crash refused=on cpu=off checks=off suspicion_min=2s detector.fanout=3",
        "mass-crash share=25%",
        "partition split=3:1 cut=one-way duration=20s",
        "anomalies anomalous=1 stop=128ms run=64ms anomaly=freeze duration=5s",
    ] {
        let line = format!("simulate --nodes 8 {}", scenario.replace(' ', " --set "));
        convoke(&fleet, &line).expect_code(0);
    }
}
