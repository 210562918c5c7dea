//! A running cluster keeps its quorum and its leader, whoever arrives.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::io::IoSliceMut;
use std::time::Duration;

use convoke::discovery::{Seed, WatchOptions};
use convoke::elections::LEASE_DEFAULT;
use convoke::testing::{Cluster, Host};
use convoke::{Bootstrap, Node, Peer};
use futures_util::future::join_all;
use quinn::udp::RecvMeta;
use tokio::time::{sleep, timeout};

use super::removal::is_withdrawn;
use super::{PATIENCE, Setup, is_ready, job, settle};
use crate::common::{address, bind, ms, secs, stored_fleet, within};

/// The documented ways in which a removed host comes back.
#[derive(Clone, Copy, Debug)]
pub(super) enum Way {
    Join,
    EnableDiscovery,
    EmptyDisk,
    /// On an empty disk, after the package has started the node with the defaults.
    Defaults,
}

impl Way {
    pub(super) const ALL: [Self; 4] = [
        Self::Join,
        Self::EnableDiscovery,
        Self::EmptyDisk,
        Self::Defaults,
    ];

    /// Erases the disk and runs the defaults, if this way does. A node with the defaults is a cluster
    /// that any new node may join, so this precedes all starts.
    pub(super) async fn prepare(self, host: &Host) {
        if matches!(self, Self::EmptyDisk | Self::Defaults) {
            host.erase();
        }
        if matches!(self, Self::Defaults) {
            run_with_defaults(host, secs(7)).await;
        }
    }

    /// Brings back a prepared host that was removed while it was off. `member` must be one of its seeds.
    pub(super) async fn bring_back(self, host: &Host, member: &Node) {
        let node = host.start().await.unwrap();
        if matches!(self, Self::EmptyDisk | Self::Defaults) {
            return;
        }
        within(PATIENCE, node.wait_for(is_withdrawn)).await;
        match self {
            Self::Join => _ = node.join(&address(member)).await.unwrap(),
            _ => node.set_discovery(true).await,
        }
    }
}

/// Runs the host's node for a while as a cluster of one, with the secret but without discovery.
pub(super) async fn run_with_defaults(host: &Host, time: Duration) {
    let start = async |mut options: convoke::Options| {
        (options.discovery, options.bootstrap) = (false, Bootstrap::Alone);
        Node::start(options).await
    };
    host.start_with(start).await.unwrap();
    sleep(time).await;
    host.stop().await;
}

/// Runs `arrival`, and checks all the time that the nodes that run now keep their cluster ID, their
/// quorum, a key and a leader, and that no other node with discovery is ready without the key.
pub(super) async fn undisturbed(
    cluster: &Cluster,
    staying: &[Node],
    setup: Setup,
    arrival: impl Future<Output = ()>,
) {
    let (first, id) = (&staying[0], staying[0].view().cluster_id());
    first.kv().put("k", "v").await.unwrap();
    // The members learn that the cluster has keys.
    sleep(ms(200)).await;
    let leadership = match setup.elects() {
        true => Some(
            within(PATIENCE, first.campaign(&job(), LEASE_DEFAULT))
                .await
                .unwrap(),
        ),
        false => None,
    };
    let watch = async {
        loop {
            for node in staying {
                assert_eq!(node.view().cluster_id(), id, "{node:?} has moved");
                assert!(
                    is_ready(node),
                    "{node:?}: {:?}",
                    node.view().quorum_status().awaited()
                );
            }
            assert!(
                leadership.iter().all(|it| it.is_valid()),
                "the leader has ended"
            );
            for node in cluster
                .nodes()
                .iter()
                .filter(|it| it.discovery_enabled() && is_ready(it))
            {
                assert!(
                    node.stats().services.kv_keys > 0,
                    "{node:?} is ready without the key, and lists {:?}",
                    node.view().running().collect::<Vec<_>>()
                );
            }
            sleep(ms(10)).await;
        }
    };
    tokio::select! {
        () = watch => {}
        () = arrival => {}
    }
    drop(leadership);
    // Lets the release reach the voters.
    sleep(ms(20)).await;
}

/// Powers off all hosts but the first, and recovers that one with `force-leave`.
async fn lose_all_but_the_first(cluster: &Cluster) -> Node {
    let (survivor, lost) = (cluster[0].node(), &cluster.hosts()[1..]);
    join_all(lost.iter().map(Host::power_off)).await;
    sleep(secs(15)).await;
    for host in lost {
        survivor
            .remove_member_without_quorum(&host.name())
            .await
            .unwrap();
    }
    settle(cluster).await;
    survivor
}

/// Cluster IDs are random and break ties, so each way is taken several times.
#[tokio::test(start_paused = true)]
async fn a_removed_host_joins_the_survivor_and_the_other_removal_stays() {
    for way in Way::ALL.repeat(4) {
        let cluster = Setup::Seeds.running(3).await;
        let survivor = [lose_all_but_the_first(&cluster).await];
        cluster.configure(|options| options.bootstrap = Bootstrap::JoinOnly);
        let arrival = async {
            way.prepare(&cluster[1]).await;
            way.bring_back(&cluster[1], &survivor[0]).await;
            cluster.converged(secs(2)).await.unwrap();
        };
        undisturbed(&cluster, &survivor, Setup::Seeds, arrival).await;
        let removed = cluster[2].start().await.unwrap();
        sleep(secs(15)).await;
        super::removal::assert_shut_out(&removed);
    }
}

/// Such nodes weigh as much as the survivor. The survivor's discovery alone has to bring them in.
#[tokio::test(start_paused = true)]
async fn new_nodes_that_have_met_each_other_join_the_survivor() {
    for _ in 0..8 {
        let cluster = Setup::Seeds.running(3).await;
        let (survivor, new) = (
            [lose_all_but_the_first(&cluster).await],
            &cluster.hosts()[1..],
        );
        cluster.cut_off([0]);
        for (host, other) in new.iter().zip(new.iter().rev()) {
            host.erase();
            run_with_defaults(host, ms(10)).await;
            host.configure(|options| options.bootstrap = Bootstrap::JoinOnly);
            host.set_seeds(vec![Seed::Name(other.name())]);
            host.start().await.unwrap();
        }
        within(PATIENCE, new[0].node().wait_for(|view| view.size() == 2)).await;
        // A node that is still fetching the member list does not move.
        sleep(secs(2)).await;
        let arrival = async {
            cluster.heal();
            cluster.converged(secs(2)).await.unwrap();
        };
        undisturbed(&cluster, &survivor, Setup::Seeds, arrival).await;
    }
}

/// The first node has no discovery, and is the only seed of the others.
#[tokio::test(start_paused = true)]
async fn a_replaced_first_node_without_seeds_joins_those_that_list_it() {
    for size in [2, 3, 5].repeat(3) {
        let cluster = Cluster::new(size);
        cluster.set_seeds([0]);
        cluster[0].configure(|options| {
            (options.discovery, options.bootstrap) = (false, Bootstrap::Alone);
        });
        cluster.start().await.unwrap();
        settle(&cluster).await;
        cluster[0].stop().await;
        cluster[0].erase();
        let arrival = async {
            cluster[0].start().await.unwrap();
            // One discovery interval, because a node that has a cluster answers no probe.
            cluster.converged(secs(7)).await.unwrap();
        };
        undisturbed(&cluster, &cluster.nodes(), Setup::Seeds, arrival).await;
        assert!(cluster[0].node().kv().get("k").await.unwrap().is_some());
    }
}

/// The members still list the crashed process, so they do not dial its successor as their seed.
#[tokio::test(start_paused = true)]
async fn the_only_seed_returns_at_once_on_an_empty_disk_to_a_cluster_with_a_random_id() {
    let (cluster, nodes) = stored_fleet(4).await;
    Setup::ExpectOne.apply(&cluster, 1);
    cluster[0].power_off().await;
    cluster[0].erase();
    let arrival = async {
        cluster[0].start().await.unwrap();
        cluster.converged(secs(2)).await.unwrap();
    };
    undisturbed(&cluster, &nodes[1..], Setup::ExpectOne, arrival).await;
}

#[tokio::test(start_paused = true)]
async fn a_running_node_still_joins_a_waiting_one_by_command() {
    let cluster = Cluster::new(2);
    cluster.set_seeds([]);
    cluster[1].configure(|options| options.bootstrap = Bootstrap::Expect(3));
    cluster.start().await.unwrap();
    cluster[0]
        .node()
        .join(&Peer::Name(cluster[1].name()))
        .await
        .unwrap();
    cluster.converged(secs(2)).await.unwrap();
}

/// The members know only the addresses, and their next discovery pass is minutes away.
#[tokio::test(start_paused = true)]
async fn seeds_that_return_under_new_names_hear_from_their_cluster() {
    let cluster = Setup::Expect.running(5).await;
    let (seeds, members) = cluster.hosts().split_at(3);
    let addresses = Vec::from_iter(
        seeds
            .iter()
            .map(|it| Seed::Address(it.node().gossip_address())),
    );
    cluster
        .hosts()
        .iter()
        .for_each(|host| host.set_seeds(addresses.clone()));
    for host in members {
        host.stop().await;
        let node = host.start_with(Node::start).await.unwrap();
        let options = WatchOptions {
            interval: secs(300),
            ..WatchOptions::default()
        };
        node.discover_with(host.discovery(), options);
        settle(&cluster).await;
    }
    for host in seeds {
        host.stop().await;
        host.erase();
        host.configure(|it| it.name = format!("new@{}", it.name.host()).parse().unwrap());
    }
    sleep(secs(60)).await;
    let arrival = async {
        cluster.start().await.unwrap();
        cluster.converged(secs(2)).await.unwrap();
    };
    undisturbed(&cluster, &cluster.nodes(), Setup::Expect, arrival).await;
}

#[tokio::test(start_paused = true)]
async fn a_cluster_sends_a_missing_seed_four_small_probes_a_second() {
    for size in [2, 5] {
        let cluster = Setup::Seeds.running(size).await;
        let address = cluster[0].node().gossip_address();
        cluster[0].stop().await;
        sleep(secs(5)).await;
        let (socket, mut copies) = (bind(&cluster[0], address).unwrap(), BTreeMap::new());
        let mut sources = BTreeMap::new();
        let count = async {
            loop {
                let (mut packet, mut meta) = ([0; 1500], [RecvMeta::default()]);
                let mut buffers = [IoSliceMut::new(&mut packet)];
                poll_fn(|context| socket.poll_recv(context, &mut buffers, &mut meta))
                    .await
                    .unwrap();
                *copies.entry(packet[..meta[0].len].to_vec()).or_insert(0) += 1;
                sources.insert(packet[..meta[0].len].to_vec(), meta[0].addr);
            }
        };
        let _ = timeout(secs(20), count).await;
        // The probe that precedes a dial is sent three times, though the count may cut one short.
        copies.retain(|packet, copies| packet.len() == 45 && *copies == 1);
        assert!(
            (79..=85).contains(&copies.len()),
            "{size} hosts: {}",
            copies.len()
        );
        let mut probes = BTreeMap::new();
        for packet in copies.keys() {
            *probes.entry(sources[packet]).or_insert(0) += 1;
        }
        let from_kept_sockets: usize = probes.values().filter(|&&count| count > 1).sum();
        assert!(from_kept_sockets >= 79, "{probes:?}");
    }
}
