use std::collections::BTreeSet;

use super::*;
use crate::view::ports::{declared, has_tag};

#[test]
fn every_port_under_one_key_is_published_and_reserves_its_size() {
    let port = |value: &str| Tags::from([("a_port".into(), value.into())]);
    let shown = |table: &Table| {
        let tags = table.published().into_iter();
        Vec::from_iter(tags.map(|(key, value)| format!("{key}={value}"))).join(" ")
    };
    let mut table = Table::default();
    let ids = ["1", "22", "22"].map(|it| table.reserve(port(it)).unwrap());
    for (index, is_active, expected) in [
        (1, true, "a_port=22"),
        (0, true, "a_port=1 a_port.22=22"),
        (2, true, "a_port=1 a_port.22=22"),
        (0, false, "a_port=22"),
        (0, true, "a_port=1 a_port.22=22"),
    ] {
        table.set_active(ids[index], is_active);
        assert_eq!(shown(&table), expected);
    }
    let is_held = ServiceError::TagHeld("a_port".into());
    assert_eq!(table.reserve(port("none")), Err(is_held));
    table.set_plain(table.published()).unwrap();
    assert_eq!(table.plain, Tags::new());
    // Both ports count with their longer keys: 11 and 13 bytes.
    let filler = |bytes| Tags::from([("x".into(), "x".repeat(bytes))]);
    assert!(table.set_plain(filler(486)).is_err());
    table.set_plain(filler(485)).unwrap();
    assert!(table.reserve(port("3")).is_err());
}

fn parse(text: &str) -> Tags {
    let tags = text
        .split_whitespace()
        .map(|it| it.split_once('=').unwrap());
    tags.map(|(key, value)| (key.into(), value.into()))
        .collect()
}

#[test]
fn scopes_appear_only_where_an_instance_lacks_a_tag() {
    // A holder that begins with `!` is inactive.
    for (holders, expected) in [
        ("a=1 x_port=1, b=1 x_port=2", "x_port[a]=1 x_port[b]=2"),
        ("a=1 x_port=1, a=1 b=1 x_port=2", "x_port[b]=2"),
        ("a=1 x_port=1, a=1 x_port=2", ""),
        ("a=1 x_port=1, x_port=2 y_port=3", "x_port[a]=1 *_port[a]=1"),
        ("a=1 x_port=1, b=1 x_port=1", ""),
        ("a=1 x_port=1, b=1 y_port=2", "*_port[a]=1 *_port[b]=2"),
        ("a=1 x_port=1 y_port=2", ""),
        ("a=1 x_port=1, y_port=2, z_port=3", "*_port[a]=1"),
        ("a=1 x_port=1, !b=1 x_port=2", ""),
        ("a=1 x_port=1, a=1 x_port=2, b=1", ""),
        ("a=1 x_port=1, !b=1 x_port=2, b=1", ""),
        (
            "a=1 x_port=1, b=1 x_port=2, x_port=3",
            "x_port[a]=1 x_port[b]=2",
        ),
    ] {
        let mut table = Table::default();
        for holder in holders.split(", ") {
            let id = table.reserve(parse(holder.trim_start_matches('!')));
            table.set_active(id.unwrap(), !holder.starts_with('!'));
        }
        let (mut scopes, held) = (table.published(), table.held());
        scopes.retain(|key, _| !held.contains_key(key));
        assert_eq!(scopes, parse(expected), "{holders}");
        table.set_plain(table.published()).unwrap();
        table.suspend(true);
        assert_eq!(table.published(), Tags::new(), "{holders}");
    }
}

#[test]
fn an_instance_has_the_tags_of_its_own_holders_and_of_those_without_a_port() {
    let ports = ["", "x_port=1", "x_port=2", "y_port=3", "x_port=1 y_port=4"];
    let kinds = ["", "a=1", "b=1"].map(|label| ports.map(|it| parse(&format!("{label} {it}"))));
    let kinds = kinds.concat();
    let instances = |tags: &Tags| -> Vec<(String, u16)> {
        let all = tags.iter().filter_map(|it| declared(it.0, it.1));
        all.map(|(name, port)| (name.into(), port)).collect()
    };
    for number in 0..kinds.len().pow(3) {
        let holders = [0, 1, 2].map(|n| &kinds[number / kinds.len().pow(n) % kinds.len()]);
        let table = Table::new(parse("zone=1 z_port=5"));
        let tags = table.published_with(holders.into_iter());
        for instance in instances(&tags) {
            for key in ["a", "b", "zone"]
                .into_iter()
                .filter(|it| tags.contains_key(*it))
            {
                let gives = |holder: &&Tags| {
                    let own = instances(holder);
                    holder.contains_key(key) && (own.is_empty() || own.contains(&instance))
                };
                assert_eq!(
                    has_tag(&(&tags).into(), (&instance.0, instance.1), key),
                    key == "zone" || holders.iter().any(gives),
                    "{key} of {instance:?} among {holders:?}"
                );
            }
        }
    }
}

#[test]
fn the_scopes_within_a_service_get_room_first() {
    let holders = ["a=1 web_port=1", "web_port=2", "x_port=3"].map(parse);
    // The holders take 37 bytes, and `web_port[a]=1` takes 14.
    let filler = Tags::from([("z".into(), "z".repeat(TAGS_BYTES_MAX - 3 - 37 - 14))]);
    let tags = Table::new(filler).published_with(holders.iter());
    assert!(tags.contains_key("web_port[a]") && !tags.contains_key("*_port[a]"));
}

#[test]
fn scopes_take_only_the_room_that_the_users_tags_leave() {
    let filler = |bytes| Tags::from([("z".into(), "z".repeat(bytes))]);
    let mut outcomes = BTreeSet::new();
    for seed in 0..200 {
        let (mut rng, mut table) = (fastrand::Rng::with_seed(seed), Table::default());
        let ids = [(); 5].map(|()| {
            let port = format!("x_port={}", rng.u8(1..4));
            let tags = ["a=1", "b=1", "y_port=9", &port, &port];
            let tags = Vec::from_iter(tags.into_iter().filter(|_| rng.bool()));
            table.reserve(parse(&tags.join(" "))).unwrap()
        });
        let reserved: Tags = (table.reserved().map(|it| (it.1, it.2.clone()))).collect();
        let room = TAGS_BYTES_MAX - 3 - reserved.iter().map(tag_bytes).sum::<usize>();
        assert!(table.set_plain(filler(room + 1)).is_err(), "seed {seed}");
        table.set_plain(filler(room)).unwrap();
        table.set_plain(filler(room - rng.usize(..20))).unwrap();
        for _ in 0..50 {
            match (rng.u8(..20), ids[rng.usize(..ids.len())]) {
                (0, id) => table.remove(id),
                (_, id) => _ = table.set_active(id, rng.bool()),
            }
            let (published, left_out) = (table.published(), table.scopes_left_out());
            assert_eq!(check_size(&published), Ok(()), "seed {seed}");
            let (mut expected, scopes) = (table.plain.clone(), table.active_scopes());
            expected.extend(table.held().into_iter().chain(scopes.clone()));
            for key in &left_out {
                let mut with_it = published.clone();
                with_it.extend(expected.remove_entry(key));
                assert!(check_size(&with_it).is_err(), "seed {seed}: {key} fits");
            }
            assert_eq!(published, expected, "seed {seed}");
            outcomes.insert((left_out.len() < scopes.len(), left_out.is_empty()));
        }
    }
    assert_eq!(outcomes.len(), 4, "some, all, none or no scopes at all");
}

#[test]
fn a_users_tag_keeps_a_key_that_a_scope_would_have() {
    let own = parse("x_port[a]=mine");
    let mut table = Table::new(own.clone());
    for holder in ["a=1 x_port=1", "b=1 x_port=2"] {
        let id = table.reserve(parse(holder)).unwrap();
        table.set_active(id, true);
    }
    table.set_plain(table.published()).unwrap();
    assert_eq!(table.plain, own);
    assert_eq!(table.published()["x_port[a]"], "mine");
    assert_eq!(table.scopes_left_out(), ["x_port[a]"]);
    let deletion = [("x_port[a]".into(), None)].into();
    table.begin_changes(&deletion).unwrap();
    table.finish_changes(true);
    assert_eq!(table.published()["x_port[a]"], "1");
}

#[test]
fn a_batch_publishes_nothing_before_its_end_except_a_suspension() {
    let tags = |key: &str| Tags::from([(key.into(), "1".into())]);
    let mut table = Table::new(tags("a"));
    table.begin_batch();
    table.set_plain(Tags::new()).unwrap();
    assert_eq!(table.published(), tags("a"));
    let id = table.reserve(tags("b")).unwrap();
    table.set_active(id, true);
    table.end_batch();
    assert_eq!(table.published(), tags("b"));
    table.begin_batch();
    table.suspend(true);
    assert_eq!(table.published(), Tags::new());
}

#[test]
fn in_seeded_histories_the_tags_fit_and_are_those_of_their_holders() {
    for seed in 0..200 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let (mut table, mut holders) = (Table::default(), Vec::<(_, Tags, bool)>::new());
        for _ in 0..100 {
            let tag = (rng.char('a'..='f').into(), "x".repeat(rng.usize(..3) * 120));
            let (tags, index) = (Tags::from([tag.clone()]), rng.usize(..=holders.len()));
            match (rng.u8(..7), holders.get_mut(index)) {
                (0, _) => {
                    holders.extend(table.reserve(tags.clone()).map(|id| (id, tags, false)));
                }
                (1, Some((id, _, is_active))) => {
                    *is_active = !*is_active;
                    assert!(table.set_active(*id, *is_active));
                }
                (2, Some(_)) => table.remove(holders.remove(index).0),
                (3, Some((id, held, _))) if table.replace(*id, tags.clone()).is_ok() => {
                    *held = tags;
                }
                (4, _) => drop(table.set_plain(table.published())),
                (5, _) => {
                    drop(table.begin_changes(&[(tag.0, rng.bool().then_some(tag.1))].into()));
                }
                _ => table.finish_changes(rng.bool()),
            }
            let published = table.published();
            assert_eq!(check_size(&published), Ok(()), "seed {seed}");
            for (key, value) in holders.iter().flat_map(|(_, tags, _)| tags) {
                let is_active = holders.iter().any(|it| it.2 && it.1.contains_key(key));
                assert_eq!(
                    published.get(key),
                    is_active.then_some(value),
                    "seed {seed}"
                );
            }
        }
        table.drain();
        assert_eq!(table.published(), table.plain);
    }
}
