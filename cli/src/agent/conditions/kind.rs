//! The catalogue of conditions. Identifiers and severities are part of the API and of the metrics.

use crate::model::conditions::{Condition, Severity};
use crate::model::health::Fault;

/// A kind of condition. The order is that of the list, so it descends in severity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    EngineStalled,
    Downed,
    NoQuorum,
    Partition,
    StorageFailing,
    CertificateInvalid,
    CertificateExpiring,
    CrlIneffective,
    TaskPanicked,
    AddressUnreachable,
    NotReached,
    Withdrawn,
    NoMargin,
    MembersMissing,
    MembersFailed,
    MembersUnready,
    LinksBlocked,
    ForeignSeed,
    NameInUse,
    RulesDiffer,
    StaticQuorum,
    StillVoting,
    KeysOutOfSync,
    Overloaded,
    TimersLate,
    DiscoveryFailing,
    EpmdUnregistered,
    CheckFailing,
    HoldRefused,
    ReloadRefused,
    HostRenamed,
    RestartNeeded,
    CredentialsNotReloading,
    CrlOutdated,
    HttpsCertificateInvalid,
    HttpsNotReloading,
    LogBlocked,
    UnusedDataDirectory,
    DamagedFile,
    TagsLeftOut,
    InstanceTagsLeftOut,
    StartupWarning,
    Maintenance,
    MembersInMaintenance,
    Synchronizing,
    Stopping,
    PemBlockUnused,
}

/// The identifier, the severity and the title of every kind, in the order of [`Kind`].
#[rustfmt::skip]
const CATALOGUE: &[(Kind, &str, Severity, &str)] = &[
    (Kind::EngineStalled, "engine_stalled", Severity::Critical, "This node is unhealthy"),
    (Kind::Downed, "downed", Severity::Critical, "This node is downed"),
    (Kind::NoQuorum, "no_quorum", Severity::Critical, "No quorum"),
    (Kind::Partition, "partition", Severity::Critical, "Network partition"),
    (Kind::StorageFailing, "storage_failing", Severity::Critical, "This node cannot write to its disk"),
    (Kind::CertificateInvalid, "certificate_invalid", Severity::Critical, "Peers refuse this node's certificate"),
    (Kind::CertificateExpiring, "certificate_expiring", Severity::Critical, "This node's certificate expires soon"),
    (Kind::CrlIneffective, "crl_ineffective", Severity::Critical, "A revocation list has no effect"),
    (Kind::TaskPanicked, "task_panicked", Severity::Warning, "A part of this node may have stopped"),
    (Kind::AddressUnreachable, "address_unreachable", Severity::Warning, "Other hosts may not reach this node's address"),
    (Kind::NotReached, "not_reached", Severity::Warning, "This node has not reached its cluster"),
    (Kind::Withdrawn, "withdrawn", Severity::Warning, "This node is out of its cluster"),
    (Kind::NoMargin, "no_margin", Severity::Warning, "One more failure ends quorum"),
    (Kind::MembersMissing, "members_missing", Severity::Warning, "Fewer members than expected"),
    (Kind::MembersFailed, "members_failed", Severity::Warning, "Members have failed"),
    (Kind::MembersUnready, "members_unready", Severity::Warning, "Members do not become ready"),
    (Kind::LinksBlocked, "links_blocked", Severity::Warning, "Running members do not answer this node"),
    (Kind::ForeignSeed, "foreign_seed", Severity::Warning, "The seeds are in two clusters"),
    (Kind::NameInUse, "name_in_use", Severity::Warning, "This node's name is in use"),
    (Kind::RulesDiffer, "rules_differ", Severity::Warning, "Quorum rules differ"),
    (Kind::StaticQuorum, "static_quorum", Severity::Warning, "The static quorum is too small"),
    (Kind::StillVoting, "still_voting", Severity::Warning, "Members that should not vote are voters"),
    (Kind::KeysOutOfSync, "keys_out_of_sync", Severity::Warning, "This node's keys are out of sync"),
    (Kind::Overloaded, "overloaded", Severity::Warning, "This node is overloaded"),
    (Kind::TimersLate, "timers_late", Severity::Warning, "This node waits for the CPU"),
    (Kind::DiscoveryFailing, "discovery_failing", Severity::Warning, "Discovery is failing"),
    (Kind::EpmdUnregistered, "epmd_unregistered", Severity::Warning, "This node is not registered with epmd"),
    (Kind::CheckFailing, "check_failing", Severity::Warning, "Checks are failing"),
    (Kind::HoldRefused, "hold_refused", Severity::Warning, "Tags of a service were refused"),
    (Kind::ReloadRefused, "reload_refused", Severity::Warning, "The next start would fail"),
    (Kind::HostRenamed, "host_renamed", Severity::Warning, "The next start would be another node"),
    (Kind::RestartNeeded, "restart_needed", Severity::Warning, "Changed keys are not in effect"),
    (Kind::CredentialsNotReloading, "credentials_not_reloading", Severity::Warning, "Changed credentials cannot be loaded"),
    (Kind::CrlOutdated, "crl_outdated", Severity::Warning, "A revocation list is outdated"),
    (Kind::HttpsCertificateInvalid, "https_certificate_invalid", Severity::Warning, "Clients refuse the HTTPS certificate"),
    (Kind::HttpsNotReloading, "https_not_reloading", Severity::Warning, "The changed HTTPS certificate cannot be loaded"),
    (Kind::LogBlocked, "log_blocked", Severity::Warning, "Log lines are being dropped"),
    (Kind::UnusedDataDirectory, "unused_data_directory", Severity::Warning, "Another data directory is unused"),
    (Kind::DamagedFile, "damaged_file", Severity::Warning, "A data file was damaged"),
    (Kind::TagsLeftOut, "tags_left_out", Severity::Warning, "Stored tags are left out"),
    (Kind::InstanceTagsLeftOut, "instance_tags_left_out", Severity::Warning, "Instances cannot be told apart"),
    (Kind::StartupWarning, "startup_warning", Severity::Warning, "A warning from this node's start"),
    (Kind::Maintenance, "maintenance", Severity::Info, "This node is in maintenance"),
    (Kind::MembersInMaintenance, "members_in_maintenance", Severity::Info, "Members in maintenance are not running"),
    (Kind::Synchronizing, "synchronizing", Severity::Info, "This node is synchronizing"),
    (Kind::Stopping, "stopping", Severity::Info, "This node is stopping"),
    (Kind::PemBlockUnused, "pem_block_unused", Severity::Info, "A credential file has unused content"),
];

impl Kind {
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        CATALOGUE.iter().map(|entry| entry.0)
    }

    pub(crate) fn named(id: &str) -> Option<Self> {
        Self::all().find(|kind| kind.id() == id)
    }

    pub(crate) fn id(self) -> &'static str {
        CATALOGUE[self as usize].1
    }

    pub(crate) fn severity(self) -> Severity {
        CATALOGUE[self as usize].2
    }

    /// A condition with this kind's general remedy.
    pub(super) fn with(self, message: impl Into<String>) -> Condition {
        Condition {
            id: self.id().into(),
            severity: self.severity().into(),
            title: CATALOGUE[self as usize].3.into(),
            message: message.into(),
            details: Vec::new(),
            remedy: self.remedy().into(),
        }
    }

    /// A condition with a remedy for its particular cause.
    pub(super) fn advising(
        self,
        message: impl Into<String>,
        remedy: impl Into<String>,
    ) -> Condition {
        let mut remedy: String = remedy.into();
        if let Some(initial) = remedy.get_mut(..1) {
            initial.make_ascii_uppercase();
        }
        Condition {
            remedy,
            ..self.with(message)
        }
    }

    /// A condition with the fault's own remedy, or else the general one.
    pub(super) fn of(self, fault: &Fault) -> Condition {
        self.advising(
            &fault.observation,
            fault.remedy.as_deref().unwrap_or(self.remedy()),
        )
    }

    pub(super) fn remedy(self) -> &'static str {
        match self {
            Self::EngineStalled => "Restart the node",
            Self::Downed
            | Self::NoQuorum
            | Self::NotReached
            | Self::Partition
            | Self::MembersFailed
            | Self::MembersUnready
            | Self::KeysOutOfSync => "Test the paths to the members with `convoke diagnose --all`",
            Self::StorageFailing => {
                "Repair the disk: the node recovers without a restart. Do not delete its data \
                 directory"
            }
            Self::CertificateInvalid => "Issue a new certificate",
            Self::CertificateExpiring => "Renew it",
            Self::CrlIneffective => {
                "Correct the file: the node reloads it. Until then, it may accept revoked peers"
            }
            Self::TaskPanicked => "Restart the node, and report the panic message in its log",
            Self::AddressUnreachable => {
                "Repair the host's network: the node recovers by itself. If you change a setting \
                 or the host name's address instead, restart the node"
            }
            Self::NoMargin => {
                "Start or repair the missing members, or add one. If the cluster is meant to be \
                 this small, set cluster.expect to its size and reload"
            }
            Self::MembersMissing => {
                "Start the missing members. If the cluster is meant to be smaller, set \
                 cluster.expect to its size and reload"
            }
            Self::LinksBlocked => {
                "Test the paths with `convoke diagnose --all`, and open the ports between all \
                 members, including workers"
            }
            Self::StillVoting => "Start or add members that may vote",
            Self::Overloaded => {
                "Free CPU or bandwidth. If neither is short, look for a firewall with `convoke \
                 diagnose --all`. The node recovers by itself, and a restart only adds work"
            }
            Self::TimersLate => {
                "Give the agent more CPU, or a limit that it does not share with an application"
            }
            Self::DiscoveryFailing => {
                "Correct the cause, and confirm with `convoke cluster discovery run`. Until \
                 then, new nodes may not find the cluster"
            }
            Self::EpmdUnregistered => "Start epmd on this host, or set node.epmd_embedded = true",
            Self::CheckFailing => {
                "Repair the service: its tags are withdrawn until the check passes. For a \
                 blocked check, resolve the collision that its output names"
            }
            Self::HoldRefused => {
                "Change the service's tags, or remove those in `convoke tags list` that collide with \
                 them or take their room. A `run` whose command is running tries again by itself"
            }
            Self::ReloadRefused => {
                "Correct this before the node stops. The node tests its files again every 2 s: \
                 once this warning has ended, reload"
            }
            Self::HostRenamed => {
                "Restore the host name, or set node.name to this node's name and reload. Another node would \
                 lack this one's vote, stored tags and maintenance mark"
            }
            Self::RestartNeeded => "Restart the node, or undo the change and reload",
            Self::CredentialsNotReloading => {
                "Correct the file: the node keeps its previous credentials meanwhile, but may \
                 not survive a restart"
            }
            Self::CrlOutdated => "Check the job that copies it from the CA",
            Self::HttpsCertificateInvalid => "Replace the certificate in http.cert",
            Self::HttpsNotReloading => {
                "Correct the file: the node keeps its previous certificate meanwhile, but may \
                 not survive a restart"
            }
            Self::LogBlocked => "Unblock the reader of the agent's stderr",
            Self::UnusedDataDirectory => {
                "If nothing in the directory is needed any more, delete it"
            }
            Self::DamagedFile => {
                "Check the disk and restore what is missing. Then delete or move the copy, which \
                 ends this warning"
            }
            Self::TagsLeftOut => {
                "For each of them, run `convoke tags set KEY=VALUE` or `convoke tags delete KEY`"
            }
            Self::InstanceTagsLeftOut => {
                "Give each service a port key of its own, such as web_port instead of http_port, \
                 and query that name. Or shorten the tags in `convoke tags list`, which share 512 bytes"
            }
            Self::StartupWarning => {
                "Correct the cause if that is needed. The warning lasts until the node restarts"
            }
            Self::Maintenance => {
                "It holds no tags and leads no election until you run `convoke maintenance \
                 disable`"
            }
            Self::MembersInMaintenance => {
                "When the work is done, start them, and end their maintenance. Remove a host that \
                 will not return"
            }
            Self::Synchronizing => "Wait: the node is ready once it has the keys",
            Self::Stopping => "Wait: the process exits when its work is done",
            Self::PemBlockUnused => "Remove the block from the file",
            // A hazard's remedy depends on its circumstances, and replaces this one.
            Self::Withdrawn
            | Self::ForeignSeed
            | Self::NameInUse
            | Self::RulesDiffer
            | Self::StaticQuorum => "Follow the advice in the message",
        }
    }
}
