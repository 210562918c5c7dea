//! Random meetings of three sides, with delay and loss.

use fastrand::Rng;
use tokio::time::sleep;

use super::pasts::{HOSTS, start_seeded};
use super::promises::{Party, broken_across, broken_for};
use super::{Past, STABLE, Side, Testbed, prepare, watch};
use crate::common::{history_seeds, ms};

const MEETINGS: u64 = 16;

fn draw(rng: &mut Rng, place: usize) -> Side {
    let past = rng.choice(Past::ALL).unwrap();
    let others = (0..3).filter(|&other| other != place && past.has_discovery());
    let lists = others
        .filter(|_| rng.u8(..3) > 0)
        .map(|it| it * HOSTS)
        .collect();
    side(past, place, lists, rng.bool())
}

fn side(past: Past, place: usize, lists: Vec<usize>, has_low_id: bool) -> Side {
    Side {
        past,
        hosts: (place * HOSTS..).take(past.size()).collect(),
        lists,
        has_low_id,
        key: ["a", "b", "c"][place],
    }
}

#[tokio::test(start_paused = true)]
async fn random_meetings_keep_the_promises() {
    check(MEETINGS, |rng| [0, 1, 2].map(|place| draw(rng, place))).await;
}

/// The host has no discovery, so it cannot follow.
#[tokio::test(start_paused = true)]
async fn a_cluster_that_draws_a_host_in_and_moves_on_leaves_it_ready() {
    let sides = |_: &mut Rng| {
        [
            side(Past::Unlisted, 0, Vec::new(), false),
            side(Past::Keyed, 1, Vec::new(), false),
            side(Past::Couple, 2, vec![0, HOSTS], false),
        ]
    };
    check(4, sides).await;
}

/// Both hosts are admitted before either has arrived, so neither grant shows any keys.
#[tokio::test(start_paused = true)]
async fn two_hosts_that_bring_keys_to_an_empty_cluster_at_once_report_it() {
    // The first has the cluster's ID, and the second has to move.
    for past in [Past::Solo, Past::Keyed] {
        let sides = |_: &mut Rng| {
            [
                side(past, 0, Vec::new(), false),
                side(past, 1, Vec::new(), false),
                side(Past::Couple, 2, vec![0, HOSTS], false),
            ]
        };
        check(2, sides).await;
    }
}

/// Both hosts ask as new nodes. Those that never ran alone have no history of their own.
#[tokio::test(start_paused = true)]
async fn two_hosts_that_start_with_seeds_and_keys_are_reported_only_if_they_ran_alone() {
    for (past, has_run_alone) in [(Past::Keyed, true), (Past::New, false)] {
        let sides = [(past, 0), (past, 1), (Past::Couple, 2)]
            .map(|(past, place)| side(past, place, Vec::new(), false));
        let hosts = [0, HOSTS];
        let member = 2 * HOSTS;
        let testbed = Testbed::new(3 * HOSTS, |_| ());
        prepare(&testbed, &sides).await;
        for (host, side) in hosts.into_iter().zip(&sides) {
            testbed.node(host).kv().put(side.key, "v").await.unwrap();
            sleep(ms(2000)).await;
            testbed[host].power_off().await;
        }
        testbed.heal();
        testbed.faults().set_delay(ms(100));
        start_seeded(&testbed, &hosts, &[member]).await;
        sleep(STABLE).await;

        let node = testbed.node(member);
        assert_eq!(node.stats().services.kv_keys, 2, "{past:?}");
        let view = node.view();
        let is_reported = view.hazards().iter().any(|it| it.kind() == "two_histories");
        assert_eq!(is_reported, has_run_alone, "{past:?}");
    }
}

async fn check(meetings: u64, sides: impl Fn(&mut Rng) -> [Side; 3]) {
    let mut wrong = Vec::new();
    for seed in history_seeds(meetings) {
        let mut rng = Rng::with_seed(seed);
        let sides = sides(&mut rng);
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
