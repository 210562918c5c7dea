//! Seeded random sequences of views, for tests of what is derived from a view.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::SystemTime;

use convoke_core::{ClusterId, Incarnation, Instance, Life, NodeName, Profile, Uncertainty};

use super::members::Members;
use super::{MemberState, MemberView, View, serves};

const MEMBERS: u8 = 10;

pub(crate) struct History {
    rng: fastrand::Rng,
    view: View,
}

impl History {
    pub(crate) fn new(seed: u64) -> Self {
        let view = View {
            cluster_name: "test".into(),
            cluster_id: ClusterId::from_name("test"),
            local: name(0),
            fingerprint: Default::default(),
            quorum: true,
            quorum_status: Default::default(),
            uncertainty: None,
            is_contact_in_doubt: false,
            has_unseen_members: false,
            hazards: Vec::new(),
            blocked_peers: Default::default(),
            partition: None,
            down: None,
            size: 0,
            members: Members::new(),
            changes: Default::default(),
            identity: None,
            stated: Default::default(),
            moves: Default::default(),
        };
        let rng = fastrand::Rng::with_seed(seed);
        Self { rng, view }
    }

    /// Tags that some of the members have.
    pub(crate) fn eligible() -> BTreeMap<String, String> {
        [("role".into(), "web".into())].into()
    }

    /// Changes or reaps one member, and returns the view. One view in five is uncertain.
    pub(crate) fn step(&mut self) -> View {
        let name = name(self.rng.u8(..MEMBERS));
        match self.rng.u8(..10) {
            0 => drop(self.view.members.remove(name.id())),
            _ => {
                let member = self.member(name);
                self.view.members.insert(member);
            }
        }
        self.view.uncertainty = (self.rng.u8(..5) == 0).then_some(Uncertainty::Isolated);
        self.view.clone()
    }

    /// Each attribute has few values, so that it often stays the same while another changes.
    fn member(&mut self, name: NodeName) -> MemberView {
        use MemberState::{Alive, Failed, Left, Suspect};
        let rng = &mut self.rng;
        let role = [Some("web"), Some("web"), Some("db"), None][rng.usize(..4)];
        let zone = [Some("a"), Some("a"), Some("b"), Some("c"), None][rng.usize(..5)];
        let tags = [
            ("role", role),
            ("zone", zone),
            ("http_port", [Some("80"), Some("81"), None][rng.usize(..3)]),
            ("HTTP_port.82", rng.bool().then_some("82")),
            ("http_port[role]", (rng.u8(..4) == 0).then_some("80")),
            ("http2_port", (rng.u8(..4) == 0).then_some("80")),
        ];
        let tags = tags.into_iter();
        let words = ["+maintenance", "+unready", "+check-failing", "+nonvoter"];
        let word = words.get(rng.usize(..10)).unwrap_or(&"");
        let tags = tags.filter_map(|(key, value)| Some((key.into(), value?.into())));
        let address = SocketAddr::from(([10, 0, 0, rng.u8(1..3)], 4370));
        let profile = Profile {
            name: name.clone(),
            life: Life::ZERO,
            instance: Instance::new(1, rng.u64(1..3)),
            address,
            rpc_port: address.port(),
            version: format!("0.2.0{word}").into(),
            side: None,
            tags: tags.collect(),
        };
        let state = [Alive, Alive, Alive, Suspect, Failed, Left][rng.usize(..6)];
        MemberView {
            name,
            address,
            rpc_address: address,
            state,
            is_serving: state.is_running() && serves(&profile),
            incarnation: Incarnation(rng.u64(1..9)),
            since: SystemTime::UNIX_EPOCH,
            version: profile.version.shared_release(),
            profile: Arc::new(profile),
        }
    }
}

/// Whether a member of a [`History`] should be in answers, by its state and the text of its version.
pub(crate) fn should_serve(member: &MemberView) -> bool {
    let mut words = member.profile.version.as_str().split('+');
    member.state.is_running() && !words.any(|it| it == "maintenance" || it == "unready")
}

fn name(n: u8) -> NodeName {
    format!("n{n}@h").parse().expect("the name is valid")
}
