//! Compares `config check` and `config show` with those of the previous release, on generated files.
//!
//! Whatever the release accepts, the current build must accept, with the same effective values. No node
//! runs, and nothing binds, resolves or contacts the addresses in the files.
//!
//! The first seed is `TESTS_SEED`, or else `SEED_OFFSET`, or else 0.

mod comparison;
mod file;
mod limits;

use std::ops::Range;

use convoke_tests::{Fleet, rounds};
use fastrand::Rng;

use super::rolling::released_binary;
use comparison::{Comparison, Exception};
use file::{File, Services};
use limits::Limit;

/// The differences that are intended. Each corrects a wrong result, and breaks no set-up that worked.
const EXCEPTIONS: &[Exception] = &[];

const FILES_PER_SEED: usize = 48;
/// How many files are drawn to find one that the release accepts.
const DRAWS_MAX: usize = 64;

#[test]
fn drawn_files_keep_their_meaning() {
    let comparison = with_the_release();
    let (mut accepted, mut all) = (0, 0);
    for seed in seeds() {
        let mut rng = Rng::with_seed(seed);
        for _ in 0..FILES_PER_SEED {
            accepted += usize::from(compare(&comparison, seed, &File::draw(&mut rng)));
            all += 1;
        }
    }
    assert!(
        accepted.min(all - accepted) >= all / 6,
        "the release accepts {accepted} of {all} files, with the seeds {:?}",
        seeds()
    );
}

#[test]
fn files_at_each_limit_keep_their_meaning() {
    let comparison = with_the_release();
    for seed in seeds() {
        let mut rng = Rng::with_seed(seed);
        for group in limits::groups() {
            compare_around(&comparison, seed, &mut rng, &group);
        }
    }
}

/// Releases count the bytes of the checks' tags differently, so this searches for the release's limit.
#[test]
fn the_largest_tags_that_the_release_accepts_still_fit() {
    let comparison = with_the_release();
    let paddings: Vec<usize> = (0..=512).collect();
    for seed in seeds() {
        let mut rng = Rng::with_seed(seed);
        for services in Services::ALL {
            let mut drawn = (0..DRAWS_MAX).map(|_| File::draw_with(&mut rng, services));
            let file = drawn.find(|file| comparison.release_accepts(&file.padded(1)));
            let file = file.unwrap_or_else(|| panic!("seed {seed}: no file has {services:?}"));
            let first_refused =
                paddings.partition_point(|&bytes| comparison.release_accepts(&file.padded(bytes)));
            let accepted = [first_refused - 2, first_refused - 1, first_refused]
                .map(|bytes| compare(&comparison, seed, &file.padded(bytes)));
            assert_eq!(accepted, [true, true, false], "seed {seed}:\n{file}");
        }
    }
}

#[test]
fn every_exception_is_needed_in_full() {
    assert_eq!(with_the_release().check_exceptions(), Ok(()));
}

fn with_the_release() -> Comparison {
    let (fleet, released) = (Fleet::new(), released_binary());
    Comparison {
        released: fleet.launch(1).binary(Some(&released)),
        current: fleet.launch(1),
        exceptions: EXCEPTIONS.to_vec(),
        path: fleet.folder().join("drawn.toml"),
    }
}

fn seeds() -> Range<u64> {
    let number = |name| Some(std::env::var(name).ok()?.parse().expect(name));
    let first = number("TESTS_SEED").or_else(|| number("SEED_OFFSET"));
    let first: u64 = first.unwrap_or(0);
    first..first + rounds(1, 20) as u64
}

/// Compares a file at all these limits, one step inside them all, and one step beyond each.
fn compare_around(comparison: &Comparison, seed: u64, rng: &mut Rng, group: &[Limit]) {
    let inside = |file: &File, steps: i64| {
        let apply = |file, limit: &Limit| limit.apply(&file, limit.last - steps * limit.step);
        group.iter().fold(file.clone(), apply)
    };
    let mut drawn = (0..DRAWS_MAX).map(|_| inside(&File::draw_plausible(rng), 0));
    let file = drawn.find(|file| compare(comparison, seed, file));
    let file = file.unwrap_or_else(|| {
        let file = inside(&File::default(), 0);
        panic!("seed {seed}: the release accepts no file with:\n{file}")
    });
    compare(comparison, seed, &inside(&file, 1));
    for limit in group {
        let (name, last) = (limit.name, limit.last);
        let beyond = limit.apply(&file, last + limit.step);
        assert!(
            !compare(comparison, seed, &beyond),
            "seed {seed}: the release has no limit at {name} = {last}:\n{beyond}"
        );
    }
}

/// Returns whether the release accepts the file. Panics on a difference.
fn compare(comparison: &Comparison, seed: u64, file: &File) -> bool {
    let lines = file.lines();
    comparison.compare(&lines).unwrap_or_else(|difference| {
        panic!("{difference}\nRepeat this with TESTS_SEED={seed}. The file:\n{file}")
    })
}
