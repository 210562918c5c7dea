//! Merging member states gives the same result in any order, and with any repetition. The rule's
//! unit tests enumerate small cases exhaustively.

use convoke_core::member::Standing;
use convoke_core::{Admission, Incarnation, Life, State};
use proptest::prelude::*;

fn fact() -> impl Strategy<Value = Standing> {
    let life = (0..4u32, any::<u64>()).prop_map(|(admission, incarnation)| Life {
        admission: Admission(admission),
        incarnation: Incarnation(incarnation),
    });
    let state = prop::sample::select(vec![State::Alive, State::Failed, State::Left]);
    prop_oneof![
        4 => (life, state).prop_map(|(life, state)| Standing { life, state }),
        1 => (0..4u32).prop_map(|admission| Standing::removed(Admission(admission))),
    ]
}

fn heard(facts: &[Standing]) -> Option<Standing> {
    facts.iter().copied().reduce(Standing::merge)
}

proptest! {
    #[test]
    fn merging_ignores_order_and_repetition(
        facts in prop::collection::vec(fact(), 1..20),
        order in any::<u64>(),
    ) {
        let mut again = [facts.clone(), facts.clone()].concat();
        fastrand::Rng::with_seed(order).shuffle(&mut again);
        prop_assert_eq!(heard(&facts), heard(&again));
    }

    #[test]
    fn the_merged_state_is_one_of_the_inputs(facts in prop::collection::vec(fact(), 1..20)) {
        prop_assert!(facts.contains(&heard(&facts).expect("there is at least one input")));
    }

    #[test]
    fn no_state_of_a_removed_admission_wins(
        facts in prop::collection::vec(fact(), 0..20),
        ended in 0..4u32,
    ) {
        let removed = Standing::removed(Admission(ended));
        let held = heard(&[facts.as_slice(), &[removed]].concat()).expect("the removal");
        prop_assert!(held == removed || held.life.admission > Admission(ended));
    }
}
