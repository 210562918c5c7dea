//! Pins the requests and responses of `convoke-rpc/1` to releases 0.1.0 to 0.3.0.

use convoke_core::absentees::Absentee;
use convoke_core::{Admission, ClusterId, Fingerprint, Incarnation, Life, NodeName};

use super::wire::{MESSAGE_BYTES_MAX, Request, Response};
use crate::credentials::store::{Step, StepError};
use crate::harness::compatibility::golden::{assert_golden, golden};
use crate::security::{CertificateStatus, CredentialStatus, Mode};
use crate::storage::absent_file::AbsentList;
use crate::view::InstanceState;
use crate::view::withheld::HeldInstances;

const CLUSTER: ClusterId = ClusterId(0x3132_3334_3536_3738_393a_3b3c_3d3e_3f40);
const SECRET: &str = "243f6a8885a308d313198a2e03707344a4093822299f31d0082efa98ec4e6c89";

#[test]
fn requests_match_the_release() {
    let about = "alpha1@192.0.2.1".parse().unwrap();
    let rotate = |step| Request::Rotate {
        cluster: CLUSTER,
        step,
    };
    let install = Step::Install {
        secret: SECRET.parse().unwrap(),
        in_use: vec!["old".into()],
    };
    let absent = Request::Absent {
        known: 70_001,
        after: Some("convoke@127.0.0.1".parse::<NodeName>().unwrap().id()),
    };
    let life = Life {
        admission: Admission(2),
        incarnation: Incarnation(70_001),
    };
    for (name, request) in [
        ("request.fingerprint", Request::Fingerprint),
        ("request.why", Request::Why(about)),
        ("request.service", Request::Service("http".into())),
        ("request.credentials", Request::Credentials),
        ("request.rotate.install", rotate(install)),
        ("request.rotate.switch", rotate(Step::Switch("new".into()))),
        ("request.rotate.retire", rotate(Step::Retire("new".into()))),
        ("request.draining", Request::Draining),
        ("request.absent", absent),
        ("request.markers", Request::Markers { run: 70_001 }),
        ("request.knows", Request::Knows(life)),
        ("request.instances", Request::Instances),
    ] {
        assert_golden(name, &postcard::to_vec(&request).unwrap());
        assert_eq!(postcard::from_bytes(&golden(name)), Ok(request));
    }
}

#[test]
fn responses_match_the_release() {
    let cluster = CLUSTER;
    let fingerprint = Response::Fingerprint {
        cluster,
        fingerprint: Fingerprint(0xf1f2_f3f4_f5f6_f7f8),
        size: 70_001,
    };
    let findings = vec![golden("finding.accused"), golden("finding.refuted")];
    let address = Some("192.0.2.1:18083".parse().unwrap());
    let rotate = |result| Response::Rotate { cluster, result };
    let draining = Response::Draining {
        cluster,
        connections: 300,
    };
    let ages = vec![(0, 70_001), (300, 5)];
    let knows = |is_known| Response::Knows { cluster, is_known };
    for (name, response) in [
        ("response.unknown", Response::Unknown),
        ("response.fingerprint", fingerprint),
        ("response.why", Response::Why { cluster, findings }),
        ("response.service", Response::Service { cluster, address }),
        ("response.credentials", credentials()),
        ("response.rotate", rotate(Ok(()))),
        ("response.rotate.no_file", rotate(Err(StepError::NoFile))),
        (
            "response.rotate.superseded",
            rotate(Err(StepError::Superseded)),
        ),
        (
            "response.rotate.not_a_member",
            rotate(Err(StepError::NotAMember)),
        ),
        (
            "response.rotate.failed",
            rotate(Err(StepError::Failed("full".into()))),
        ),
        ("response.draining", draining),
        ("response.absent", absent()),
        ("response.markers", Response::Markers { cluster, ages }),
        ("response.knows", knows(true)),
        ("response.knows.not", knows(false)),
        ("response.instances", instances()),
    ] {
        assert_golden(name, &postcard::to_vec(&response).unwrap());
        assert_eq!(postcard::from_bytes(&golden(name)), Ok(response));
    }
}

#[test]
fn the_size_limit_matches_the_release() {
    assert_eq!(MESSAGE_BYTES_MAX, 65_536);
}

fn credentials() -> Response {
    let status = CredentialStatus {
        mode: Mode::Pki,
        secrets: vec!["old".into()],
        next_secret: Some("new".into()),
        secret_writable: true,
        authorities: vec!["ca".into()],
        certificate: Some(CertificateStatus {
            authority: "ca".into(),
            expires: 1_782_120_000,
            renew_after: 1_781_000_000,
        }),
        revoked: 3,
        reload_error: Some("unreadable".into()),
    };
    Response::Credentials {
        cluster: CLUSTER,
        running: 70_001,
        status: Box::new(status),
    }
}

fn absent() -> Response {
    let absentee = Absentee {
        name: "a@192.0.2.1".parse().unwrap(),
        admission: Admission(2),
        listed: convoke_core::Instant::from_unix(std::time::Duration::from_secs(300)),
    };
    let page = AbsentList {
        members: [absentee].into_iter().collect(),
        overflow: Some("old".into()),
    };
    Response::Absent {
        cluster: CLUSTER,
        page: Some(page),
        has_more: true,
    }
}

fn instances() -> Response {
    use InstanceState::*;
    let states = [Passing, CheckFailing, Crashed, Unready, Maintenance, Failed];
    let instances = (80..).map(|port| ("web".to_owned(), port));
    let held = HeldInstances {
        tags: [("web_port".into(), "80".into())].into(),
        states: instances.zip(states).collect(),
    };
    Response::Instances {
        cluster: CLUSTER,
        held,
    }
}
