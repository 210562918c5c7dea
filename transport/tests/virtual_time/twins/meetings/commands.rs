//! A `cluster join` from every kind of asker to every kind of target.

use convoke::JoinError;
use convoke::engine::output::JoinError::Refused;
use tokio::time::sleep;

use super::scene::{ASKER, Asker, Cast, Scene, Target};
use crate::common::secs;

/// A target, whether it has a key, and the result of the join with the [clusters](Scene::clusters) in the end.
type Row = (Target, bool, &'static str);

async fn check(asker: Asker, rows: &[Row]) {
    let mut wrong = Vec::new();
    for &(target, target_has_key, expected) in rows {
        let cast = Cast {
            asker,
            target,
            target_has_key,
            is_low: true,
        };
        let scene = Scene::new(cast, 3).await;
        let result = match scene.join(ASKER, scene.target).await {
            Ok(keys) => format!("{keys:?}"),
            Err(JoinError::Cluster(Refused { .. })) => "Refused".into(),
            Err(error) => error.to_string(),
        };
        // Three discovery passes, which must undo nothing.
        sleep(secs(20)).await;
        let found = format!("{result}: {}", scene.clusters().await);
        if found != expected {
            wrong.push(format!("{cast:?}: {found}, and not {expected}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[tokio::test(start_paused = true)]
async fn a_member_without_discovery_moves_alone() {
    let rows = [
        (Target::Fresh, false, "Replaced: AB=- aa=a"),
        (Target::Fresh, true, "Replaced: AB=b aa=a"),
        (Target::Left, true, "Replaced: AB=b aa=a"),
        (Target::Last, true, "Replaced: AB=b aa=a"),
        (Target::Solo, true, "Replaced: AB=b aa=a"),
        (Target::Waiting, false, "Replaced: AB=-! aa=a"),
        (Target::Cluster, true, "Replaced: ABbb=b aa=a"),
    ];
    check(Asker::Manual, &rows).await;
}

const WITH_DISCOVERY: [Row; 10] = [
    (Target::Fresh, false, "Kept: AaaB=a"),
    (Target::Fresh, true, "Refused: Aaa=a B=b"),
    (Target::Solo, false, "Kept: AaaB=a"),
    (Target::Solo, true, "Refused: Aaa=a B=b"),
    (Target::Waiting, false, "Kept: AaaB=a"),
    (Target::Left, true, "Refused: Aaa=a B=b"),
    (Target::Removed, false, "Refused: Aaa=a B=-!"),
    (Target::Last, true, "Replaced: AB=b aa=a"),
    (Target::Cluster, false, "Replaced: ABbb=- aa=a"),
    (Target::Cluster, true, "Replaced: ABbb=b aa=a"),
];

#[tokio::test(start_paused = true)]
async fn a_seed_adds_a_single_node_without_an_identity_and_moves_to_any_other() {
    check(Asker::Seed, &WITH_DISCOVERY).await;
}

#[tokio::test(start_paused = true)]
async fn a_worker_does_as_a_seed() {
    check(Asker::Worker, &WITH_DISCOVERY).await;
}
