//! Members that do not answer.

use convoke_tests::Cut;

use super::Incident;
use super::incident::with_seeds;
use super::operator::{GONE, NOWHERE_ELSE, move_aside};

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

pub(super) fn dead_majority(rule: &'static str) -> Incident {
    let mut incident = Incident::seeded(&[1, 2, 3], rule);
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
