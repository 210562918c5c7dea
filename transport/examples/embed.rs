//! Three nodes in one process form a cluster: `cargo run -p convoke --example embed`.
#![allow(clippy::print_stdout)]

mod graceful;

use convoke::discovery::{Seed, Static};
use convoke::{Bootstrap, Node, Options, Secret};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    graceful::run(form_cluster).await
}

async fn form_cluster(nodes: &mut Vec<Node>) -> Result<(), Box<dyn std::error::Error>> {
    let secret = Secret::generate(); // Real nodes share a file: Secret::load(path).
    let mut seeds = Vec::new();
    for name in ["app1@127.0.0.1", "app2@127.0.0.1", "app3@127.0.0.1"] {
        let mut options = Options::new(name.parse()?, secret.clone());
        options.listen = Some("127.0.0.1:0".parse()?); // A free port, not the one the name implies.
        let strategy = Static::new(seeds.clone());
        let node = Node::start_discovering(options, Bootstrap::Expect(3), |_| strategy).await?;
        println!("{name} has started; quorum: {}", node.view().quorum());
        seeds.push(Seed::Address(node.gossip_address()));
        nodes.push(node);
    }
    let formed = nodes[0].wait_for(|view| view.size() == 3 && view.quorum());
    for member in formed.await.ok_or("the node has stopped")?.members() {
        println!("{} at {} is {}", member.name, member.address, member.state);
    }
    nodes[2].shutdown().await;
    nodes[0].wait_for(|view| view.size() == 2).await;
    println!("app1 saw app3 leave");
    Ok(())
}
