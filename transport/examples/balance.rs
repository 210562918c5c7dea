//! Balances requests with tower over the members that have the tag `role=web`, while servers join,
//! drain and crash: `cargo run -p convoke --features tower --example balance`.
#![allow(clippy::print_stdout)]

mod graceful;

use std::collections::BTreeMap;
use std::net::SocketAddr;

use convoke::discovery::{Seed, Static};
use convoke::{Bootstrap, EngineConfig, MemberView, Node, Options, Secret};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tower::balance::p2c::Balance;
use tower::load::{CompleteOnResponse, PendingRequestsDiscover};
use tower::{BoxError, Service as _, ServiceExt as _, service_fn};

const REQUESTS: usize = 100;

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    graceful::run(balance).await
}

async fn balance(nodes: &mut Vec<Node>) -> Result<(), BoxError> {
    let secret = Secret::generate();
    let client = start("client", &secret, Vec::new()).await?;
    nodes.push(client.clone());
    let web = BTreeMap::from([("role".to_owned(), "web".to_owned())]);
    let endpoints = client.endpoints(web.clone(), |member| {
        let port = member.tags().get("web_port")?.parse().ok()?;
        let address = SocketAddr::new(member.address.ip(), port);
        Some(service_fn(move |()| request(address)))
    });
    let loaded = PendingRequestsDiscover::new(endpoints, CompleteOnResponse::default());
    let mut balancer = Balance::new(loaded);

    let mut send_requests = async |event: &str, servers: usize| {
        // Wait until the client sees the change. A real client would send at any time, and retry
        // while a change is still spreading.
        let is_server = |it: &&MemberView| it.state.is_running() && it.tags().contains_key("role");
        let known = client.wait_for(|view| {
            view.uncertainty().is_none() && view.members().filter(is_server).count() == servers
        });
        known.await.ok_or("the client's node has stopped")?;
        let mut replies = BTreeMap::<String, usize>::new();
        for _ in 0..REQUESTS {
            let reply = balancer.ready().await?.call(()).await?;
            *replies.entry(reply).or_default() += 1;
        }
        println!("{event}: {replies:?}");
        Ok::<_, BoxError>(())
    };

    let mut held_tags = Vec::new();
    for name in ["web1", "web2", "web3"] {
        let node = start(name, &secret, vec![Seed::Address(client.gossip_address())]).await?;
        nodes.push(node.clone());
        let mut tags = web.clone();
        tags.insert("web_port".into(), serve(name).await?.to_string());
        held_tags.push(node.hold_tags(tags).await?);
    }
    send_requests("all have joined", 3).await?;
    drop(held_tags.remove(0));
    send_requests("web1 drains", 2).await?;
    nodes[2].abort();
    send_requests("web2 crashes", 1).await?;
    Ok(())
}

async fn start(name: &str, secret: &Secret, seeds: Vec<Seed>) -> Result<Node, BoxError> {
    let mut options = Options::new(format!("{name}@127.0.0.1").parse()?, secret.clone());
    options.listen = Some("127.0.0.1:0".parse()?);
    options.rpc_listen = options.listen;
    options.engine = EngineConfig::local();
    Ok(Node::start_discovering(options, Bootstrap::Expect(4), |_| Static::new(seeds)).await?)
}

/// Starts a server that replies with its name, and returns its port.
async fn serve(name: &'static str) -> Result<u16, BoxError> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let port = listener.local_addr()?.port();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let _ = stream.write_all(name.as_bytes()).await;
        }
    });
    Ok(port)
}

async fn request(server: SocketAddr) -> Result<String, BoxError> {
    let (mut stream, mut reply) = (TcpStream::connect(server).await?, String::new());
    stream.read_to_string(&mut reply).await?;
    Ok(reply)
}
