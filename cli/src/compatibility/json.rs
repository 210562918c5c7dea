//! The JSON of every event and finding, and of states that a healthy cluster never reports.

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use convoke::{
    Downed, Event, LogEntry, MemberEvent, Notice, PartitionKind, SplitBrain, Uncertainty, Way,
    What, Witness,
};
use convoke_core::output::Partition;
use convoke_core::{Admission, Incarnation, Instance, Instant, Life, NodeName, Profile};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::model::holds::{CheckReport, HoldEvent};
use crate::model::measure::MeasureEvent;
use crate::model::report::Report;
use crate::model::services::{KvEvent, QueryEvent, USER_EVENTS_MISSED};
use crate::model::why::Account;
use crate::model::{
    Cluster, DiscoveryState, EpmdState, EventObject, FingerprintOf, Forgotten, SeedState,
};

const AT: &str = "1970-01-01T00:00:00.000Z";
const ADDRESS: &str = "192.0.2.1:4370";
const LIFE: Life = Life {
    admission: Admission(2),
    incarnation: Incarnation(7),
};

#[test]
fn member_events_keep_their_names_and_fields() {
    let member = || MemberEvent {
        name: name("a@h"),
        life: LIFE,
    };
    let fields = json!({"node": "a@h", "incarnation": 7});
    for (event, name) in [
        (Event::MemberSuspected(member()), "member_suspected"),
        (Event::MemberRefuted(member()), "member_refuted"),
        (Event::MemberLeft(member()), "member_left"),
        (Event::MemberRemoved(member()), "member_removed"),
        (Event::MemberForgotten(member()), "member_forgotten"),
    ] {
        assert_event(event, name, &fields);
    }
    let failed = Event::MemberFailed {
        member: member(),
        refused: true,
    };
    let fields = json!({"node": "a@h", "incarnation": 7, "refused": true});
    assert_event(failed, "member_failed", &fields);

    let profile = Arc::new(Profile {
        name: name("a@h"),
        life: LIFE,
        instance: Instance::new(1, 1),
        address: ADDRESS.parse().unwrap(),
        rpc_port: 5370,
        version: "7.8.9".into(),
        side: None,
        tags: [("k".into(), "v".into())].into(),
    });
    let fields = json!({
        "node": "a@h", "incarnation": 7, "address": ADDRESS, "version": "7.8.9", "tags": {"k": "v"}
    });
    assert_event(Event::TagsChanged(profile.clone()), "tags_changed", &fields);
    assert_event(Event::MemberJoined(profile), "member_joined", &fields);
}

#[test]
fn the_services_keep_the_names_and_fields_of_their_rare_objects() {
    let entry = json!({"key": "k", "owner": "a@h", "value_base64": "/w==", "writer": "a@h", "written_at": AT});
    let conflict = json!({"event": "conflict", "at": AT, "lost": entry, "kept": entry});
    let answer = json!({"event": "answer", "node": "a@h", "payload_base64": "/w=="});
    let gap = json!({"at": AT, "seq": 1, "event": USER_EVENTS_MISSED, "node": "a@h", "count": 2});
    assert_round_trip::<KvEvent>(&conflict);
    assert_round_trip::<KvEvent>(&json!({"event": "missed", "reason": "a"}));
    assert_round_trip::<QueryEvent>(&answer);
    assert_round_trip::<QueryEvent>(&json!({
        "event": "finished", "asked": 1, "answered": 0, "failed": 0,
        "missing": ["a@h"], "unfinished": [], "unasked": 1,
    }));
    assert_round_trip::<EventObject>(&gap);
    assert_eq!(USER_EVENTS_MISSED, "user_events_missed");
}

#[test]
fn holds_checks_and_measurements_keep_the_names_and_fields_of_their_rare_objects() {
    assert_round_trip::<HoldEvent>(&json!({"event": "ended", "reason": "a"}));
    assert_round_trip::<MeasureEvent>(&json!({"event": "progress", "share": 0.5}));
    assert_round_trip::<MeasureEvent>(&json!({"event": "failed", "reason": "a"}));
    for state in ["starting", "passing", "failing", "damped", "blocked"] {
        let report = json!({"name": "web", "state": state, "output": "a"});
        assert_round_trip::<CheckReport>(&report);
        let report: CheckReport = serde_json::from_value(report).unwrap();
        assert_eq!(report.state.as_str(), state);
    }
}

/// A report is also the response to the call `convoke:report`, which members make to each other.
#[test]
fn reports_and_failed_probes_keep_their_fields() {
    let condition =
        json!({"id": "a", "severity": "info", "title": "b", "message": "c", "remedy": "d"});
    let check = json!({"name": "web", "state": "failing", "since": AT, "output": "", "tags": {}, "falls": 1});
    let maintenance = json!({"reason": "a", "since": AT});
    let report = json!({"conditions": [condition], "checks": [check], "maintenance": maintenance});
    let read = json!(serde_json::from_value::<Report>(report).unwrap());
    assert_contains(&read["conditions"][0], &condition);
    assert_contains(&read["checks"][0], &check);
    assert_contains(&read["maintenance"], &maintenance);
    assert_round_trip::<Report>(&json!({"conditions": [], "checks": []}));
    assert_round_trip::<Account>(&json!({
        "node": "a@h", "member": null, "asked": [], "findings": [], "report_error": "a",
    }));
    assert_round_trip::<CheckReport>(
        &json!({"name": "web", "state": "passing", "output": "a", "probe_failed": true}),
    );
}

#[test]
fn the_rates_of_dialing_keep_their_names() {
    use convoke::Redial::{Never, Often, Rarely};
    let words = [Often, Rarely, Never].map(convoke::Redial::as_str);
    assert_eq!(words, ["often", "rarely", "never"]);
}

#[test]
fn uncertainties_keep_their_names() {
    for (uncertainty, word) in [
        (Uncertainty::NotReached, "not_reached"),
        (Uncertainty::Isolated, "isolated"),
        (Uncertainty::CutOff, "cut_off"),
        (Uncertainty::Down, "down"),
        (Uncertainty::Stalled, "stalled"),
    ] {
        assert_eq!(uncertainty.as_str(), word);
    }
}

#[test]
fn cluster_events_keep_their_names_and_fields() {
    let since = Instant::ORIGIN;
    for (kind, word) in [
        (PartitionKind::Cut, "cut"),
        (PartitionKind::OneWay, "one-way"),
        (PartitionKind::Isolated, "isolated"),
    ] {
        let event = Event::PartitionDetected(Partition {
            kind,
            unreachable: vec![name("a@h")],
            share: 0.25,
            quorum: true,
            since,
        });
        let fields = json!({"kind": word, "unreachable": ["a@h"], "share": 0.25, "quorum": true});
        assert_event(event, "partition_detected", &fields);
    }
    for (policy, word) in [
        (SplitBrain::KeepMajority, "keep-majority"),
        (SplitBrain::StaticQuorum(3), "static-quorum"),
        (SplitBrain::KeepOldest, "keep-oldest"),
        (SplitBrain::DownAll, "down-all"),
    ] {
        let event = Event::Downed(Downed {
            policy,
            present: 2,
            all: 5,
            since,
            resumed: false,
        });
        let fields = json!({"policy": word, "present": 2, "all": 5, "since": AT});
        assert_event(event, "downed", &fields);
    }
    let lasted = Duration::from_millis(1500);
    let healed = Event::PartitionHealed { lasted, sides: 2 };
    let fields = json!({"lasted_ms": 1500, "sides": 2});
    assert_event(healed, "partition_healed", &fields);
    assert_event(Event::Restored, "restored", &json!({}));
    assert_event(Event::QuorumLost, "quorum_lost", &json!({}));
    assert_event(Event::QuorumGained, "quorum_gained", &json!({}));
    let fields = json!({"event": "missed", "seq": 9, "count": 4});
    assert_contains(&json!(EventObject::missed(9, 4)), &fields);
}

#[test]
fn findings_keep_their_names_and_fields() {
    let (at, refused) = (ADDRESS.parse().unwrap(), true);
    let (by, via) = (|| Some(name("b@h")), || Some(name("c@h")));
    let silent = |way| What::Silent { way, refused };
    let probe = Way::Probe {
        heard_nothing: vec![name("b@h")],
        said_nothing: vec![name("c@h")],
    };
    let accusers = vec![name("b@h")];
    for (what, word, fields) in [
        (
            silent(probe),
            "silent",
            json!({"way": "probe", "heard_nothing": ["b@h"], "said_nothing": ["c@h"]}),
        ),
        (silent(Way::Trial), "silent", json!({"way": "trial"})),
        (
            silent(Way::Knock),
            "silent",
            json!({"way": "knock", "refused": true}),
        ),
        (
            What::Accused {
                by: by(),
                via: via(),
                refused,
            },
            "accused",
            json!({"by": "b@h", "via": "c@h", "refused": true}),
        ),
        (
            What::Convicted { accusers, refused },
            "convicted",
            json!({"accusers": ["b@h"], "refused": true}),
        ),
        (
            What::Believed {
                by: by(),
                via: via(),
                accusers: 3,
                refused,
            },
            "believed",
            json!({"by": "b@h", "via": "c@h", "accusers_count": 3, "refused": true}),
        ),
        (
            What::Removed { via: via() },
            "removed",
            json!({"via": "c@h"}),
        ),
        (What::Denied { by: by() }, "denied", json!({"by": "b@h"})),
        (What::Replaced { at }, "replaced", json!({"address": at})),
        (What::Moved { at }, "moved", json!({"address": at})),
        (What::Missed { refused }, "missed", json!({"refused": true})),
        (What::Answered, "answered", json!({})),
        (What::AnsweredLate, "answered_late", json!({})),
        (What::Refuted, "refuted", json!({})),
        (What::Withdrawn, "withdrawn", json!({})),
        (What::Confirmed, "confirmed", json!({})),
        (What::Returned, "returned", json!({})),
        (What::Restarted, "restarted", json!({})),
        (What::Left, "left", json!({})),
        (What::Forgotten, "forgotten", json!({})),
        (What::GaveWay, "gave_way", json!({})),
        (What::Admitted, "admitted", json!({})),
    ] {
        assert_finding(what, word, &fields);
    }
}

/// Nodes exchange a host check as a probe whose only relay is the member itself.
#[test]
fn host_checks_keep_their_encoding_and_names() {
    let member = || vec![name("a@h")];
    for (answered, heard_nothing, said_nothing, word) in [
        (true, member(), Vec::new(), "host_answered"),
        (false, Vec::new(), member(), "host_silent"),
    ] {
        let released = What::Silent {
            way: Way::Probe {
                heard_nothing,
                said_nothing,
            },
            refused: false,
        };
        assert_eq!(What::host_check(&name("a@h"), answered), released);
        assert_finding(released, word, &json!({}));
    }
}

#[test]
fn released_documents_are_read_and_written() {
    assert_round_trip::<Cluster>(&json!({
        "name": "prod", "id": "5f0c", "size": 2, "fingerprint": "9b1d", "quorum": false,
        "partition": {"kind": "cut", "unreachable": ["a@h"], "share": 0.6, "since": AT},
        "down": {"policy": "keep-majority", "present": 2, "all": 5, "since": AT},
        "voting": {"epoch": 1, "voters": 5, "unreachable": ["a@h"], "seed_failures": []},
    }));
    assert_round_trip::<DiscoveryState>(&json!({
        "strategy": "etcd", "source": "a", "enabled": true, "found": 3, "remark": "b",
        "failing": {"reason": "c", "since": AT}, "unregistered": {"reason": "d", "since": AT},
    }));
    assert_round_trip::<EpmdState>(&json!({
        "registered": true, "at": ADDRESS, "embedded": false, "reason": "a",
    }));
    assert_round_trip::<Forgotten>(&json!({"name": "a@h", "incarnation": 7, "at": AT}));
    assert_round_trip::<FingerprintOf>(&json!({"name": "a@h", "fingerprint": null, "error": "a"}));
    for state in [
        "member",
        "refused",
        "silent",
        "unresolvable",
        "not_a_member",
    ] {
        assert_round_trip::<SeedState>(&json!({"seed": "a@h", "state": state, "reason": "a"}));
    }
}

fn name(text: &str) -> NodeName {
    text.parse().unwrap()
}

fn assert_event(event: Event, name: &str, fields: &Value) {
    let notice = Notice {
        seq: 3,
        at: UNIX_EPOCH,
        since: Some(UNIX_EPOCH),
        change: Default::default(),
        event,
    };
    let object = json!(EventObject::of(&notice));
    assert_contains(&object, &json!({"event": name, "seq": 3, "at": AT}));
    assert_contains(&object, fields);
}

fn assert_finding(what: What, word: &str, fields: &Value) {
    let entry = LogEntry {
        at: UNIX_EPOCH,
        incarnation: LIFE.incarnation,
        what,
    };
    let witness = Witness {
        node: name("w@h"),
        answer: Ok(vec![entry]),
    };
    let account = json!(Account::of(name("a@h"), None, vec![witness]));
    let common = json!({"finding": word, "at": AT, "node": "w@h", "incarnation": 7});
    assert_contains(&account["findings"][0], &common);
    assert_contains(&account["findings"][0], fields);
}

fn assert_round_trip<T: Serialize + DeserializeOwned>(released: &Value) {
    assert_contains(&json!(T::deserialize(released).unwrap()), released);
}

fn assert_contains(current: &Value, released: &Value) {
    for (key, value) in released.as_object().unwrap() {
        if value.is_object() {
            assert_contains(&current[key], value);
        } else {
            assert_eq!(current.get(key), Some(value), "{key} in {current}");
        }
    }
}
