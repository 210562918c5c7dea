//! Random meetings of three sides, with delay and loss.

use fastrand::Rng;

use super::pasts::HOSTS;
use super::promises::{Party, broken_across, broken_for};
use super::{Past, Side, Testbed, prepare, watch};
use crate::common::{history_seeds, ms};

const MEETINGS: u64 = 16;

fn draw(rng: &mut Rng, place: usize) -> Side {
    let past = rng.choice(Past::ALL).unwrap();
    let others = (0..3).filter(|&other| other != place && past.has_discovery());
    let lists = others
        .filter(|_| rng.u8(..3) > 0)
        .map(|it| it * HOSTS)
        .collect();
    Side {
        past,
        hosts: (place * HOSTS..).take(past.size()).collect(),
        lists,
        has_low_id: rng.bool(),
        key: ["a", "b", "c"][place],
    }
}

#[tokio::test(start_paused = true)]
async fn random_meetings_keep_the_promises() {
    let mut wrong = Vec::new();
    for seed in history_seeds(MEETINGS) {
        let mut rng = Rng::with_seed(seed);
        let sides = [0, 1, 2].map(|place| draw(&mut rng, place));
        let testbed = Testbed::new(3 * HOSTS, |_| ());
        prepare(&testbed, &sides).await;
        testbed.heal();
        let (delay, loss) = (ms(rng.u64(..40)), rng.f64() * 0.05);
        testbed.faults().set_delay(delay);
        testbed.faults().set_loss(loss);
        let outcomes = watch(&testbed, &sides).await;
        let case = format!("meeting {seed}, {delay:?}, loss {loss:.2}: {sides:?}");
        let outcomes = outcomes.unwrap_or_else(|| panic!("{case} never ends"));
        let party = |n: usize| Party(&sides[n % 3], &outcomes[n % 3]);
        let mut broken = Vec::new();
        for n in 0..3 {
            broken.extend(broken_for(party(n), &outcomes));
            broken.extend(broken_across(party(n), party(n + 1), party(n + 2)));
        }
        if !broken.is_empty() {
            wrong.push(format!("{broken:?} in {case}\n{outcomes:?}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
}
