//! The state that a node keeps across a restart.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use std::assert_matches;
use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use convoke::{
    Callbacks, Event, LeaveError, MemberState, Node, Options, Received, StartError, StoreError,
};
use convoke_core::output;

use crate::common::*;

/// Without `start_subscribed`, a node that rejoins at once would see its peers before the
/// application can subscribe.
#[tokio::test(start_paused = true)]
async fn a_subscription_from_the_start_sees_the_rejoined_members() {
    let (cluster, mut nodes) = apart(2, |_| ()).await;
    nodes[1].join(&address(&nodes[0])).await.unwrap();
    nodes[1].shutdown().await;
    let (node, mut notices) = Node::start_subscribed(cluster[1].options()).await.unwrap();
    nodes[1] = node;
    converged(ms(100), &nodes).await;
    let joined = async {
        loop {
            let received = notices.next().await.unwrap();
            let Received::Notice(notice) = received else {
                panic!("{received:?}")
            };
            if let Event::MemberJoined(member) = &notice.event {
                return member.name.clone();
            }
        }
    };
    let joined = within(ms(100), joined).await;
    assert_eq!(&joined, nodes[0].name());
}

#[tokio::test(start_paused = true)]
async fn a_node_rejoins_after_a_shutdown_but_not_after_a_leave() {
    let (cluster, mut nodes) = apart(2, |_| ()).await;
    nodes[1].join(&address(&nodes[0])).await.unwrap();
    let b = cluster[1].name();
    nodes[1].shutdown().await;
    all_hold(ms(100), &nodes[..1], &b, Some(MemberState::Left)).await;
    nodes[1] = restart(&cluster[1]).await;
    converged(ms(100), &nodes).await;

    // The rejoin ends shortly after all members are visible.
    let busy = LeaveError::Cluster(output::LeaveError::Busy);
    let left = async {
        while nodes[1].leave().await == Err(busy.clone()) {
            tokio::time::sleep(ms(1)).await;
        }
    };
    within(ms(100), left).await;
    let alone = nodes[1].view().cluster_id();
    nodes[1].shutdown().await;
    nodes[1] = restart(&cluster[1]).await;
    assert_eq!(
        nodes[1].view().cluster_id(),
        alone,
        "it remembers that it is alone"
    );
    assert_eq!((nodes[1].view().size(), nodes[0].view().size()), (1, 1));
}

#[tokio::test(start_paused = true)]
async fn an_incarnation_is_reserved_on_disk_before_its_use() {
    let cluster = hosts(1);
    let node = cluster[0].start().await.unwrap();
    let file = data_dir(&cluster[0]).join("state.json");
    for round in 0..600 {
        node.set_tags([("round".to_owned(), round.to_string())].into())
            .await
            .unwrap();
        let ceiling = ceiling(&file);
        let used = node.view().member(node.name()).unwrap().incarnation.0;
        assert!(used <= ceiling, "{used} is above {ceiling}");
    }
}

fn ceiling(file: &Path) -> u64 {
    let text = fs::read_to_string(file).unwrap();
    let after = text
        .split("\"incarnation_ceiling\":")
        .nth(1)
        .unwrap()
        .trim_start();
    after[..after.find(|c: char| !c.is_ascii_digit()).unwrap()]
        .parse()
        .unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_data_directory_serves_one_process_and_one_name() {
    let cluster = hosts(1);
    let node = cluster[0].start().await.unwrap();
    let second = cluster[0].start().await.unwrap_err();
    assert!(
        matches!(second, StartError::Store(StoreError::InUse { .. }))
            && second.to_string().contains("in this process")
            && second.to_string().ends_with("change Options::data_dir"),
        "{second}"
    );
    node.shutdown().await;
    let other = Options {
        name: name("b@127.0.0.1"),
        ..cluster[0].options()
    };
    let other = Node::start(other).await.unwrap_err();
    assert_matches!(
        other,
        StartError::Store(StoreError::OtherName { .. }),
        "{other}"
    );
    // The failed starts have left nothing behind that blocks the rightful node.
    cluster[0].start().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn callbacks_run_before_and_after_a_change() {
    let steps = Arc::new(AtomicUsize::new(0));
    let (prepared, resumed) = (steps.clone(), steps.clone());
    let callbacks = Callbacks::default()
        .on_prepare(move |_| {
            let steps = prepared.clone();
            async move { assert_eq!(steps.fetch_add(1, Ordering::SeqCst) % 2, 0) }
        })
        .on_resume(move |_, done| {
            let steps = resumed.clone();
            async move {
                assert!(done);
                assert_eq!(steps.fetch_add(1, Ordering::SeqCst) % 2, 1);
            }
        });
    let cluster = hosts(2);
    cluster[1].configure(|options| options.callbacks = callbacks);
    cluster.start().await.unwrap();
    let (a, b) = (cluster[0].node(), cluster[1].node());
    let ran = |times: usize| {
        let steps = steps.clone();
        async move {
            until(ms(100), "the callbacks ran", || {
                let ran = steps.load(Ordering::SeqCst);
                (ran != times).then(|| ran.to_string())
            })
            .await;
        }
    };
    b.join(&address(&a)).await.unwrap();
    ran(2).await;
    b.leave().await.unwrap();
    ran(4).await;
}
