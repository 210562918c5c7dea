//! Pins the id prefixes, digests and flag bits of batched rumors to the previous release.

use std::sync::Arc;

use super::{Refutations, Short};
use crate::wire::compatibility::golden::{assert_golden, golden};
use crate::wire::compatibility::samples::{ID, LIFE, OTHER_ID, failed, profile};
use crate::wire::message::Failed;

#[test]
fn batched_failures_match_the_release() {
    for (name, failed) in [
        ("batch.doubtful", failed(true, false, false)),
        ("batch.refused", failed(false, true, false)),
        ("batch.heard", failed(false, false, true)),
    ] {
        let failed = Failed {
            reporters: 19,
            ..failed
        };
        assert_golden(name, &postcard::to_vec(&Short::of(&failed)).unwrap());
        let released: Short = postcard::from_bytes(&golden(name)).unwrap();
        assert_eq!(released.about(ID, LIFE, OTHER_ID), failed);
    }
}

#[test]
fn batched_refutations_match_the_release() {
    let mut batch = Refutations::default();
    batch.push(&profile());
    assert_golden("batch.refutation", &postcard::to_vec(&batch).unwrap());

    let released: Refutations = postcard::from_bytes(&golden("batch.refutation")).unwrap();
    let mut earlier = profile();
    earlier.life.incarnation.0 -= 3;
    let restored = released.living[0].restate(&Arc::new(earlier), released.sides[0]);
    assert_eq!(restored.as_deref(), Some(&profile()));
}
