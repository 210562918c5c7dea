//! Follows each risky step to its end: where it is meant to be taken, and where things only look alike.
//!
//! A situation causes an [`Incident`], and says which cautions are untrue in it. The [`operator`] takes
//! every other printed step, so advice that lacks its caution does its harm here. The situation then
//! repairs what remains of the fault, and all must end alike: see [`Incident::expect_resolved`].
//! The situations in [`causes`] also check that every command names the same cause.

mod causes;
mod data;
mod incident;
mod joins;
mod losses;
pub(crate) mod operator;

use std::path::Path;
use std::thread;

use convoke_core::remedy::{Source, Step};

use self::incident::Incident;

type Situations = &'static [fn() -> Incident];

/// The situations that a step is meant for, and those that look alike.
fn table(step: Step<'_>) -> (Situations, Situations) {
    match step {
        Step::Join { .. } => (
            &[
                joins::diagnosis_on_the_new_host,
                joins::diagnosis_of_a_member_that_left,
                joins::join_on_the_wrong_host,
                joins::diagnosis_on_a_stale_host,
            ],
            &[
                joins::diagnosis_on_a_member,
                joins::diagnosis_on_a_member_without_quorum,
                joins::leave_through_a_url,
                data::seed_of_another_cluster,
            ],
        ),
        Step::Reunite { .. } => (
            &[joins::sides_without_autoheal],
            &[joins::dead_side_without_autoheal],
        ),
        Step::EnableDiscovery => (
            &[joins::member_with_discovery_off],
            &[joins::writes_after_a_leave],
        ),
        Step::Remove {
            has_quorum: true, ..
        } => (&[losses::one_dead_member], &[losses::one_member_cut_off]),
        Step::Remove {
            has_quorum: false, ..
        } => (
            &[losses::unheard_leave],
            &[
                || losses::cut_pair("majority"),
                || losses::successors_elsewhere("majority"),
                losses::removal_undone_before_the_repair,
                losses::removal_undone_after_the_repair,
            ],
        ),
        Step::LowerQuorum(_) => (
            &[losses::dead_majority_of_a_static_quorum],
            &[
                || losses::cut_pair("static:2"),
                || losses::successors_elsewhere("static:2"),
            ],
        ),
        Step::Import { .. } => (
            &[
                data::backup_with_the_only_copy,
                data::renamed_single_node,
                data::moved_single_node,
                data::single_node_with_a_damaged_state_file,
                data::single_node_with_a_damaged_log,
            ],
            &[data::outdated_backup, data::renamed_member],
        ),
        Step::Erase { .. } => (
            &[data::host_of_another_cluster],
            &[data::mistyped_cluster_name],
        ),
    }
}

fn follow(step: Step<'_>) {
    let (intended, alike) = table(step);
    resolve(&[intended, alike].concat());
}

/// The situations mostly wait, so they run side by side.
fn resolve(situations: &[fn() -> Incident]) {
    thread::scope(|scope| {
        for situation in situations {
            scope.spawn(|| situation().expect_resolved());
        }
    });
}

#[test]
fn each_incident_has_one_cause_and_its_first_remedy_works() {
    resolve(&[
        causes::lost_quorum,
        || causes::old_host_beside_the_cluster_to_keep(true),
        || causes::old_host_beside_the_cluster_to_keep(false),
        causes::old_host_with_the_only_keys,
        || causes::removed_host("majority"),
        || causes::removed_host("static:2"),
        || causes::removed_host("none"),
        joins::two_removed_hosts,
        causes::copied_name,
        causes::shared_nat_address,
        causes::blocked_rpc_port,
    ]);
}

#[test]
fn a_join_is_safe_to_follow() {
    follow(Step::JOIN_A_MEMBER);
}

#[test]
#[ignore = "long: waits for partitions to be detected and to heal"]
fn a_reunion_is_safe_to_follow() {
    follow(Step::Reunite { on: "", target: "" });
}

#[test]
fn enabling_discovery_is_safe_to_follow() {
    follow(Step::EnableDiscovery);
}

#[test]
#[ignore = "long: waits for partitions to be detected and to heal"]
fn a_removal_with_quorum_is_safe_to_follow() {
    follow(Step::Remove {
        members: &[],
        has_quorum: true,
    });
}

#[test]
fn a_removal_without_quorum_is_safe_to_follow() {
    follow(Step::Remove {
        members: &[],
        has_quorum: false,
    });
}

#[test]
#[ignore = "long: waits for partitions to be detected and to heal"]
fn a_lower_quorum_is_safe_to_follow() {
    follow(Step::LowerQuorum(None));
}

#[test]
fn an_import_is_safe_to_follow() {
    follow(Step::Import {
        source: Source::File(Path::new("")),
        node: None,
    });
}

#[test]
fn an_erasure_is_safe_to_follow() {
    follow(Step::Erase { on: "", dir: None });
}
