//! The stream of services for tower's load balancers.

use convoke::{ServiceError, StreamExt as _};
use tower::discover::Change::{Insert, Remove};

use super::in_time;
use crate::common::fleet;

#[tokio::test]
async fn endpoints_follow_a_member_and_end_with_their_node() {
    let mut nodes = fleet(2, |_| ()).await;
    let (server, client) = (nodes.pop().unwrap(), nodes.pop().unwrap());
    let tags = [("role".into(), "web".into())].into();
    let mut endpoints = client.endpoints(tags, |it| it.tags().get("port")?.parse::<u16>().ok());
    let mut next = async || in_time(endpoints.next()).await;
    let set = async |tag, value| drop(server.update_tags([(tag, Some(value))]).await.unwrap());
    set("role", "web").await;
    set("port", "80").await;
    assert!(matches!(next().await, Some(Ok(Insert(name, 80))) if name == *server.name()));
    set("port", "81").await;
    assert!(matches!(next().await, Some(Ok(Remove(_)))));
    assert!(matches!(next().await, Some(Ok(Insert(_, 81)))));
    server.shutdown().await;
    assert!(matches!(next().await, Some(Ok(Remove(name))) if name == *server.name()));
    drop(client);
    assert!(matches!(next().await, Some(Err(ServiceError::Stopped))));
    // `Balance` goes on polling a stream that has ended.
    assert!(next().await.is_none() && next().await.is_none());
}
