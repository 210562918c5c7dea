//! A user event among Convoke processes, from the HTTP request to each node's event stream.

use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use convoke_benches::agent::cluster;
use tokio::io::{AsyncBufReadExt as _, BufReader};

use crate::arrivals::Arrivals;

pub(crate) const PROCESSES: usize = 64;

pub(crate) async fn measure(program: &Path, home: &Path) -> io::Result<Vec<Duration>> {
    let agents = cluster(program, home, PROCESSES, &["--http-listen", "off"]).await?;
    let arrivals = Arrivals::new(PROCESSES);
    for (node, agent) in agents.iter().enumerate() {
        let stream = agent.open("/v1/events?filter=user").await?;
        let (mut lines, observer) = (BufReader::new(stream).lines(), arrivals.observer(node));
        tokio::spawn(async move {
            while let Ok(Some(line)) = lines.next_line().await {
                observer.saw(line.trim_end_matches(['"', '}']));
            }
        });
    }
    let send = async |node: usize, name: &str| {
        let sent = Instant::now();
        agents[node]
            .send("POST", "/v1/user-events/bench", name)
            .await?;
        Ok(Some(sent))
    };
    arrivals.rounds(send).await
}
