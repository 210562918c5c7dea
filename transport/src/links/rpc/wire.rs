//! The messages of `convoke-rpc/1`, encoded with postcard.
//!
//! Variants may only be appended. A node answers an unknown request with [`Response::Unknown`].

use std::net::SocketAddr;

use convoke_core::{ClusterId, Fingerprint, Life, NodeId, NodeName};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::credentials::store::{Step, StepError};
use crate::security::CredentialStatus;
use crate::storage::absent_file::AbsentList;
use crate::view::withheld::HeldInstances;

/// Size limit of a request or response.
pub(super) const MESSAGE_BYTES_MAX: usize = 64 << 10;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Request {
    /// The fingerprint of the node's member list.
    Fingerprint,
    /// The node's decision log about this member.
    Why(NodeName),
    /// The address of a named service.
    Service(String),
    /// The credentials that the node presents and accepts.
    Credentials,
    /// A step of a secret rotation in this cluster.
    Rotate { cluster: ClusterId, step: Step },
    /// Whether the node still has connections with a former certificate.
    Draining,
    /// The members that are not running and whose id is greater than `after`. No members are sent
    /// if the digest of the whole list equals `known`.
    Absent { known: u64, after: Option<NodeId> },
    /// Which markers of this run the node has seen.
    Markers { run: u64 },
    /// Whether the node has heard of this version of the caller. If not, it waits briefly for the gossip.
    Knows(Life),
    /// The node's held instances. Only a member that announces withheld ones is asked.
    Instances,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Response {
    /// The node does not support the request.
    Unknown,
    /// The answer to [`Request::Fingerprint`].
    Fingerprint {
        cluster: ClusterId,
        fingerprint: Fingerprint,
        size: u32,
    },
    /// The answer to [`Request::Why`]. Each finding is encoded separately.
    Why {
        cluster: ClusterId,
        findings: Vec<Vec<u8>>,
    },
    /// The answer to [`Request::Service`].
    Service {
        cluster: ClusterId,
        address: Option<SocketAddr>,
    },
    /// The answer to [`Request::Credentials`], with a digest of the running members.
    Credentials {
        cluster: ClusterId,
        running: u64,
        status: Box<CredentialStatus>,
    },
    /// The answer to [`Request::Rotate`].
    Rotate {
        cluster: ClusterId,
        result: Result<(), StepError>,
    },
    /// The answer to [`Request::Draining`].
    Draining {
        cluster: ClusterId,
        connections: u64,
    },
    /// The answer to [`Request::Absent`]. There is no page for a caller that is not a running member.
    Absent {
        cluster: ClusterId,
        page: Option<AbsentList>,
        has_more: bool,
    },
    /// The answer to [`Request::Markers`]: the index of each marker, and the microseconds since it
    /// arrived.
    Markers {
        cluster: ClusterId,
        ages: Vec<(u16, u64)>,
    },
    /// The answer to [`Request::Knows`].
    Knows { cluster: ClusterId, is_known: bool },
    /// The answer to [`Request::Instances`].
    Instances {
        cluster: ClusterId,
        held: HeldInstances,
    },
}

impl Response {
    /// The cluster of the node that answered.
    pub(super) fn cluster(&self) -> Option<ClusterId> {
        match self {
            Self::Unknown => None,
            Self::Fingerprint { cluster, .. }
            | Self::Credentials { cluster, .. }
            | Self::Rotate { cluster, .. }
            | Self::Draining { cluster, .. }
            | Self::Absent { cluster, .. }
            | Self::Markers { cluster, .. }
            | Self::Knows { cluster, .. }
            | Self::Instances { cluster, .. }
            | Self::Why { cluster, .. }
            | Self::Service { cluster, .. } => Some(*cluster),
        }
    }
}

/// Checks that whatever decodes survives a round trip.
pub(crate) fn fuzz(input: &[u8]) {
    fn round_trip<T: Serialize + DeserializeOwned + PartialEq>(input: &[u8]) -> Option<T> {
        let message: T = postcard::from_bytes(input).ok()?;
        let encoded = postcard::to_vec(&message).expect("a message is plain data");
        assert!(postcard::from_bytes(&encoded).is_ok_and(|again: T| again == message));
        Some(message)
    }
    round_trip::<Request>(input);
    if let Some(Response::Why { findings, .. }) = round_trip(input) {
        let read = crate::view::why::read(&findings, std::time::SystemTime::now());
        assert!(read.len() <= findings.len());
    }
}

/// Encoded messages for the fuzzer, of the kinds that no recording has.
pub(crate) fn fuzz_seeds() -> Vec<Vec<u8>> {
    let (cluster, text) = (ClusterId(7), || "0123456789abcdef".to_owned());
    let secret = "243f6a8885a308d313198a2e03707344a4093822299f31d0082efa98ec4e6c89".parse();
    let (secret, in_use) = (secret.expect("a valid secret"), vec![text()]);
    let steps = [
        Step::Install { secret, in_use },
        Step::Switch(text()),
        Step::Retire(text()),
    ];
    let requests = steps.map(|step| postcard::to_vec(&Request::Rotate { cluster, step }));
    let (running, status, result) = (1, Box::default(), Err(StepError::Failed(text())));
    let absentee = convoke_core::absentees::Absentee {
        name: "a@192.0.2.1".parse().expect("a valid name"),
        admission: convoke_core::Admission(1),
        listed: convoke_core::Instant::from_unix(std::time::Duration::from_secs(1)),
    };
    let page = AbsentList {
        members: [absentee].into_iter().collect(),
        overflow: None,
    };
    let responses = [
        Response::Credentials {
            cluster,
            running,
            status,
        },
        Response::Rotate { cluster, result },
        Response::Draining {
            cluster,
            connections: 1,
        },
        Response::Absent {
            cluster,
            page: Some(page),
            has_more: true,
        },
        Response::Markers {
            cluster,
            ages: vec![(1, 2)],
        },
        Response::Instances {
            cluster,
            held: HeldInstances {
                tags: [(text(), text())].into(),
                states: [((text(), 80), crate::view::InstanceState::Crashed)].into(),
            },
        },
    ];
    let responses = responses.iter().map(postcard::to_vec);
    requests.into_iter().chain(responses).flatten().collect()
}
