//! The arguments of `convoke demo`.

use std::net::SocketAddr;

use clap::Args;

#[derive(Clone, Debug, Args)]
pub(crate) struct DemoArgs {
    /// Number of nodes, 4 to 128
    #[arg(long, value_name = "N", default_value_t = 16, value_parser = clap::value_parser!(u16).range(4..=128))]
    pub(crate) nodes: u16,
    /// Keep the cluster running behind the web dashboard, with controls to kill, partition and heal
    #[arg(long)]
    pub(crate) serve: bool,
    /// Dashboard address, as IP:PORT [default: 127.0.0.1:18084, or a free port if that is taken]
    #[arg(long, value_name = "ADDR", requires = "serve")]
    pub(crate) http_listen: Option<SocketAddr>,
}
