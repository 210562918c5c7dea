//! The stream of services for tower's load balancers.

use std::assert_matches;

use convoke::{Node, ServiceError, StreamExt as _};
use tower::discover::Change::{Insert, Remove};

use crate::common::*;

#[tokio::test(start_paused = true)]
async fn endpoints_follow_a_member_and_end_with_their_node() {
    let cluster = hosts(2);
    let server = cluster[0].start().await.unwrap();
    // Not through its host, which would keep a handle.
    let client = Node::start(cluster[1].options()).await.unwrap();
    join_to_first(&[client.clone(), server.clone()]).await;
    let tags = [("role".into(), "web".into())].into();
    let mut endpoints = client.endpoints(tags, |it| it.tags().get("port")?.parse::<u16>().ok());
    let mut next = async || within(ms(500), endpoints.next()).await;
    let set = async |tag, value| drop(server.update_tags([(tag, Some(value))]).await.unwrap());
    set("role", "web").await;
    set("port", "80").await;
    assert_matches!(next().await, Some(Ok(Insert(name, 80))) if name == *server.name());
    set("port", "81").await;
    assert_matches!(next().await, Some(Ok(Remove(_))));
    assert_matches!(next().await, Some(Ok(Insert(_, 81))));
    server.enable_maintenance("").await.unwrap();
    assert_matches!(next().await, Some(Ok(Remove(_))));
    server.disable_maintenance().await.unwrap();
    assert_matches!(next().await, Some(Ok(Insert(_, 81))));
    server.shutdown().await;
    assert_matches!(next().await, Some(Ok(Remove(name))) if name == *server.name());
    drop(client);
    assert_matches!(next().await, Some(Err(ServiceError::Stopped)));
    // `Balance` goes on polling a stream that has ended.
    assert!(next().await.is_none() && next().await.is_none());
}
