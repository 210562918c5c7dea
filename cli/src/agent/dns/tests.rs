use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use convoke::{Life, Profile};
use convoke_core::Instance;
use hickory_proto::op::{Edns, Message, MessageType, OpCode, Query, ResponseCode};
use hickory_proto::rr::{DNSClass, Name, RecordType};

use super::message::Answer;
use super::records::RECORDS_MAX;
use super::zone::NAMES_MAX;
use super::*;

fn member(name: &str, ip: &str, tags: &[(&str, &str)]) -> Arc<Profile> {
    Arc::new(Profile {
        name: name.parse().unwrap(),
        life: Life::ZERO,
        instance: Instance::new(1, 1),
        address: SocketAddr::new(ip.parse().unwrap(), 4370),
        rpc_port: 5370,
        version: "0.2.0".into(),
        side: None,
        tags: (tags.iter().map(|&(key, value)| (key.into(), value.into()))).collect(),
    })
}

fn zone(members: &[Arc<Profile>]) -> Zone {
    let mut zone = Zone::new(&Dns::default(), &"a@h".parse().unwrap());
    zone.update(members.iter());
    zone
}

fn web_servers(count: usize) -> Zone {
    let ips = (0..count).map(|n| format!("10.0.{}.{}", n / 256, n % 256));
    let members = ips.map(|ip| member(&format!("web@{ip}"), &ip, &[("http_port", "80")]));
    zone(&members.collect::<Vec<_>>())
}

fn query(name: &str, kind: RecordType) -> Message {
    let mut message = Message::new(7, MessageType::Query, OpCode::Query);
    let name = Name::from_labels(name.split('.').map(str::as_bytes)).unwrap();
    message.add_query(Query::query(name, kind));
    message
}

fn with_edns(mut message: Message, change: impl FnOnce(&mut Edns) -> &mut Edns) -> Message {
    change(message.edns.insert(Edns::new()));
    message
}

fn respond(zone: &mut Zone, query: &[u8], transport: Transport) -> Option<Vec<u8>> {
    let request = Request::parse(query, transport)?;
    let answer = (request.question()).map_or_else(Answer::empty, |it| zone.answer(it));
    Some(request.respond(&answer).unwrap().bytes)
}

fn exchange(zone: &mut Zone, query: &Message, transport: Transport) -> Message {
    Message::from_vec(&respond(zone, &query.to_vec().unwrap(), transport).unwrap()).unwrap()
}

/// The content of the answer's records, sorted.
fn ask(zone: &mut Zone, name: &str, kind: RecordType) -> Vec<String> {
    let response = exchange(zone, &query(name, kind), Transport::Tcp);
    let mut found: Vec<_> = (response.answers.iter().map(|it| it.data.to_string())).collect();
    found.sort();
    found
}

#[test]
fn members_tags_and_ports_have_names() {
    use RecordType::{A, AAAA, ANY, NS, SRV};
    let tags = [("Role", "Web"), ("v", "1.2 beta"), ("http_port", "80")];
    let odd = [
        ("a_port", "0"),
        ("b_port", "x"),
        ("zone", "東京"),
        ("e", ""),
    ];
    let mut zone = zone(&[
        member("a@h", "10.0.0.1", &tags),
        member("b@10.0.0.1", "::ffff:10.0.0.1", &odd),
        member("c@fd00::3", "fd00::3", &[("http_port", "81")]),
    ]);
    let (a, c) = ("1 1 80 a.h.node.convoke.", "1 1 81 c.fd00--3.node.convoke.");
    for (name, kind, expected) in [
        ("members.convoke", A, &["10.0.0.1"][..]),
        ("members.convoke", AAAA, &["fd00::3"]),
        ("members.convoke", ANY, &["10.0.0.1"]),
        ("b.10.0.0.1.node.convoke", A, &["10.0.0.1"]),
        ("c.fd00--3.node.convoke", AAAA, &["fd00::3"]),
        ("web.ROLE.tag.Convoke", A, &["10.0.0.1"]),
        ("1-2-beta.v.tag.convoke", A, &["10.0.0.1"]),
        ("--.zone.tag.convoke", A, &[]),
        ("_http._tcp.convoke", SRV, &[a, c]),
        ("_http._tcp.web.role.tag.convoke", SRV, &[a]),
        ("_a._tcp.convoke", SRV, &[]),
        ("_b._tcp.convoke", SRV, &[]),
        ("convoke", NS, &["a.h.node.convoke."]),
    ] {
        assert_eq!(ask(&mut zone, name, kind), expected, "{name} {kind}");
    }
}

#[test]
fn a_member_that_does_not_serve_is_in_no_name_of_a_tag_or_a_service() {
    use RecordType::{A, SRV};
    let tags = [("role", "web"), ("v", "1"), ("http_port", "80")];
    let serving = member("a@h", "10.0.0.1", &tags);
    let mut zone = zone(std::slice::from_ref(&serving));
    for (word, count) in [
        ("+maintenance", 0),
        ("+check-failing", 1),
        ("+unready", 0),
        ("", 1),
    ] {
        let changed = Arc::new(Profile {
            version: format!("0.2.0{word}").into(),
            ..Profile::clone(&serving)
        });
        zone.update([&changed].into_iter());
        for (name, kind, expected) in [
            ("members.convoke", A, 1),
            ("members.prefer-local-zone.convoke", A, 1),
            ("a.h.node.convoke", A, 1),
            ("web.role.tag.convoke", A, count),
            ("1.v.web.role.tag.convoke", A, count),
            ("web.role.tag.prefer-local-zone.convoke", A, count),
            ("_http._tcp.convoke", SRV, count),
            ("_http._tcp.1.v.web.role.tag.convoke", SRV, count),
        ] {
            for local_zone in [None, Some("a")] {
                zone.set_local_zone(local_zone);
                assert_eq!(ask(&mut zone, name, kind).len(), expected, "{name}{word}");
            }
        }
    }
}

#[test]
fn every_srv_target_leads_to_its_member_alone() {
    let long_host = format!("a@{}", vec!["h".repeat(61); 4].join("."));
    let names = [
        "n@h",
        "N@h",
        "n@h.i",
        "n@h-i",
        &format!("{}@h", "n".repeat(64)),
        &long_host,
        // The longest name that is spelled out, and the shortest that is not.
        &long_host[..240],
        &long_host[..241],
        "n@fd00::1",
    ];
    let members = (1..)
        .zip(names)
        .map(|(n, name)| member(name, &format!("10.0.0.{n}"), &[("x_port", &n.to_string())]));
    let mut zone = zone(&members.collect::<Vec<_>>());
    let services = ask(&mut zone, "_x._tcp.convoke", RecordType::SRV);
    assert_eq!(services.len(), names.len());
    for service in services {
        let fields: Vec<_> = service.trim_end_matches('.').split(' ').collect();
        let found = ask(&mut zone, fields[3], RecordType::A);
        assert_eq!(found, [format!("10.0.0.{}", fields[2])], "{service}");
    }
}

#[test]
fn negative_answers_tell_a_missing_name_from_a_missing_type() {
    use ResponseCode::{NXDomain, NoError};
    let mut zone = zone(&[member("a@h", "10.0.0.1", &[("role", "web")])]);
    for (name, code) in [
        ("convoke", NoError),
        ("members.convoke", NoError),
        ("_tcp.convoke", NoError),
        ("role.tag.convoke", NoError),
        ("h.node.convoke", NoError),
        ("b.h.node.convoke", NXDomain),
        ("x.a.h.node.convoke", NXDomain),
        ("rol.tag.convoke", NXDomain),
        ("db.role.tag.convoke", NXDomain),
        ("x.members.convoke", NXDomain),
        ("*.convoke", NXDomain),
    ] {
        let response = exchange(&mut zone, &query(name, RecordType::AAAA), Transport::Udp);
        assert_eq!(response.response_code, code, "{name}");
        assert!(response.authoritative && response.answers.is_empty());
        assert_eq!(response.authorities[0].record_type(), RecordType::SOA);
    }
}

#[test]
fn only_ordinary_queries_for_the_domain_are_answered() {
    let changed = |change: fn(&mut Message)| {
        let mut message = query("members.convoke", RecordType::A);
        change(&mut message);
        message
    };
    let future = with_edns(changed(|_| ()), |it| it.set_version(1));
    for (query, code) in [
        (query("example.org", RecordType::A), ResponseCode::Refused),
        (query("convoke", RecordType::AXFR), ResponseCode::Refused),
        (
            changed(|it| it.queries[0].query_class = DNSClass::CH),
            ResponseCode::Refused,
        ),
        (
            changed(|it| it.metadata.op_code = OpCode::Update),
            ResponseCode::NotImp,
        ),
        (changed(|it| it.queries.clear()), ResponseCode::FormErr),
        (
            changed(|it| it.queries.push(Query::new())),
            ResponseCode::FormErr,
        ),
        (future, ResponseCode::BADVERS),
    ] {
        let response = exchange(&mut web_servers(1), &query, Transport::Udp);
        assert_eq!(
            u16::from(response.response_code),
            u16::from(code),
            "{query}"
        );
        assert!(!response.authoritative && !response.recursion_available);
        assert_eq!((response.id, response.answers.len()), (7, 0));
    }
    let response = changed(|it| it.metadata.message_type = MessageType::Response);
    assert!(Request::parse(&response.to_vec().unwrap(), Transport::Udp).is_none());
}

#[test]
fn a_response_fits_what_the_client_allows_and_keeps_its_letter_case() {
    let mut zone = web_servers(40);
    for allowed in (0..5000).step_by(37) {
        let mut query = query("_Http._TCP.conVoke", RecordType::SRV);
        if allowed > 0 {
            query = with_edns(query, |it| it.set_max_payload(allowed).set_dnssec_ok(true));
        }
        let bytes = respond(&mut zone, &query.to_vec().unwrap(), Transport::Udp).unwrap();
        assert!(bytes.len() <= allowed.clamp(512, 4096).into());
        let response = Message::from_vec(&bytes).unwrap();
        assert_eq!(
            response.to_vec().unwrap().len(),
            bytes.len(),
            "no trailing bytes"
        );
        assert_eq!(response.truncation, response.answers.len() < 40);
        assert!(response.answers[0].name.eq_case(query.queries[0].name()));
        assert!(response.queries[0].name().eq_case(query.queries[0].name()));
        let echoed = response.edns.as_ref().map(|it| it.flags().dnssec_ok);
        assert_eq!(echoed, (allowed > 0).then_some(true));
    }
}

#[test]
fn a_large_set_gives_the_same_part_in_a_changing_order() {
    let (mut zone, name) = (web_servers(300), "members.convoke");
    let part = ask(&mut zone, name, RecordType::A);
    assert_eq!(BTreeSet::from_iter(&part).len(), RECORDS_MAX);
    assert_eq!(ask(&mut zone, name, RecordType::A), part);
    let question = &query(name, RecordType::A).queries[0];
    let answers: Vec<_> = (0..20).map(|_| zone.answer(question)).collect();
    assert!(answers.iter().all(|it| it.is_limited));
    assert!(
        answers
            .iter()
            .any(|it| it.records[0] != answers[0].records[0])
    );
    let services = query("_http._tcp.convoke", RecordType::SRV);
    let response = exchange(&mut zone, &services, Transport::Tcp);
    assert!(!response.truncation);
    assert_eq!(response.additionals.len(), RECORDS_MAX);
}

#[test]
fn after_any_history_the_zone_holds_exactly_its_members() {
    for seed in 0..20 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let (mut zone, mut members) = (zone(&[]), BTreeMap::new());
        for _ in 0..60 {
            let (n, ip) = (rng.u8(..6), format!("10.0.0.{}", rng.u8(..4)));
            let tags = [("role", ["a", "A", "b"][rng.usize(..3)]), ("x_port", "1")];
            match rng.u8(..3) {
                0 => members.remove(&n),
                _ => members.insert(n, member(&format!("n{n}@h"), &ip, &tags)),
            };
            zone.update(members.values());
            let chosen = members
                .values()
                .filter(|it| it.tags.get("role") != Some("b"));
            let ips = BTreeSet::from_iter(chosen.clone().map(|it| it.address.ip().to_string()));
            let found = ask(&mut zone, "a.role.tag.convoke", RecordType::A);
            assert_eq!(found, Vec::from_iter(ips), "seed {seed}");
            let found = ask(&mut zone, "_x._tcp.a.role.tag.convoke", RecordType::SRV);
            assert_eq!(found.len(), chosen.count(), "seed {seed}");
        }
        zone.update([].iter());
        let gone = zone.answer(&query("role.tag.convoke", RecordType::A).queries[0]);
        assert_eq!(gone.code, ResponseCode::NXDomain, "seed {seed}");
    }
}

#[test]
fn a_name_can_require_several_tags_and_prefer_the_local_zone() {
    use RecordType::{A, AAAA, SRV};
    let (web, port) = (("Role", "Web"), ("http_port", "80"));
    let mut zone = zone(&[
        member("a@h", "10.0.0.1", &[web, ("zone", "東京"), port]),
        member("b@h", "10.0.0.1", &[("v", "1.2"), ("zone", "eu")]),
        member("c@h", "10.0.0.3", &[web, ("v", "1.2"), port]),
        member("d@h", "fd00::4", &[web, ("zone", "eu")]),
    ]);
    zone.set_local_zone(Some("東京"));
    let (a, c) = ("1 1 80 a.h.node.convoke.", "1 1 80 c.h.node.convoke.");
    for (name, kind, expected) in [
        // Two members at one address do not pool their tags.
        ("1-2.v.WEB.role.tag", A, &["10.0.0.3"][..]),
        ("web.role.1-2.v.tag", A, &["10.0.0.3"]),
        ("80.http_port.web.role.1-2.v.tag", A, &["10.0.0.3"]),
        ("_http._tcp.web.role.1-2.v.tag", SRV, &[c]),
        ("members.Prefer-Local-Zone", A, &["10.0.0.1"]),
        ("members.prefer-local-zone", AAAA, &["fd00::4"]),
        ("_http._tcp.prefer-local-zone", SRV, &[a]),
        ("_http._tcp.web.role.tag.prefer-local-zone", SRV, &[a]),
        ("_http._tcp.1-2.v.tag.prefer-local-zone", SRV, &[c]),
        ("web.role.1-2.v.tag.prefer-local-zone", A, &["10.0.0.3"]),
    ] {
        let found = ask(&mut zone, &format!("{name}.convoke"), kind);
        assert_eq!(found, expected, "{name} {kind}");
    }
}

/// A resolver that minimizes its queries (RFC 9156) asks for every name above the one it needs.
#[test]
fn the_names_above_a_selection_exist() {
    let tags = [("role", "web"), ("v", "1"), ("e", ""), ("x_port", "1")];
    let mut zone = zone(&[member("a@h", "10.0.0.1", &tags)]);
    for local_zone in [None, Some("a")] {
        zone.set_local_zone(local_zone);
        let mut code = |name: &str| zone.answer(&query(name, RecordType::TXT).queries[0]).code;
        for domain in ["convoke", "prefer-local-zone.convoke"] {
            for name in ["_x._tcp.1.v.web.role.tag", "_x._tcp.1.v.tag", "_x._tcp"] {
                let mut name = &*format!("{name}.{domain}");
                while let Some((_, parent)) = name.split_once('.') {
                    assert_eq!(code(name), ResponseCode::NoError, "{name}");
                    name = parent;
                }
            }
            for name in [
                "2.v.web.role.tag",
                "e.web.role.tag",
                "w.web.role.tag",
                "_y._tcp.1.v.web.role.tag",
                "1.v._x._tcp.web.role.tag",
                "x.members",
                "a.h.node.prefer-local-zone",
                "members.prefer-local-zone.prefer-local-zone",
            ] {
                let name = format!("{name}.{domain}");
                assert_eq!(code(&name), ResponseCode::NXDomain, "{name}");
            }
        }
    }
}

#[test]
fn a_large_set_gives_the_same_part_under_any_name_and_after_a_new_scan() {
    let mut zone = web_servers(300);
    let part = ask(&mut zone, "members.convoke", RecordType::A);
    let name = "80.http_port.80.http_port.tag.convoke";
    assert_eq!(ask(&mut zone, name, RecordType::A), part);
    for n in 0..NAMES_MAX {
        let other = format!("{n}.v.80.http_port.tag.convoke");
        assert!(ask(&mut zone, &other, RecordType::A).is_empty());
    }
    assert_eq!(ask(&mut zone, name, RecordType::A), part);
    let question = &query(name, RecordType::A).queries[0];
    assert!(zone.answer(question).is_limited);
}

#[test]
fn after_any_history_a_large_set_gives_the_same_answer_as_a_new_scan() {
    let (mut rng, mut zone) = (fastrand::Rng::with_seed(1), zone(&[]));
    let mut members = BTreeMap::new();
    for (round, percent) in [90, 80, 95, 50, 30, 40, 10, 100, 35]
        .into_iter()
        .enumerate()
    {
        for n in 0..500 {
            // Pairs of members share an address.
            let ip = format!("10.0.0.{}", n / 2);
            members.remove(&n);
            if rng.u8(..100) < percent {
                members.insert(
                    n,
                    member(&format!("n{n}@h"), &ip, &[("v", "1"), ("x_port", "1")]),
                );
            }
        }
        zone.update(members.values());
        let unasked = "1.v.".repeat(round + 2);
        for (service, kind) in [("", RecordType::A), ("_x._tcp.", RecordType::SRV)] {
            let kept = ask(&mut zone, &format!("{service}1.v.tag.convoke"), kind);
            assert_ne!(kept, [""; 0]);
            assert_eq!(
                kept,
                ask(&mut zone, &format!("{service}{unasked}tag.convoke"), kind)
            );
        }
    }
}

#[test]
fn after_any_history_a_selection_has_its_local_members_or_else_all() {
    for seed in 0..20 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let (mut zone, mut members, mut local_zone) = (zone(&[]), BTreeMap::new(), None);
        for _ in 0..80 {
            let tags = ["role", "v", "zone"].map(|key| (key, ["a", "a", "b"][rng.usize(..3)]));
            let (n, ip) = (rng.u8(..8), format!("10.0.0.{}", rng.u8(..6)));
            let new = member(&format!("n{n}@h"), &ip, &tags[..rng.usize(2..=3)]);
            match rng.u8(..5) {
                0 => local_zone = [None, Some("a"), Some("b")][rng.usize(..3)],
                1 => drop(members.remove(&n)),
                _ => drop(members.insert(n, new)),
            }
            zone.update(members.values());
            zone.set_local_zone(local_zone);
            let with = |tags: &[(&str, &str)]| {
                let has = |it: &Profile, &(key, value): &(&str, &str)| {
                    it.tags.get(key).is_some_and(|found| found == value)
                };
                let chosen = (members.values()).filter(|it| tags.iter().all(|tag| has(it, tag)));
                let ips = BTreeSet::from_iter(chosen.map(|it| it.address.ip().to_string()));
                Vec::from_iter(ips)
            };
            for (name, tags) in [
                ("members", &[][..]),
                ("a.role.tag", &[("role", "a")]),
                ("b.v.a.role.tag", &[("role", "a"), ("v", "b")]),
            ] {
                let mut found = |domain| ask(&mut zone, &format!("{name}.{domain}"), RecordType::A);
                assert_eq!(found("convoke"), with(tags), "seed {seed}");
                let local = local_zone.map(|it| with(&[tags, &[("zone", it)]].concat()));
                let expected = local.filter(|it| !it.is_empty()).unwrap_or(with(tags));
                assert_eq!(found("prefer-local-zone.convoke"), expected, "seed {seed}");
            }
        }
    }
}

#[test]
fn a_damaged_query_gets_a_valid_response_or_none() {
    let (mut rng, mut zone) = (fastrand::Rng::with_seed(1), web_servers(3));
    let valid = with_edns(query("_http._tcp.convoke", RecordType::SRV), |it| it);
    for _ in 0..5000 {
        let mut bytes = valid.to_vec().unwrap();
        for _ in 0..rng.u8(1..4) {
            let at = rng.usize(..bytes.len());
            bytes[at] = rng.u8(..);
        }
        bytes.truncate(rng.usize(..bytes.len() * 3));
        if let Some(response) = respond(&mut zone, &bytes, Transport::Udp) {
            assert_eq!(response[..2], bytes[..2]);
            Message::from_vec(&response).unwrap();
        }
    }
}
