//! `convoke_core`: members, names, time and findings.

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::{Debug, Display};
use std::hash::Hash;
use std::net::{IpAddr, SocketAddr};
use std::ops::{Add, AddAssign, Sub};
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use convoke_core::case::{Finding, Way, What};
use convoke_core::member::{
    Admission, Fingerprint, Incarnation, Instance, Life, Member, Profile, Standing, State,
};
use convoke_core::name::{Host, NameError, NodeId, NodeName, OffsetError};
use convoke_core::time::Instant;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{has, is};

const _: usize = convoke_core::case::FINDINGS_MAX;
const _: usize = convoke_core::case::FINDINGS_A_MEMBER_MAX;
const _: usize = convoke_core::member::TAGS_BYTES_MAX;
const _: fn(&BTreeMap<String, String>) -> bool = convoke_core::member::tags_fit;
const _: u16 = convoke_core::name::GOSSIP_PORT_BASE;
const _: u16 = convoke_core::name::RPC_PORT_BASE;
const _: u16 = convoke_core::name::HTTP_PORT_BASE;
const _: u16 = convoke_core::name::PORT_OFFSET_MAX;
const _: usize = convoke_core::name::NAME_BYTES_MAX;

fn uses_finding(value: Finding)
where
    Finding: Send + Sync + Clone + Debug + Eq,
{
    let _ = Finding {
        at: is::<Instant>(value.at),
        about: is::<NodeName>(value.about),
        incarnation: is::<Incarnation>(value.incarnation),
        what: is::<What>(value.what),
    };
}

fn uses_what(value: What)
where
    What: Send + Sync + Clone + Debug + Eq + Serialize + DeserializeOwned,
{
    match value {
        What::Silent { way, refused } => has::<(Way, bool)>((way, refused)),
        What::Accused { by, via, refused } => {
            has::<(Option<NodeName>, Option<NodeName>, bool)>((by, via, refused))
        }
        What::Answered => {}
        What::AnsweredLate => {}
        What::Refuted => {}
        What::Withdrawn => {}
        What::Convicted { accusers, refused } => has::<(Vec<NodeName>, bool)>((accusers, refused)),
        What::Believed {
            by,
            via,
            accusers,
            refused,
        } => has::<(Option<NodeName>, Option<NodeName>, u8, bool)>((by, via, accusers, refused)),
        What::Confirmed => {}
        What::Returned => {}
        What::Restarted => {}
        What::Left => {}
        What::Removed { via } => has::<Option<NodeName>>(via),
        What::Forgotten => {}
        What::Denied { by } => has::<Option<NodeName>>(by),
        What::GaveWay => {}
        What::Replaced { at } => has::<SocketAddr>(at),
        What::Missed { refused } => has::<bool>(refused),
        What::Moved { at } => has::<SocketAddr>(at),
        What::Admitted => {}
    }
}

fn uses_way(value: Way)
where
    Way: Send + Sync + Clone + Debug + Eq + Serialize + DeserializeOwned,
{
    match value {
        Way::Probe {
            heard_nothing,
            said_nothing,
        } => has::<(Vec<NodeName>, Vec<NodeName>)>((heard_nothing, said_nothing)),
        Way::Trial => {}
        Way::Knock => {}
    }
}

fn uses_admission(_: Admission)
where
    Admission: Send + Sync + Copy + Debug + Default + Ord + Hash + Serialize + DeserializeOwned,
{
    let _: fn(u32) -> Admission = Admission;
}

fn uses_incarnation(_: Incarnation)
where
    Incarnation: Send + Sync + Copy + Debug + Default + Ord + Hash + Serialize + DeserializeOwned,
{
    let _: fn(u64) -> Incarnation = Incarnation;
}

fn uses_life(value: Life)
where
    Life: Send + Sync + Copy + Debug + Default + Ord + Hash + Serialize + DeserializeOwned,
{
    let _ = Life {
        admission: is::<Admission>(value.admission),
        incarnation: is::<Incarnation>(value.incarnation),
    };
    let _: Life = Life::ZERO;
    let _: fn(Life, Incarnation) -> Life = Life::above;
}

fn uses_instance(_: Instance)
where
    Instance: Send + Sync + Copy + Ord + Hash + Serialize + DeserializeOwned + Debug,
{
    let _: fn(u64, u64) -> Instance = Instance::new;
    let _: fn(Instance) -> u64 = Instance::started_ms;
}

fn uses_state(value: State)
where
    State: Send + Sync + Copy + Debug + Ord + Hash + Serialize + DeserializeOwned,
{
    match value {
        State::Alive => {}
        State::Failed => {}
        State::Left => {}
        State::Removed => {}
    }
}

fn uses_standing(value: Standing)
where
    Standing: Send + Sync + Copy + Debug + Hash + Serialize + DeserializeOwned + Ord,
{
    let _ = Standing {
        life: is::<Life>(value.life),
        state: is::<State>(value.state),
    };
    const fn alive(life: Life) -> Standing {
        Standing::alive(life)
    }
    const fn failed(life: Life) -> Standing {
        Standing::failed(life)
    }
    const fn left(life: Life) -> Standing {
        Standing::left(life)
    }
    const fn removed(admission: Admission) -> Standing {
        Standing::removed(admission)
    }
    let _: fn(Standing, Standing) -> Standing = Standing::merge;
    const fn is_present(this: Standing) -> bool {
        Standing::is_present(this)
    }
}

fn uses_profile(value: Profile)
where
    Profile: Send + Sync + Clone + Debug + Eq + Serialize + DeserializeOwned,
{
    let _ = Profile {
        name: is::<NodeName>(value.name),
        life: is::<Life>(value.life),
        instance: is::<Instance>(value.instance),
        address: is::<SocketAddr>(value.address),
        rpc_port: is::<u16>(value.rpc_port),
        version: is::<Arc<str>>(value.version),
        side: is::<Option<NodeId>>(value.side),
        tags: is::<BTreeMap<String, String>>(value.tags),
    };
    let _: fn(&Profile) -> NodeId = Profile::id;
    let _: fn(&Profile, &Profile) -> bool = Profile::supersedes;
    let _: fn(&Profile) -> bool = Profile::is_within_bounds;
}

fn uses_member(value: Member)
where
    Member: Send + Sync + Clone + Debug,
{
    let _ = Member {
        profile: is::<Arc<Profile>>(value.profile),
        standing: is::<Standing>(value.standing),
        suspected: is::<bool>(value.suspected),
        since: is::<Instant>(value.since),
        refused: is::<bool>(value.refused),
        heard: is::<bool>(value.heard),
        held: is::<bool>(value.held),
    };
    let _: fn(&Member) -> bool = Member::is_present;
    let _: fn(&Member) -> bool = Member::is_failed;
    let _: fn(&Member) -> bool = Member::is_healthy;
}

fn uses_fingerprint(_: Fingerprint)
where
    Fingerprint:
        Send + Sync + Copy + Default + Eq + Hash + Serialize + DeserializeOwned + Display + Debug,
{
    let _: fn(u64) -> Fingerprint = Fingerprint;
}

fn uses_node_name(_: NodeName)
where
    NodeName: Send
        + Sync
        + Clone
        + Ord
        + FromStr
        + Display
        + Debug
        + Hash
        + Borrow<str>
        + Serialize
        + DeserializeOwned,
{
    let _: fn(&NodeName) -> &str = NodeName::as_str;
    let _: fn(&NodeName) -> &str = NodeName::local_part;
    let _: fn(&NodeName) -> Host = NodeName::host;
    let _: fn(&NodeName) -> NodeId = NodeName::id;
    let _: fn(&NodeName) -> Result<u16, OffsetError> = NodeName::port_offset;
}

fn uses_node_id(_: NodeId)
where
    NodeId: Send + Sync + Copy + Ord + Hash + Serialize + DeserializeOwned + Display + Debug,
{
    let _: fn(u64) -> NodeId = NodeId;
}

fn uses_host(value: Host)
where
    Host: Send + Sync + Clone + Debug + Eq + Display,
{
    match value {
        Host::Ip(a) => has::<IpAddr>(a),
        Host::Domain(a) => has::<String>(a),
    }
}

fn uses_name_error(value: NameError)
where
    NameError: Send + Sync + Clone + Eq + Error,
{
    match value {
        NameError::NoLocalPart(a) => has::<String>(a),
        NameError::LocalPart(a) => has::<String>(a),
        NameError::Host(a) => has::<String>(a),
    }
}

fn uses_offset_error(value: OffsetError)
where
    OffsetError: Send + Sync + Clone + Eq + Error,
{
    let _ = OffsetError {
        name: is::<String>(value.name),
        digits: is::<String>(value.digits),
    };
}

fn uses_instant(_: Instant)
where
    Instant: Send
        + Sync
        + Copy
        + Ord
        + Hash
        + Default
        + Add<Duration>
        + AddAssign<Duration>
        + Sub
        + Debug,
{
    let _: Instant = Instant::ORIGIN;
    const fn from_micros(micros: u64) -> Instant {
        Instant::from_micros(micros)
    }
    const fn as_micros(this: Instant) -> u64 {
        Instant::as_micros(this)
    }
    let _: fn(Instant, Instant) -> Duration = Instant::since;
    let _: fn(Instant, Duration) -> Instant = Instant::before;
}
