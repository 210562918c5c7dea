//! Members that do not answer.

use convoke_tests::Cut;

use super::Incident;
use super::incident::with_seeds;
use super::operator::{GONE, NOWHERE_ELSE, move_aside, run_printed};
use crate::services::{output, wait_for_output};

pub(super) fn one_dead_member() -> Incident {
    let mut incident = Incident::seeded(&[1, 2, 3], "majority");
    incident.kill(&[3]);
    incident.write_new_keys(1);
    incident.follow_status(1, &["members_failed"], &[]);
    incident
}

pub(super) fn one_member_cut_off() -> Incident {
    cut_off_first(&[1, 2, 3], "majority")
}

pub(super) fn cut_pair(rule: &'static str) -> Incident {
    cut_off_first(&[1, 2], rule)
}

fn cut_off_first(members: &[u8], rule: &'static str) -> Incident {
    let mut incident = Incident::seeded(members, rule);
    incident.network.cut(&Cut::sides(&[1..=1, 2..=3]));
    incident.write_new_keys(2);
    for &n in members {
        incident.follow_status(n, &["members_failed"], &[GONE]);
    }
    follow_without_gaining_quorum(&mut incident, GONE);
    incident.network.mend();
    incident
}

pub(super) fn dead_majority_of_a_static_quorum() -> Incident {
    let mut incident = Incident::seeded(&[1, 2, 3], "static:2");
    incident.write_new_keys(1);
    incident.kill(&[2, 3]);
    for n in [2, 3] {
        incident[1].wait_for_state(&incident[n].name, "failed");
    }
    incident.follow_status(1, &["no_quorum"], &[]);
    incident
}

/// Host 1 returns after all members that it knew were replaced.
pub(super) fn successors_elsewhere(rule: &'static str) -> Incident {
    let mut incident = Incident::seeded(&[1, 2, 3], rule);
    incident.kill(&[1]);
    incident.remove(2, 1);
    for (old, new) in [(2, 4), (3, 5)] {
        incident.start(new);
        incident[new].join(&incident[3].name);
        incident.wait_for_voters(new, 3);
        incident.campaign(new);
        incident[old].terminate();
        incident.remove(new, old);
        incident.wait_for_voters(new, 2);
    }
    incident.write_new_keys(4);
    incident[1].restart();
    incident.campaign(1);
    follow_without_gaining_quorum(&mut incident, NOWHERE_ELSE);

    // The runbook's repair.
    incident.kill(&[1]);
    move_aside(&incident[1].data_dir());
    incident[1].restart_as(|launch| with_seeds(launch, &[1, 4, 5]));
    incident
}

/// It has no job, because the node that leaves is a cluster of its own.
pub(super) fn unheard_leave() -> Incident {
    let mut incident = Incident::new(2, "majority");
    incident.form(&[1, 2], |launch| with_seeds(launch, &[1, 2]));
    incident.write_new_keys(1);
    incident.network.cut(&Cut::sides(&[1..=1, 2..=2]));
    let notes = output(&incident[2], &["cluster", "leave"]);
    assert!(notes.contains("No member confirmed the leave"), "{notes}");
    incident.network.mend();
    let leaver = &incident[2].name;
    incident[1].wait_for_state(leaver, "left");
    let why = output(&incident[1], &["why", leaver]);
    assert!(
        why.contains("it left") && !why.contains("graceful"),
        "{why}"
    );
    incident.remedies(1, &["no_quorum"]);
    run_printed(&incident[1], &notes, "convoke cluster force-leave");
    incident.kill(&[2]);
    incident
}

/// Host 1 is cut off, and removes the majority against the caution. Returns what that prints. There is no
/// job, because the slip itself makes two leaders.
fn removal_of_the_majority() -> (Incident, String) {
    let mut incident = Incident::new(3, "majority");
    incident.form(&[1, 2, 3], |launch| with_seeds(launch, &[1, 2, 3]));
    output(&incident[1], &["kv", "put", "db", "old"]);
    wait_for_output(&incident[2], &["kv", "get", "db"], "old");
    incident.network.cut(&Cut::sides(&[1..=1, 2..=3]));
    incident.write_new_keys(2);
    wait_for_output(&incident[3], &["kv", "get", "db"], "new");
    for n in [2, 3] {
        incident[1].wait_for_state(&incident[n].name, "failed");
    }
    let remedies = incident.remedies(1, &["no_quorum"]);
    let notes = run_printed(&incident[1], &remedies, "convoke cluster force-leave");
    for text in [&remedies, &notes] {
        assert!(
            text.contains("splits the cluster, and later evicts"),
            "{text}"
        );
    }
    assert!(
        remedies.contains("carried on without this node"),
        "{remedies}"
    );
    assert!(notes.contains("Only in that case, stop"), "{notes}");
    (incident, notes)
}

pub(super) fn removal_undone_before_the_repair() -> Incident {
    let (mut incident, notes) = removal_of_the_majority();
    // The notes name the manual's procedure.
    let title = notes.split('"').nth(1).expect("a title");
    let page = include_str!("../../../../../cli/docs/quorum.md");
    assert!(page.contains(&format!("## {title}\n")), "{notes}");
    incident[1].terminate();
    move_aside(&incident[1].data_dir());
    incident.network.mend();
    incident[1].restart();
    incident
}

pub(super) fn removal_undone_after_the_repair() -> Incident {
    let (mut incident, _) = removal_of_the_majority();
    incident.network.mend();
    for (n, remedies) in [2, 3].map(|n| (n, incident.remedies(n, &["withdrawn"]))) {
        let notes = incident.follow(n, &remedies, &[]);
        assert!(
            remedies.contains("saves the old ones to a file"),
            "{remedies}"
        );
        assert!(
            notes.contains("Discovery (static) is still disabled"),
            "{notes}"
        );
        let status = output(&incident[n], &["cluster", "status"]);
        assert!(!status.contains("withdrawn:"), "{status}");
        run_printed(&incident[n], &notes, "convoke kv import");
    }
    incident
}

/// Follows what host 1 says in its status, in `health` and in a refused rotation.
fn follow_without_gaining_quorum(incident: &mut Incident, untrue: &str) {
    incident[1].wait_for_status_line(&[untrue]);
    incident.follow_status(1, &["no_quorum"], &[untrue]);
    for command in [&["health"][..], &["secret", "rotate"]] {
        let refused = incident[1].convoke(command);
        incident.follow(1, &refused.expect_code(1).stderr, &[untrue]);
    }
    assert!(!incident[1].view().cluster.quorum);
}
