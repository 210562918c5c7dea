//! Whether a node may answer: while it fetches the keys, lacks quorum, or knows of keys that it has not received.

use std::collections::BTreeMap;
use std::time::Duration;

use convoke_core::services::{
    ClusterView, Denial, Evidence, Key, Lack, Need, Payload, Phase, Selection, Services,
};
use convoke_core::{NodeName, Uncertainty};

use crate::cluster::{Cluster, secs};
use crate::lifecycle::with_keys;

const STEP: Duration = Duration::from_millis(100);
const LACKS_KEYS: Denial = Denial::Wait(Lack::Keys);

#[derive(Clone, Copy, PartialEq)]
enum Member {
    Holder,
    FailedHolder,
    WithoutKeys,
    Waiting,
}

/// What a driver would show of the other members, and of the node's quorum.
#[derive(Clone, Default)]
pub(crate) struct View {
    has_quorum: bool,
    is_down: bool,
    is_removed: bool,
    members: BTreeMap<NodeName, Member>,
}

impl View {
    fn with_quorum(members: &[(usize, Member)]) -> Self {
        Self {
            has_quorum: true,
            members: members.iter().map(|&(n, it)| (name(n), it)).collect(),
            ..Self::default()
        }
    }

    fn among(&self, kinds: &'static [Member]) -> impl Iterator<Item = &NodeName> {
        let members = self.members.iter().filter(|(_, it)| kinds.contains(it));
        members.map(|(name, _)| name)
    }
}

impl ClusterView for View {
    fn has_quorum(&self) -> bool {
        self.has_quorum
    }

    fn is_down(&self) -> bool {
        self.is_down
    }

    fn is_removed(&self) -> bool {
        self.is_removed
    }

    fn has_running_holder(&self) -> bool {
        self.among(&[Member::Holder]).next().is_some()
    }

    fn lists_holder(&self) -> bool {
        self.holders().next().is_some()
    }

    fn holders(&self) -> impl Iterator<Item = &NodeName> {
        self.among(&[Member::Holder, Member::FailedHolder])
    }

    fn runs_without_keys(&self, name: &NodeName) -> bool {
        matches!(
            self.members.get(name),
            Some(Member::WithoutKeys | Member::Waiting)
        )
    }

    fn waiting_members(&self) -> impl Iterator<Item = &NodeName> {
        self.among(&[Member::Waiting])
    }
}

fn name(node: usize) -> NodeName {
    format!("n{node}@10.0.0.1").parse().unwrap()
}

/// One turn of the first node's driver.
fn show(cluster: &mut Cluster, view: &View) {
    cluster.act(0, |it, _| it.review_evidence(view, it.evidence().has_files));
    cluster.act(0, |it, now| {
        it.assess(view);
        it.advance_waivers(now.instant, view);
    });
}

fn run(cluster: &mut Cluster, view: &View, time: Duration) {
    show(cluster, view);
    for _ in 0..time.as_millis() / STEP.as_millis() {
        cluster.run(STEP);
        show(cluster, view);
    }
}

fn reach(cluster: &mut Cluster) {
    cluster.act(0, |it, _| it.set_uncertainty(None));
}

/// Whether the key has a value on the first node.
fn get(cluster: &Cluster, key: impl Into<Key>) -> Result<bool, Denial> {
    let services = cluster.services(0);
    let key = key.into();
    let entry = services.try_get(&key, services.need_to_get(&key));
    entry.map(|entry| entry.is_some())
}

fn put(cluster: &mut Cluster, key: &str, need: Need) -> Result<(), Denial> {
    let value = Some(Payload::from("value"));
    cluster.act(0, |it, now| {
        it.try_write(now, key.into(), value, need).map(drop)
    })
}

fn send(cluster: &mut Cluster, need: Need) -> Result<(), Denial> {
    cluster.act(0, |it, now| {
        it.try_send_event(now, "test", "".into(), need).map(drop)
    })
}

/// The first of three nodes has restarted alone, with the key `k0` and its own key `load`.
fn restarted(evidence: Evidence) -> Cluster {
    let mut cluster = with_keys(3, 1, 1);
    cluster.put(0, Key::owned(&name(0), "load"), "1");
    (0..3).for_each(|node| cluster.kill(node));
    cluster.start(0);
    cluster.act(0, |it, _| {
        it.restore_membership();
        it.restore_evidence(evidence);
    });
    cluster
}

/// The first of three nodes has lost its disk, and lists the two holders, which do not answer.
fn fetching() -> (Cluster, View) {
    let mut cluster = with_keys(3, 1, 1);
    cluster.broken = vec![[0, 1], [0, 2]];
    cluster.kill(0);
    cluster.replace(0);
    cluster.run(secs(4));
    reach(&mut cluster);
    assert_eq!(cluster.phase(0), Phase::Synchronizing);
    let view = View::with_quorum(&[(1, Member::Holder), (2, Member::Holder)]);
    (cluster, view)
}

/// The first node of a cluster that has quorum, and no running holder.
fn without_holder() -> Cluster {
    let mut cluster = Cluster::new(3, 1, |_| ());
    reach(&mut cluster);
    cluster
}

#[test]
fn a_first_read_waits_for_the_keys_and_for_the_member_list() {
    let (mut cluster, view) = fetching();
    run(&mut cluster, &view, secs(20));
    assert_eq!(get(&cluster, "k0"), Err(LACKS_KEYS));
    assert_eq!(
        cluster.services(0).try_get(&"k0".into(), Need::Nothing),
        Ok(None)
    );
    assert_eq!(
        put(&mut cluster, "k0", Need::LastKnownKeys),
        Err(LACKS_KEYS)
    );
    assert_eq!(send(&mut cluster, Need::Quorum), Ok(()));

    cluster.broken.clear();
    run(&mut cluster, &view, secs(5));
    assert_eq!(get(&cluster, "k0"), Ok(true));
    assert_eq!(get(&cluster, "absent"), Ok(false));
    assert_eq!(*cluster.services(0).evidence(), Evidence::default());

    cluster.act(0, |it, _| it.set_uncertainty(Some(Uncertainty::NotReached)));
    assert_eq!(get(&cluster, "absent"), Err(LACKS_KEYS));
}

#[test]
fn a_member_without_quorum_serves_after_two_seconds_and_reads_stored_keys_after_ten() {
    let mut cluster = restarted(Evidence::default());
    let view = View::default();
    run(&mut cluster, &view, secs(2) - STEP);
    assert!(!cluster.services(0).access().may_serve());
    assert_eq!(get(&cluster, Key::owned(&name(0), "load")), Ok(true));
    assert_eq!(
        put(&mut cluster, "k0", Need::KeysAndQuorum),
        Err(LACKS_KEYS)
    );
    assert_eq!(
        put(&mut cluster, "k0", Need::LastKnownKeys),
        Err(LACKS_KEYS)
    );

    run(&mut cluster, &view, STEP);
    assert!(cluster.services(0).access().may_serve());
    let no_quorum = Denial::Wait(Lack::Quorum);
    assert_eq!(put(&mut cluster, "k0", Need::KeysAndQuorum), Err(no_quorum));
    assert_eq!(put(&mut cluster, "k0", Need::LastKnownKeys), Ok(()));

    run(&mut cluster, &view, secs(8) - STEP);
    assert_eq!(get(&cluster, "k0"), Err(LACKS_KEYS));
    run(&mut cluster, &view, STEP);
    assert_eq!(get(&cluster, "k0"), Ok(true));
    assert_eq!(get(&cluster, "absent"), Err(LACKS_KEYS));
    let listing = (cluster.services(0)).check_listing(&Selection::default(), Need::Keys);
    assert_eq!(listing, Err(LACKS_KEYS));
    assert_eq!(cluster.services(0).waivers_deadline(), None);
}

#[test]
fn a_node_that_has_never_been_a_member_does_not_serve_for_lack_of_quorum() {
    let mut cluster = Cluster::new(3, 1, |_| ());
    (0..3).for_each(|node| cluster.kill(node));
    cluster.replace(0);
    run(&mut cluster, &View::default(), secs(60));
    assert!(!cluster.services(0).access().may_serve());
    assert_eq!(
        put(&mut cluster, "key", Need::LastKnownKeys),
        Err(LACKS_KEYS)
    );
}

#[test]
fn any_evidence_stops_a_write_without_quorum_and_a_file_also_stops_a_read() {
    for has_files in [false, true] {
        let mut cluster = restarted(Evidence {
            holders: (!has_files).then(|| name(1)).into_iter().collect(),
            has_files,
            waiting_member: None,
        });
        run(&mut cluster, &View::default(), secs(20));
        assert!(!cluster.services(0).holds_keys());
        assert_eq!(
            put(&mut cluster, "k0", Need::LastKnownKeys),
            Err(LACKS_KEYS)
        );
        assert_eq!(get(&cluster, "k0").is_err(), has_files);
    }
}

#[test]
fn a_fetch_of_thirty_seconds_makes_a_node_unready_while_it_has_quorum() {
    let (mut cluster, view) = fetching();
    let is_unready = |cluster: &Cluster| cluster.services(0).is_unready();
    run(&mut cluster, &view, secs(30) - STEP);
    assert!(!is_unready(&cluster));
    run(&mut cluster, &view, STEP);
    assert!(is_unready(&cluster));

    let without_quorum = View {
        has_quorum: false,
        ..view.clone()
    };
    run(&mut cluster, &without_quorum, secs(2));
    assert!(!is_unready(&cluster));
    show(&mut cluster, &view);
    assert!(is_unready(&cluster));

    cluster.act(0, Services::drain);
    run(&mut cluster, &without_quorum, secs(5));
    assert!(is_unready(&cluster), "a stopping node announces no change");
}

/// The driver shows the members at intervals, so a holder can join and fail between two of them.
#[test]
fn a_holder_that_was_never_seen_running_is_awaited() {
    let mut cluster = without_holder();
    let view = View::with_quorum(&[(9, Member::FailedHolder)]);
    run(&mut cluster, &view, secs(20));
    assert_eq!(get(&cluster, "key"), Err(LACKS_KEYS));
    assert!(cluster.services(0).lacks_keys());
}

#[test]
fn a_holder_is_awaited_until_it_is_removed_or_runs_without_keys_or_the_node_moves() {
    for end in ["removed", "erased", "moved"] {
        let mut cluster = without_holder();
        let mut view = View::with_quorum(&[(9, Member::FailedHolder)]);
        assert_eq!(get(&cluster, "key"), Ok(false));

        show(&mut cluster, &View::with_quorum(&[(9, Member::Holder)]));
        assert_eq!(get(&cluster, "key"), Err(LACKS_KEYS));
        assert!(!cluster.services(0).lacks_keys());
        show(&mut cluster, &view);
        view.members.clear();
        run(&mut cluster, &view, secs(20));
        assert_eq!(get(&cluster, "key"), Err(LACKS_KEYS), "it was only reaped");
        assert!(cluster.services(0).lacks_keys());

        show(&mut cluster, &View::with_quorum(&[(9, Member::Holder)]));
        assert!(
            cluster.services(0).lacks_keys(),
            "the keys have not arrived"
        );

        match end {
            "removed" => cluster.act(0, |it, _| it.forget_holders(&[name(9)])),
            "erased" => view = View::with_quorum(&[(9, Member::WithoutKeys)]),
            _ => cluster.act(0, Services::change_cluster),
        }
        cluster.detect();
        run(&mut cluster, &view, secs(4));
        assert_eq!(get(&cluster, "key"), Ok(false), "{end}");
        assert!(!cluster.services(0).lacks_keys(), "{end}");
    }
}

#[test]
fn eight_holders_are_remembered_and_a_removed_one_is_replaced() {
    let mut cluster = without_holder();
    let holders: Vec<_> = (10..20).map(|n| (n, Member::Holder)).collect();
    let remembered = |cluster: &Cluster| cluster.services(0).evidence().holders.clone();
    show(&mut cluster, &View::with_quorum(&holders));
    assert_eq!(remembered(&cluster), (10..18).map(name).collect());
    cluster.act(0, |it, _| it.forget_holders(&[name(10)]));
    show(&mut cluster, &View::with_quorum(&holders[1..]));
    assert_eq!(remembered(&cluster), (11..19).map(name).collect());
}

#[test]
fn a_node_waits_with_a_waiting_member_but_does_not_pass_that_on() {
    let mut cluster = without_holder();
    run(
        &mut cluster,
        &View::with_quorum(&[(1, Member::Waiting)]),
        secs(20),
    );
    assert_eq!(get(&cluster, "key"), Err(LACKS_KEYS));
    assert_eq!(cluster.services(0).evidence().waiting_member, Some(name(1)));
    assert!(!cluster.services(0).lacks_keys());
    show(
        &mut cluster,
        &View::with_quorum(&[(1, Member::WithoutKeys)]),
    );
    assert_eq!(get(&cluster, "key"), Ok(false));
}

#[test]
fn a_node_that_is_out_of_contact_does_not_deny_the_keys_of_other_owners() {
    let mut cluster = with_keys(3, 1, 1);
    let owned = Key::owned(&name(1), "load");
    cluster.put(1, owned.clone(), "1");
    cluster.run(secs(1));
    cluster.cut(&[0]);
    cluster.run(secs(4));
    reach(&mut cluster);
    assert_eq!(get(&cluster, owned.clone()), Ok(false));

    cluster.act(0, |it, _| it.set_uncertainty(Some(Uncertainty::Isolated)));
    let uncertain = Denial::Uncertain(Uncertainty::Isolated);
    assert_eq!(get(&cluster, owned), Err(uncertain.clone()));
    assert_eq!(get(&cluster, "absent"), Ok(false));
    assert_eq!(get(&cluster, Key::owned(&name(0), "load")), Ok(false));
    let list = |need| (cluster.services(0)).check_listing(&Selection::default(), need);
    assert_eq!(list(Need::Keys), Err(uncertain));
    assert_eq!(list(Need::Nothing), Ok(()));
}

#[test]
fn a_down_node_needs_the_override_and_a_removed_node_only_reads_stale_keys() {
    let mut cluster = with_keys(3, 1, 1);
    reach(&mut cluster);
    let mut view = View::with_quorum(&[]);
    view.is_down = true;
    show(&mut cluster, &view);
    let down = Err(Denial::Wait(Lack::Down));
    assert_eq!(put(&mut cluster, "k0", Need::KeysAndQuorum), down);
    assert_eq!(send(&mut cluster, Need::Quorum), down);
    assert_eq!(put(&mut cluster, "k0", Need::LastKnownKeys), Ok(()));
    assert_eq!(get(&cluster, "k0"), Ok(true));

    view.is_removed = true;
    show(&mut cluster, &view);
    assert_eq!(
        put(&mut cluster, "k0", Need::LastKnownKeys),
        Err(Denial::Removed)
    );
    assert_eq!(send(&mut cluster, Need::Nothing), Err(Denial::Removed));
    assert_eq!(get(&cluster, "k0"), Err(Denial::Removed));
    let stale = cluster.services(0).try_get(&"k0".into(), Need::Nothing);
    assert!(stale.unwrap().is_some());
}

#[test]
fn an_invalid_write_fails_without_a_wait() {
    let (mut cluster, view) = fetching();
    show(&mut cluster, &view);
    let is_rejected = |result| matches!(result, Err(Denial::Rejected(_)));
    assert!(is_rejected(put(&mut cluster, "", Need::KeysAndQuorum)));
    let mut put_all = |key: &str| {
        let writes = [(key.into(), Payload::from(""))].into();
        cluster.act(0, |it, now| {
            it.try_write_all(now, writes, Need::KeysAndQuorum)
        })
    };
    assert!(is_rejected(put_all("")));
    assert_eq!(put_all("key"), Err(LACKS_KEYS));
}
