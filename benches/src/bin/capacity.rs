//! The capacity benchmark: one agent among many synthetic members.

fn main() -> anyhow::Result<()> {
    convoke_benches::capacity::main()
}
