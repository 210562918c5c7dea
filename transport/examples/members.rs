//! Lists the running members, and again after each change. This is the first program of
//! `docs/embedding.md`: `cargo run -p convoke --example members NAME [SEED]...`.
#![allow(clippy::print_stdout)]

use convoke::{Bootstrap, Node, Options, Secret, View, discovery::Static};
use tokio::signal::unix::{SignalKind, signal};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut args = std::env::args().skip(1);
    let name = args.next().ok_or("expected NAME@HOST and its seeds")?;
    let seeds: Vec<_> = args.map(|seed| seed.parse()).collect::<Result<_, _>>()?;
    let (secret, _) = Secret::load_or_create("state/secret".as_ref())?;
    let mut options = Options::new(name.parse()?, secret);
    options.engine.quorum = convoke::QuorumRule::None;
    let node = Node::start_discovering(options, Bootstrap::Alone, |_| Static::new(seeds)).await?;
    let running = |view: &View| -> Vec<String> {
        let members = view.members().filter(|member| member.state.is_running());
        members.map(|member| member.name.to_string()).collect()
    };
    loop {
        let members = running(&node.view());
        println!("members: {}", members.join(", "));
        tokio::select! {
            Some(_) = node.wait_for(|view| running(view) != members) => {}
            _ = terminate.recv() => break,
            _ = tokio::signal::ctrl_c() => break,
        }
    }
    node.shutdown().await; // Without this, the others would report a crash.
    Ok(())
}
