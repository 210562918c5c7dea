//! The metrics of roles, and of members that are not serving.

use convoke::{NotServing, View};
use convoke_core::NodeName;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::registry::Registry;
use strum::VariantArray as _;

use crate::agent::api::census::Census;
use crate::model::role::{Role, Seats};

const NAMED_MEMBERS_MAX: i64 = 32;
/// Up to this size, every node names the members that are not serving.
const ALL_REPORTING_MAX: usize = convoke_core::voting::VOTERS_MAX;
/// Number of voters that name them in a larger cluster.
const REPORTERS: usize = 3;

pub(super) fn register(registry: &mut Registry, view: &View, census: &Census<'_>) {
    register_roles(registry, view, census);
    register_not_serving(registry, view, census);
}

fn register_roles(registry: &mut Registry, view: &View, census: &Census<'_>) {
    let seats = Seats::of(view);
    let own = view
        .member(view.local())
        .and_then(|local| seats.role(local));
    let roles = Family::<[(&str, &str); 1], Gauge>::default();
    for &role in Role::VARIANTS {
        let labels = [("role", role.as_str())];
        roles.get_or_create(&labels).set((own == Some(role)).into());
    }
    registry.register("convoke_role", "1 for this node's role", roles);
    registry.register(
        "convoke_workers_failed",
        "Failed members that are workers",
        ConstGauge::new(census.failed_workers.len()),
    );
    registry.register(
        "convoke_voters_unreachable_in_maintenance",
        "Unreachable voters that were in maintenance when they last ran",
        ConstGauge::new(census.voters_in_maintenance),
    );
}

/// Only the first few members of each reason get a series.
fn register_not_serving(registry: &mut Registry, view: &View, census: &Census<'_>) {
    let counts = Family::<[(&str, &str); 1], Gauge>::default();
    let named = Family::<[(&str, String); 2], Gauge>::default();
    for reason in NotServing::ALL {
        counts.get_or_create(&[("reason", reason.as_str())]).set(0);
    }
    let is_fit = |voter: &&NodeName| {
        view.member(voter).is_some_and(|it| {
            it.state.is_running() && it.not_serving() != Some(NotServing::Unready)
        })
    };
    let voters = view.quorum_status().voters().filter(is_fit);
    let is_reporter = names_members(view.local(), view.size(), voters);
    for &(name, reason) in &census.not_serving {
        let before = counts.get_or_create(&[("reason", reason.as_str())]).inc();
        if is_reporter && before < NAMED_MEMBERS_MAX {
            let labels = [("member", name.to_string()), ("reason", reason.to_string())];
            named.get_or_create(&labels).set(1);
        }
    }
    let help = "Running members that say that they are not serving";
    registry.register("convoke_members_not_serving", help, counts);
    let help = "1 for a member that is not serving; at most 32 members per reason";
    registry.register("convoke_member_not_serving", help, named);
}

/// If all nodes of a large cluster named members, a roll through maintenance would create a series for
/// every pair. The voters with the lowest IDs are chosen, because they keep their seats longest.
fn names_members<'a>(
    local: &NodeName,
    size: usize,
    voters: impl Iterator<Item = &'a NodeName>,
) -> bool {
    let mut ids: Vec<_> = voters.map(NodeName::id).collect();
    ids.sort_unstable();
    ids.truncate(REPORTERS);
    size <= ALL_REPORTING_MAX || ids.contains(&local.id())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn above_127_members_only_three_voters_name_those_that_are_not_serving() {
        for (size, voters, wanted) in [
            (3, 0, 3),
            (127, 5, 127),
            (128, 1, 1),
            (128, 127, 3),
            (5000, 5, 3),
        ] {
            let all: Vec<NodeName> = (0..size)
                .map(|n| format!("n{n}@h").parse().unwrap())
                .collect();
            let reports = |local: &&NodeName| names_members(local, size, all[..voters].iter());
            assert_eq!(all.iter().filter(reports).count(), wanted, "of {size}");
        }
    }
}
