//! Pages of keys, as the agent reads them for a listing.

use std::num::NonZeroUsize;

use convoke::services::{Cursor, Page, Selection};
use convoke::{Key, Node};
use fastrand::Rng;
use tokio::time::sleep;

use super::keys::owned;
use crate::common::*;

fn start() -> Cursor {
    Cursor::Name("".into())
}

async fn read(node: &Node, page: &mut Page) -> Vec<Key> {
    let mut keys = Vec::new();
    while let Some(entry) = page.next(node.kv().stale()).await.unwrap() {
        keys.push(entry.key().clone());
    }
    keys
}

/// Asserts that the pages add up to the list, and that each has its length as the total.
async fn compare(node: &Node, selection: &Selection, limit: Option<NonZeroUsize>) {
    let kv = node.kv().stale();
    let listed = kv.list(&selection.prefix).await.unwrap();
    let mut expected: Vec<_> = listed.iter().map(|it| it.key().clone()).collect();
    expected.retain(|key| selection.owner.is_none() || key.owner == selection.owner);
    let mut found = Vec::new();
    let mut after = Some(start());
    while let Some(cursor) = after {
        let mut page = kv.page(selection.clone(), cursor, limit).await.unwrap();
        assert_eq!(page.total, expected.len(), "{selection:?}");
        let keys = read(node, &mut page).await;
        let rest = expected.len() - found.len();
        assert_eq!(keys.len(), limit.map_or(rest, |it| it.get().min(rest)));
        assert_eq!(
            page.last.as_ref(),
            keys.last().filter(|_| keys.len() < rest)
        );
        found.extend(keys);
        after = page.last.map(Cursor::Entry);
    }
    assert_eq!(found, expected, "{selection:?}");
}

/// The selection stays for many steps, so that a total that is kept for too long shows.
#[tokio::test(start_paused = true)]
async fn pages_add_up_to_the_list_through_writes_and_restarts_of_owners() {
    for seed in history_seeds(4) {
        let mut rng = Rng::with_seed(seed);
        let (cluster, nodes) = stored_fleet(3).await;
        let selection = Selection {
            prefix: ["", "a/"][seed as usize % 2].into(),
            owner: (seed % 4 >= 2).then(|| nodes[1].name().clone()),
            is_owned: None,
        };
        for _ in 0..60 {
            let node = cluster[rng.usize(..2)].node();
            let name = format!("{}/{}", rng.char('a'..='b'), rng.u8(..4));
            let key = if rng.bool() {
                owned(&node, &name)
            } else {
                name.into()
            };
            match rng.u8(..12) {
                0 => {
                    cluster[1].stop().await;
                    sleep(secs(1)).await;
                    compare(&nodes[0], &selection, None).await;
                    assert!(cluster[1].start().await.unwrap().ready().await);
                }
                1..4 => drop(node.kv().delete(key).await.unwrap()),
                _ => node.kv().put(key, "v").await.unwrap(),
            }
            sleep(secs(2)).await;
            compare(&nodes[0], &selection, NonZeroUsize::new(rng.usize(..4))).await;
        }
        cluster.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_page_has_each_lasting_key_once_beside_writes() {
    let (_cluster, nodes) = fleet(1, |_| ()).await;
    let kv = nodes[0].kv();
    let key = |n: usize| format!("k{n:02}");
    // Four of these fill a chunk.
    let value = || vec![0_u8; Page::BYTES_MAX / 4];
    let even = (0..40).step_by(2).map(|n| (key(n), value()));
    kv.put_all(even).await.unwrap();
    let limit = NonZeroUsize::new(15);
    let mut page = kv.page(Selection::default(), start(), limit).await.unwrap();
    assert_eq!((page.total, &page.last), (20, &Some(key(28).into())));
    let mut found = Vec::new();
    while let Some(entry) = page.next(kv).await.unwrap() {
        let n: usize = entry.key().name[1..].parse().unwrap();
        // The cursor's own key disappears, one arrives behind it, and one ahead is overwritten.
        kv.delete(key(n)).await.unwrap();
        kv.put(key(n.saturating_sub(1)), "").await.unwrap();
        kv.put(key(n + 2), value()).await.unwrap();
        found.push(n);
    }
    assert!(found.iter().copied().eq((0..=28).step_by(2)), "{found:?}");
}
