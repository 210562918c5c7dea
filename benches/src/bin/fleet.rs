//! The fleet benchmark: one process per node.

fn main() -> anyhow::Result<()> {
    convoke_benches::fleet::main()
}
