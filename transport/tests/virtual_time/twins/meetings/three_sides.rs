//! Random meetings of three sides, with delay and loss.

use fastrand::Rng;
use futures_util::future::join_all;
use tokio::time::sleep;

use super::super::views::is_explained;
use super::Testbed;
use super::joins::degrade;
use super::pasts::{HOSTS, Past, Side, Standing, prepare};
use crate::common::{history_seeds, secs};

fn draw(rng: &mut Rng, place: usize) -> Side {
    let past = rng.choice(Past::ALL).unwrap();
    let others = (0..3).filter(|&other| other != place && past.has_discovery());
    let listed = others.filter(|_| rng.u8(..3) > 0);
    Side {
        name: ["a", "b", "c"][place],
        past,
        first: place * HOSTS,
        lists: listed.map(|other| other * HOSTS).collect(),
    }
}

#[tokio::test(start_paused = true)]
async fn random_meetings_keep_the_promises() {
    for seed in history_seeds(24) {
        let mut rng = Rng::with_seed(seed);
        let sides = [0, 1, 2].map(|place| draw(&mut rng, place));
        let testbed = Testbed::new(3 * HOSTS, |_| ());
        let standings = || join_all(sides.iter().map(|side| side.standings(&testbed)));
        prepare(&testbed, &sides).await;
        let before = standings().await;
        testbed.heal();
        degrade(&testbed, &mut rng);
        sleep(secs(40)).await;
        testbed.faults().set_loss(0.0);
        sleep(secs(10)).await;
        let after = standings().await;
        let case = format!("meeting {seed}: {sides:?}\n{before:?}\n{after:?}");
        for ((side, before), after) in sides.iter().zip(&before).zip(&after) {
            for (before, after) in before.iter().zip(after) {
                check_node(side, before, after, &case);
            }
        }
        let hosts = sides.iter().flat_map(Side::running);
        let nodes: Vec<_> = hosts.zip(after.concat()).collect();
        for (host, this) in &nodes {
            assert!(is_explained(&testbed.node(*host)), "{case}");
            for (_, other) in &nodes {
                let has_same_identity = this.identity.is_some() && this.identity == other.identity;
                if has_same_identity || other.members.contains(host) {
                    assert_eq!(this, other, "a cluster disagrees in {case}");
                }
            }
        }
    }
}

fn check_node(side: &Side, before: &Standing, after: &Standing, case: &str) {
    let has_key = |word: &str| after.keys.split(' ').any(|it| it == word);
    let mut former_keys = before.keys.split_whitespace();
    if side.past.is_out() {
        assert_eq!(after, before, "it stays out in {case}");
    } else if side.past.is_bound() {
        assert_eq!(after.identity, before.identity, "it stays in {case}");
        assert!(after.is_ready || !before.is_ready, "it is ready in {case}");
        assert!(former_keys.all(has_key), "its values stay in {case}");
    } else {
        let is_kept = |word: &str| word.starts_with("db=") || has_key(word);
        assert!(
            former_keys.all(is_kept),
            "only conflicts are lost in {case}"
        );
    }
}
