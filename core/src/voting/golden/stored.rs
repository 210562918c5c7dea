//! Pins the JSON of [`VoteRecord`].

use std::sync::Arc;

use serde_json::{Value, json};

use super::{HIGHER_BALLOT, STARTED_MS, ill_formed_sets, proposal, set_of};
use crate::model::member::Incarnation;
use crate::voting::lease::{Lease, Ledger};
use crate::voting::message::Body;
use crate::voting::paxos::record::{Basis, Origin, VoteRecord};

const RECORDS: &str = include_str!("records.json");

#[test]
fn every_kind_of_record_matches_its_golden_json() {
    let new = |basis| VoteRecord::new(Incarnation(STARTED_MS), basis);
    let (mut suspended, mut voted) = (new(Basis::Joined), new(Basis::Joined));
    suspended.suspend(2);
    voted.adopt(Arc::new(set_of(2)));
    voted.vote(&Body::Accept(proposal()));
    voted.vote(&Body::Prepare(HIGHER_BALLOT));
    let records = [new(Basis::Bootstrap), new(Basis::Joined), suspended, voted];
    // Version 0.1.1 stores no ledger, and erases any that a later version stored.
    let records = records.map(|mut record| {
        *record.ledger_mut() = Ledger::unknown();
        record
    });
    assert_eq!(
        json!(records),
        serde_json::from_str::<Value>(RECORDS).unwrap()
    );
    assert_eq!(
        serde_json::from_str::<Vec<VoteRecord>>(RECORDS).unwrap(),
        records
    );
}

#[test]
fn a_ledger_adds_one_key_to_the_record() {
    let mut record = VoteRecord::new(Incarnation(STARTED_MS), Basis::Joined);
    record.adopt(Arc::new(set_of(2)));
    let (mut without, token) = (record.clone(), record.version().tokens().start);
    *without.ledger_mut() = Ledger::unknown();
    let lease = json!({
        "name": "job", "campaign": 7, "holder": "a@b", "token": token, "term_ms": 5000, "granted": false
    });
    let claim: Lease = serde_json::from_value(lease.clone()).unwrap();
    assert_eq!(record.consent(&claim, 0), Ok(true));
    let mut expected = json!(without);
    expected["ledger"] = json!({"tokens": {"job": token}, "leases": [lease], "incomplete": false});
    assert_eq!(json!(record), expected);
    assert_eq!(
        serde_json::from_value::<VoteRecord>(expected).unwrap(),
        record
    );
}

#[test]
fn a_floor_and_a_date_add_keys_to_the_ledger() {
    let (mut ledger, claim) = (Ledger::new(), super::lease());
    ledger
        .consent(&claim, set_of(2).version.tokens(), 0)
        .unwrap();
    ledger.remove(|_| true);
    ledger.raise_floor(300);
    ledger.forget_tokens();
    ledger.date(Some(9));
    let mut expected = json!({
        "tokens": {}, "leases": [], "incomplete": false, "used": true, "dated": 9, "floor": 300
    });
    assert_eq!(json!(ledger), expected);
    // 0.1.11 also stores the tokens of a merged cluster, which the floor covers.
    expected["foreign"] = json!({"job": claim.token});
    assert_eq!(serde_json::from_value::<Ledger>(expected).unwrap(), ledger);
}

#[test]
fn the_earlier_tokens_and_a_final_date_add_keys_to_the_ledger() {
    let mut ledger = Ledger::new();
    ledger.set_earlier(Some(crate::voting::lease::Earlier {
        floor: 5,
        last: 300,
    }));
    ledger.fix_date();
    let expected = json!({
        "tokens": {}, "leases": [], "incomplete": false,
        "earlier": {"floor": 5, "last": 300}, "is_dated": true
    });
    assert_eq!(json!(ledger), expected);
    assert_eq!(serde_json::from_value::<Ledger>(expected).unwrap(), ledger);
}

#[test]
fn an_origin_adds_one_key_to_the_record() {
    let mut record = VoteRecord::new(Incarnation(STARTED_MS), Basis::Joined);
    let mut expected = json!(record);
    record.set_origin(Origin::Joined);
    for word in ["founded", "joined"] {
        expected["origin"] = json!(word);
        let read = serde_json::from_value::<VoteRecord>(expected.clone());
        assert_eq!(read.unwrap(), record);
    }
    assert_eq!(json!(record), expected);
}

#[test]
fn ill_formed_records_are_refused() {
    let voted = serde_json::from_str::<Value>(RECORDS).unwrap()[3].take();
    let is_refused = |record| serde_json::from_value::<VoteRecord>(record).is_err();
    assert!(!is_refused(voted.clone()));
    for key in ["since", "generation", "basis", "promised"] {
        let mut record = voted.clone();
        record.as_object_mut().unwrap().remove(key);
        assert!(is_refused(record), "without {key}");
    }
    for path in ["/basis/voters", "/accepted/set"] {
        for set in ill_formed_sets() {
            let mut record = voted.clone();
            *record.pointer_mut(path).unwrap() = json!(set);
            assert!(is_refused(record), "{path}: {set:?}");
        }
    }
}
