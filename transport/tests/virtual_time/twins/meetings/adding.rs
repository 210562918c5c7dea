//! A member with discovery adds a single host. Its cluster keeps its ID, its key and its leader.

use std::time::Duration;

use convoke::JoinError;
use convoke::engine::output::JoinError::{AlreadyInCluster, Busy, Refused};
use fastrand::Rng;
use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use super::Testbed;
use super::joins::degrade;
use super::pasts::{start_seeded, wait_for_vote};
use super::scene::{ASKER, Asker, Cast, Scene, Target};
use crate::common::{history_seeds, ms, secs, within};

const NEW_HOST: Cast = Cast {
    asker: Asker::Seed,
    target: Target::Fresh,
    target_has_key: false,
    is_low: true,
};

async fn expect_added(scene: &Scene, case: &str, joins: impl Future<Output = ()>) {
    let id = || scene.testbed.node(ASKER).view().cluster_id();
    let before = id();
    let action = async {
        joins.await;
        sleep(secs(8)).await;
    };
    let terms = scene.with_job(action).await;
    let expected = format!("A{}B=a", "a".repeat(scene.target - 1));
    assert_eq!(scene.clusters().await, expected, "{case}");
    assert_eq!((id(), terms), (before, 1), "{case}");
}

#[tokio::test(start_paused = true)]
async fn any_member_adds_a_host_within_a_few_round_trips() {
    for (asker, size, delay) in [
        (Asker::Seed, 2, 25),
        (Asker::Seed, 3, 25),
        (Asker::Seed, 13, 25),
        (Asker::Member, 4, 25),
        (Asker::Worker, 4, 25),
        (Asker::Seed, 3, 250),
    ] {
        let scene = Scene::new(Cast { asker, ..NEW_HOST }, size).await;
        let (testbed, target) = (&scene.testbed, scene.target);
        testbed
            .faults()
            .set_delay_at(testbed[target].address(), ms(delay));
        let join = async {
            within(ms(delay * 16), scene.join(ASKER, target))
                .await
                .unwrap();
        };
        expect_added(&scene, &format!("{asker:?} of {size}"), join).await;
        testbed[target].stop().await;
        expect_added(&scene, "after a restart", testbed.start([target])).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_refused_join_changes_nothing_and_the_opposite_join_works() {
    for (target, target_has_key) in [
        (Target::Fresh, true),
        (Target::Left, false),
        (Target::Solo, true),
    ] {
        let scene = Scene::new(
            Cast {
                target,
                target_has_key,
                ..NEW_HOST
            },
            3,
        )
        .await;
        let joins = async {
            let before = scene.clusters().await;
            let error = within(ms(100), scene.join(ASKER, scene.target))
                .await
                .unwrap_err();
            assert!(
                error.to_string().contains("has to join this one"),
                "{error}"
            );
            sleep(secs(15)).await;
            assert_eq!(scene.clusters().await, before);
            within(secs(1), scene.join(scene.target, ASKER))
                .await
                .unwrap();
        };
        expect_added(&scene, &format!("{target:?}"), joins).await;
    }
}

/// One member or all of them join the host while it joins the first, with delay and loss.
#[tokio::test(start_paused = true)]
async fn joins_that_cross_add_the_host() {
    for seed in history_seeds(12) {
        let mut rng = Rng::with_seed(seed);
        let cast = Cast {
            target: rng.choice([Target::Fresh, Target::Left]).unwrap(),
            target_has_key: rng.bool(),
            is_low: rng.bool(),
            ..NEW_HOST
        };
        let scene = Scene::new(cast, 3).await;
        let case = format!("seed {seed}: {cast:?}");
        let join = async |(from, to), delay: Duration| {
            sleep(delay).await;
            let began = Instant::now();
            let accepts = cast.target == Target::Fresh && !cast.target_has_key;
            match scene.join(from, to).await {
                Ok(_) | Err(JoinError::Cluster(AlreadyInCluster)) => {}
                // The member has not seen the host's join.
                Err(JoinError::Cluster(Refused { .. })) if to == scene.target && !accepts => {}
                // The host is already following an invitation.
                Err(JoinError::Cluster(Busy)) if from == scene.target && accepts => {}
                Err(error) => panic!("{case}: host {from} after {:?}: {error}", began.elapsed()),
            }
        };
        let joins = async {
            let spread = degrade(&scene.testbed, &mut rng) * rng.u32(..8);
            let members = (0..rng.choice([1, 3]).unwrap()).map(|n| (n, scene.target));
            let pairs = members.chain([(scene.target, ASKER)]);
            join_all(pairs.map(|pair| join(pair, spread.mul_f64(rng.f64())))).await;
            scene.testbed.faults().set_loss(0.0);
        };
        expect_added(&scene, &case, joins).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_host_that_dies_at_any_point_of_the_join_moves_no_member() {
    for lifetime in (10..110).step_by(20) {
        let scene = Scene::new(NEW_HOST, 3).await;
        let host = &scene.testbed[scene.target];
        scene.testbed.faults().set_delay_at(host.address(), ms(10));
        let die = async {
            sleep(ms(lifetime)).await;
            host.power_off().await;
        };
        let _ = tokio::join!(within(secs(11), scene.join(ASKER, scene.target)), die);
        sleep(secs(8)).await;
        assert_eq!(scene.clusters().await, "Aaa=a", "after {lifetime} ms");
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_that_has_just_started_protects_the_keys() {
    for is_erased in [false, true] {
        let scene = Scene::new(
            Cast {
                target_has_key: true,
                ..NEW_HOST
            },
            3,
        )
        .await;
        let testbed = &scene.testbed;
        testbed[ASKER].stop().await;
        if is_erased {
            testbed[ASKER].erase();
        }
        testbed.faults().set_delay_at(testbed[1].address(), ms(50));
        testbed.faults().set_delay_at(testbed[2].address(), ms(50));
        start_seeded(testbed, &[ASKER], &[0, 1, 2]).await;
        testbed
            .wait(secs(5), [ASKER], |_, view| view.quorum())
            .await;
        scene.join(ASKER, scene.target).await.unwrap_err();
        sleep(secs(8)).await;
        assert_eq!(scene.clusters().await, "Aaa=a B=b");
    }
}

#[tokio::test(start_paused = true)]
async fn the_only_seed_stays_as_soon_as_it_has_a_peer() {
    let testbed = Testbed::new(3, |_| ());
    testbed.start([2]).await;
    for hosts in [&[0][..], &[0, 1]] {
        start_seeded(&testbed, &hosts[hosts.len() - 1..], &[0]).await;
        wait_for_vote(&testbed, hosts).await;
    }
    let id = testbed.node(0).view().cluster_id();
    testbed.join([0], 2).await;
    testbed.wait_until_one(secs(1), 0..3).await;
    assert_eq!(testbed.node(0).view().cluster_id(), id);
}

#[tokio::test(start_paused = true)]
async fn a_member_moves_after_it_has_left_or_lost_its_cluster() {
    for has_left in [false, true] {
        let scene = Scene::new(
            Cast {
                asker: Asker::Member,
                ..NEW_HOST
            },
            4,
        )
        .await;
        if has_left {
            scene.testbed.node(ASKER).leave().await.unwrap();
        } else {
            scene.testbed.cut_off(1..scene.target);
            sleep(secs(30)).await;
        }
        scene.join(ASKER, scene.target).await.unwrap();
        sleep(secs(15)).await;
        assert_eq!(scene.clusters().await, "AB=- aaa=a");
    }
}
