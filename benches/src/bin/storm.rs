//! The storm benchmark: events that hit a whole fleet, in virtual time.

fn main() -> anyhow::Result<()> {
    convoke_benches::storm::main()
}
