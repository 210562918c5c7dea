//! Pins the JSON of [`VoteRecord`].

use std::sync::Arc;

use serde_json::{Value, json};

use super::{HIGHER_BALLOT, STARTED_MS, ill_formed_sets, proposal, set_of};
use crate::member::Incarnation;
use crate::voting::message::Body;
use crate::voting::record::{Basis, VoteRecord};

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
