//! Stalled clients and a scraper.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{interval, sleep};

use crate::harness::agent::{request, response};

const STALLED_CLIENTS: u32 = 1000;
/// The clients' first connections are spread over this period. An evicted client also waits this
/// long before it reconnects.
pub(super) const RAMP: Duration = Duration::from_secs(1);
const SCRAPE_INTERVAL: Duration = Duration::from_millis(100);

/// Runs until the set is dropped. A task ends only if a connection attempt or a scrape fails.
pub(super) fn start(address: SocketAddr) -> JoinSet<anyhow::Result<()>> {
    let mut tasks: JoinSet<_> = (0..STALLED_CLIENTS)
        .map(|n| stall(address, RAMP * n / STALLED_CLIENTS))
        .collect();
    tasks.spawn(scrape(address));
    tasks
}

async fn stall(address: SocketAddr, delay: Duration) -> anyhow::Result<()> {
    sleep(delay).await;
    loop {
        let mut stream = TcpStream::connect(address).await?;
        if stream
            .write_all(b"GET /v1/status HTTP/1.1\r\n")
            .await
            .is_ok()
        {
            let _evicted = stream.read_u8().await;
        }
        drop(stream);
        sleep(RAMP).await;
    }
}

async fn scrape(address: SocketAddr) -> anyhow::Result<()> {
    let mut ticks = interval(SCRAPE_INTERVAL);
    loop {
        ticks.tick().await;
        let stream = TcpStream::connect(address).await?;
        response(request(stream, "GET", "/metrics", "").await?).await?;
    }
}
