//! Pins the wire format of voting messages and the stored format of the vote record.
//!
//! Other releases read both. Add fixtures to `golden/`, but never change an existing one.

mod nonces;
mod stored;
mod trailers;

use std::sync::Arc;

use super::lease::{Grantor, Lease, LeaseMessage, Ledger, Refusal, Request};
use super::message::{Body, Sender, Vote, VotePacket};
use super::paxos::amendment::Amendment;
use super::paxos::record::{Ballot, Proposal};
use super::voters::{VOTERS_MAX, Version, Voter, VoterSet};
use crate::codec::{DecodeError, HEADER_BYTES, decode, decode_vote, encode_vote};
use crate::model::member::{Admission, Incarnation, Instance, Life};
use crate::model::time::Instant;
use crate::wire::message::ClusterTag;

const MESSAGES: &str = include_str!("messages.txt");

const KIND: u8 = 17;
const MALFORMED: DecodeError = DecodeError::Malformed { kind: KIND };
const STARTED_MS: u64 = 1_782_120_000_000;
const BALLOT: Ballot = Ballot {
    round: 3,
    nonce: 500,
};
const HIGHER_BALLOT: Ballot = Ballot {
    round: 4,
    nonce: 600,
};

fn voter(number: u32) -> Voter {
    let started = STARTED_MS + u64::from(number);
    Voter {
        name: format!("n{number}@host").parse().unwrap(),
        life: Life {
            admission: Admission(number),
            incarnation: Incarnation(started),
        },
        instance: Instance::new(started, number.into()),
    }
}

fn set_of(voters: usize) -> VoterSet {
    let version = Version::none(2).found(Instant::from_micros(STARTED_MS * 1000), 9);
    VoterSet::new(
        version.next(),
        false,
        (1..=voters as u32).map(voter).collect(),
    )
}

fn proposal() -> Proposal {
    let set = VoterSet::new(set_of(2).version.next(), true, vec![voter(3)]);
    Proposal {
        ballot: BALLOT,
        set: Arc::new(set),
    }
}

/// Replaces the first of three voters.
fn amendment() -> Amendment {
    let voters = (2..=4).map(voter).collect();
    let set = Arc::new(VoterSet::new(set_of(3).version.next(), false, voters));
    let accept = Body::Accept(Proposal { set, ..proposal() });
    Amendment::of(&accept, &set_of(3)).unwrap()
}

#[test]
fn an_amendment_gives_the_full_message_on_its_base_and_nothing_on_another() {
    let mut rng = fastrand::Rng::with_seed(1);
    for _ in 0..200 {
        let base = set_of(rng.usize(8..VOTERS_MAX - 2));
        let mut voters = base.voters.clone();
        voters.remove(rng.usize(..voters.len()));
        let restarted = rng.usize(..voters.len());
        voters[restarted].life.incarnation.0 += 1;
        voters.extend((0..rng.u32(..3)).map(|number| voter(500 + number)));
        let set = Arc::new(VoterSet::new(base.version.next(), rng.bool(), voters));
        let accept = Body::Accept(Proposal {
            set: set.clone(),
            ..proposal()
        });
        for body in [accept, Body::Chosen(set)] {
            let amendment = Amendment::of(&body, &base).unwrap();
            assert_eq!(amendment.apply(&set_of(base.voters.len() + 1)), None);
            assert_eq!(amendment.apply(&base), Some(body));
        }
    }
}

fn ill_formed_sets() -> [VoterSet; 4] {
    let (mut unsorted, mut repeated) = (set_of(2), set_of(1));
    unsorted.voters.reverse();
    repeated.voters.push(voter(1));
    [set_of(0), set_of(VOTERS_MAX + 1), unsorted, repeated]
}

fn confirmed() -> Sender {
    Sender {
        version: set_of(2).version,
        confirmed: true,
        intact: true,
        pending: false,
        overdue: false,
    }
}

fn packet(sender: Sender, body: Body) -> VotePacket {
    VotePacket::bare(ClusterTag(0xa1b2_c3d4), Vote { sender, body })
}

fn lease() -> Lease {
    Lease {
        name: "job".parse().unwrap(),
        campaign: 7,
        holder: "a@b".parse().unwrap(),
        token: set_of(2).version.tokens().start,
        term_ms: 5000,
        granted: false,
    }
}

fn handover() -> super::Handover {
    let mut ledger = Ledger::unknown();
    ledger.inherit(lease());
    Grantor::new(Instant::ORIGIN, &ledger, 0).handover(Instant::from_micros(1500), &ledger)
}

fn packets() -> [VotePacket; 26] {
    let request = Request {
        lease: lease(),
        serial: 2,
        released: 300,
    };
    let answer = LeaseMessage::Answer {
        campaign: 7,
        serial: 2,
        refusal: Some(Refusal::Token(300)),
    };
    let floor = LeaseMessage::Answer {
        campaign: 7,
        serial: 2,
        refusal: Some(Refusal::Floor(300)),
    };
    let provisional = LeaseMessage::Provisional {
        campaign: 7,
        serial: 2,
        since: Incarnation(STARTED_MS),
        successor: Some(proposal().set.version),
    };
    let relay = LeaseMessage::Relay {
        lease: lease(),
        remaining_ms: Some(4500),
        to: vec![voter(1).id()],
    };
    let pending = Sender {
        confirmed: false,
        pending: true,
        ..confirmed()
    };
    let overdue = Sender {
        overdue: true,
        ..pending
    };
    let without_set = Sender {
        version: Version::none(2),
        confirmed: false,
        intact: false,
        pending: false,
        overdue: false,
    };
    [
        packet(confirmed(), Body::Query(300.into())),
        packet(confirmed(), Body::Status(Some(300.into()))),
        packet(overdue, Body::Status(None)),
        packet(without_set, Body::Fetch),
        packet(confirmed(), Body::Chosen(Arc::new(set_of(2)))),
        packet(confirmed(), Body::Prepare(BALLOT)),
        packet(confirmed(), Body::Promise(BALLOT, None)),
        packet(pending, Body::Promise(HIGHER_BALLOT, Some(proposal()))),
        packet(confirmed(), Body::Accept(proposal())),
        packet(pending, Body::Accepted(BALLOT)),
        packet(pending, Body::Rejected(HIGHER_BALLOT)),
        packet(confirmed(), Body::Amended(Box::new(amendment()))),
        packet(confirmed(), LeaseMessage::Request(request).into()),
        packet(confirmed(), answer.into()),
        packet(confirmed(), LeaseMessage::Release(lease()).into()),
        packet(confirmed(), LeaseMessage::Watch.into()),
        packet(confirmed(), LeaseMessage::Table(handover()).into()),
        packet(confirmed(), floor.into()),
        packet(pending, provisional.into()),
        packet(confirmed(), LeaseMessage::FetchSuccessor.into()),
        packet(pending, LeaseMessage::Successor(proposal().set).into()),
        packet(confirmed(), LeaseMessage::Standby(handover()).into()),
        packet(confirmed(), LeaseMessage::Ready.into()),
        packet(confirmed(), relay.into()),
        packet(confirmed(), LeaseMessage::Outranked(lease()).into()),
        packet(confirmed(), LeaseMessage::Age(9).into()),
    ]
}

/// Exhaustive, so that a new message does not compile until it names a fixture.
fn fixture_name(body: &Body) -> &'static str {
    match body {
        Body::Query(_) => "query",
        Body::Status(Some(_)) => "status",
        Body::Status(None) => "status-unsolicited",
        Body::Fetch => "fetch",
        Body::Chosen(_) => "chosen",
        Body::Prepare(_) => "prepare",
        Body::Promise(_, None) => "promise",
        Body::Promise(_, Some(_)) => "promise-with-proposal",
        Body::Accept(_) => "accept",
        Body::Accepted(_) => "accepted",
        Body::Rejected(_) => "rejected",
        Body::Amended(_) => "amended",
        Body::Lease(message) => match **message {
            LeaseMessage::Request(_) => "lease-request",
            LeaseMessage::Answer {
                refusal: Some(Refusal::Floor(_)),
                ..
            } => "lease-floor",
            LeaseMessage::Answer { .. } => "lease-answer",
            LeaseMessage::Release(_) => "lease-release",
            LeaseMessage::Watch => "lease-watch",
            LeaseMessage::Table(_) => "lease-table",
            LeaseMessage::Provisional { .. } => "lease-provisional",
            LeaseMessage::FetchSuccessor => "lease-fetch-successor",
            LeaseMessage::Successor(_) => "lease-successor",
            LeaseMessage::Standby(_) => "lease-standby",
            LeaseMessage::Ready => "lease-ready",
            LeaseMessage::Relay { .. } => "lease-relay",
            LeaseMessage::Outranked(_) => "lease-outranked",
            LeaseMessage::Age(_) => "lease-age",
        },
    }
}

fn fixtures() -> impl Iterator<Item = (&'static str, Vec<u8>)> {
    MESSAGES.lines().map(|line| {
        let (name, hex) = line.split_once(' ').unwrap();
        let byte = |at: usize| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
        (name, (0..hex.len()).step_by(2).map(byte).collect())
    })
}

fn fixture(name: &str) -> Vec<u8> {
    fixtures().find(|fixture| fixture.0 == name).unwrap().1
}

fn body_of(packet: &[u8]) -> &[u8] {
    postcard::from_bytes(&packet[HEADER_BYTES + 1..]).unwrap()
}

/// Decodes a correctly framed packet with this body.
fn decode_body(body: &[u8]) -> Result<Option<VotePacket>, DecodeError> {
    let mut bytes = fixture("fetch")[..=HEADER_BYTES].to_vec();
    bytes.extend(postcard::to_vec(body).unwrap());
    decode_vote(&bytes)
}

#[test]
fn every_message_matches_its_golden_bytes() {
    assert_eq!(fixtures().count(), packets().len());
    for packet in packets() {
        let name = fixture_name(&packet.vote.body);
        assert_eq!(encode_vote(&packet), fixture(name), "{name}");
        assert_eq!(decode_vote(&fixture(name)), Ok(Some(packet)), "{name}");
    }
}

#[test]
fn the_gossip_decoder_skips_voting_messages() {
    const EMPTY_IDENTITY: [u8; 2] = [19, 0];
    for (name, mut bytes) in fixtures() {
        bytes.extend(EMPTY_IDENTITY);
        assert!(decode(&bytes).unwrap().messages.is_empty(), "{name}");
    }
}

#[test]
fn the_vote_decoder_passes_on_other_kinds() {
    let mut bytes = fixture("query");
    for kind in (0..=u8::MAX).filter(|&kind| kind != KIND) {
        bytes[HEADER_BYTES] = kind;
        assert_eq!(decode_vote(&bytes), Ok(None), "{kind}");
    }
}

#[test]
fn appended_fields_are_ignored() {
    for packet in packets() {
        let mut body = body_of(&encode_vote(&packet)).to_vec();
        body.extend([0xff; 3]);
        assert_eq!(decode_body(&body), Ok(Some(packet)));
    }
}

#[test]
fn a_handover_follows_the_vote_and_the_disk_reports() {
    let accepted = fixture("accepted");
    let mut body = body_of(&accepted).to_vec();
    body.push(0);
    body.extend(postcard::to_vec(&handover()).unwrap());
    let packet = decode_body(&body).unwrap().unwrap();
    assert_eq!(packet.handover, Some(handover()));
    assert_eq!(body_of(&encode_vote(&packet)), body);
}

#[test]
fn truncated_messages_are_refused() {
    for (name, bytes) in fixtures() {
        for length in 0..bytes.len() {
            let expected = match length {
                ..=HEADER_BYTES => Ok(None),
                _ => Err(DecodeError::Truncated { kind: KIND }),
            };
            assert_eq!(
                decode_vote(&bytes[..length]),
                expected,
                "{name}, {length} bytes"
            );
        }
        let body = body_of(&bytes);
        for length in 0..body.len() {
            assert_eq!(
                decode_body(&body[..length]),
                Err(MALFORMED),
                "{name}, {length} bytes"
            );
        }
    }
}

#[test]
fn invalid_fields_are_refused() {
    let (fetch, chosen) = (fixture("fetch"), fixture("chosen"));
    let at_sign = chosen.windows(5).position(|text| text == b"@host").unwrap();
    for (field, bytes, at, error) in [
        (
            "wire version",
            &fetch,
            0,
            DecodeError::Version { theirs: 127 },
        ),
        ("variant", &fetch, fetch.len() - 1, MALFORMED),
        ("flag", &fetch, fetch.len() - 2, MALFORMED),
        ("voter name", &chosen, at_sign, MALFORMED),
        ("voter count", &chosen, at_sign - 4, MALFORMED),
    ] {
        let mut bytes = bytes.clone();
        bytes[at] = 127;
        assert_eq!(decode_vote(&bytes), Err(error), "{field}");
    }
}

#[test]
fn ill_formed_voter_sets_are_refused_in_every_message() {
    for set in ill_formed_sets().map(Arc::new) {
        let proposal = Proposal {
            ballot: BALLOT,
            set: set.clone(),
        };
        for body in [
            Body::Chosen(set),
            Body::Accept(proposal.clone()),
            Body::Promise(BALLOT, Some(proposal)),
        ] {
            assert_eq!(
                decode_vote(&encode_vote(&packet(confirmed(), body))),
                Err(MALFORMED)
            );
        }
    }
}

#[test]
fn the_largest_voter_set_is_accepted() {
    let set = Arc::new(set_of(VOTERS_MAX));
    assert_eq!(set.voters.len(), 127, "the limit is part of the format");
    let packet = packet(
        Sender {
            version: set.version,
            ..confirmed()
        },
        Body::Chosen(set),
    );
    assert_eq!(decode_vote(&encode_vote(&packet)), Ok(Some(packet)));
}

#[test]
fn contradictory_versions_are_inconsistent() {
    assert!(packets().iter().all(|packet| packet.vote.is_consistent()));
    let unfounded = Version::none(2).next();
    let sender = |version| Sender {
        version,
        ..confirmed()
    };
    let ahead = sender(proposal().set.version);
    let set = Arc::new(VoterSet::new(unfounded, false, vec![voter(1)]));
    for (sender, body) in [
        (sender(unfounded), Body::Fetch),
        (confirmed(), Body::Chosen(set)),
        (ahead, Body::Accept(proposal())),
        (ahead, Body::Promise(BALLOT, Some(proposal()))),
    ] {
        let vote = Vote { sender, body };
        assert!(!vote.is_consistent(), "{vote:?}");
    }
}
