//! Real servers for tests to start, kill and restart.

mod authority;
mod dnsmasq;
pub mod epmd;
mod etcd;
mod haproxy;
mod kubernetes;
mod nginx;
mod process;
mod relay;

pub use authority::{Authority, Issued};
pub use dnsmasq::Dnsmasq;
pub use etcd::{Etcd, EtcdTls};
pub use haproxy::Haproxy;
pub use kubernetes::{Kubernetes, Pod};
pub use nginx::Nginx;
pub use process::Process;
pub use relay::Relay;

/// The environment of programs in Go. With the default settings, they spend up to a third of their time
/// collecting garbage.
pub const GO_SETTINGS: [(&str, &str); 2] = [("GOGC", "400"), ("GOMAXPROCS", "1")];
