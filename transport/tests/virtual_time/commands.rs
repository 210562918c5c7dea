//! Commands get the right reply when they overlap, or when a callback fails.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use std::future::{Ready, pending};

use convoke::{Callbacks, Change, LeaveError, MemberState};

use crate::common::*;

#[tokio::test(start_paused = true)]
async fn a_shutdown_does_not_take_the_reply_of_a_leave() {
    let (cluster, nodes) = fleet(2, |_| ()).await;
    // The peer never acknowledges the leave, so the leave lasts for all of `leave_linger`.
    cluster.faults().silence(nodes[1].gossip_address());
    let shutdown = async {
        all_hold(
            ms(100),
            &nodes[..1],
            nodes[0].name(),
            Some(MemberState::Left),
        )
        .await;
        nodes[0].shutdown().await;
    };
    assert_eq!(tokio::join!(nodes[0].leave(), shutdown).0, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn a_leave_that_a_shutdown_overtakes_does_not_report_success() {
    let callbacks = Callbacks::default().on_prepare(|change| async move {
        if change == Change::Leave {
            pending::<()>().await;
        }
    });
    let (_cluster, nodes) = fleet(2, |options| options.callbacks = callbacks.clone()).await;
    let (left, ()) = tokio::join!(biased; nodes[0].leave(), nodes[0].shutdown());
    assert_eq!(left, Err(LeaveError::Stopped));
}

#[tokio::test(start_paused = true)]
async fn a_callback_that_panics_before_it_returns_a_future_blocks_nothing() {
    let (report, mut resumed) = tokio::sync::mpsc::channel(2);
    let callbacks = Callbacks::default()
        .on_prepare(|_| -> Ready<()> { panic_quietly() })
        .on_resume(move |change, _| {
            report.try_send(change).unwrap();
            async {}
        });
    let changes = async {
        let (_cluster, nodes) = fleet(2, |options| options.callbacks = callbacks.clone()).await;
        nodes[1].leave().await.unwrap();
        [resumed.recv().await, resumed.recv().await]
    };
    assert_eq!(
        within(ms(100), changes).await,
        [Some(Change::Join), Some(Change::Leave)]
    );
}
