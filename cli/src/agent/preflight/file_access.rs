//! Finds the files that this host's agent needs but may not read, also when root asks.
//!
//! The agent's user is the owner of its data directory. Root can read everything, so it judges by modes,
//! and reports only what is certain.

use std::fs::Metadata;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use rustix::fs::getxattr;
use rustix::process::geteuid;

use super::is_readable;
use crate::config::http::Listen;
use crate::config::{Discovery, Effective, SYSTEM_FILE};
use crate::host::paths::Places;

/// The bits of a mode for other users. Those for the group and the owner are shifted by 3 and 6.
const READ: u32 = 4;
const WRITE: u32 = 2;
const SEARCH: u32 = 1;
const DATA_FILES: [&str; 7] = [
    "lock",
    "state.json",
    "state.json.members",
    "absent.json",
    "kv.log",
    "tags.json",
    "maintenance.json",
];

/// The directory whose owner is the agent's user. `None` if the node has never run here, or is root's.
fn agent(effective: &Effective, data_dir: &Path) -> Option<Metadata> {
    let root = Places::of_process().data_root();
    let is_installed = effective.file.as_deref() == Some(Path::new(SYSTEM_FILE));
    let owned = |path: &Path| path.metadata().ok().filter(|it| it.uid() != 0);
    // The supplied unit creates that directory for its user.
    if let Some(unit) = owned(&root).filter(|_| is_installed) {
        return Some(unit);
    }
    // The first start creates that file. Its owner stays, whereas one run as root replaces the others.
    let is_roots = (data_dir.join("lock").metadata()).is_ok_and(|it| it.uid() == 0);
    owned(data_dir).filter(|it| !is_roots || it.uid() == geteuid().as_raw())
}

/// Whether this process runs as the unprivileged user of this host's agent.
pub(super) fn is_agent(effective: &Effective, data_dir: &Path) -> bool {
    agent(effective, data_dir).is_some_and(|it| it.uid() == geteuid().as_raw())
}

/// One message for each such file.
pub(super) fn denials(effective: &Effective, data_dir: &Path) -> Vec<String> {
    let Some(agent) = agent(effective, data_dir) else {
        return Vec::new();
    };
    let is_agent = geteuid().as_raw() == agent.uid();
    if !is_agent && !geteuid().is_root() {
        return Vec::new();
    }
    let places = Places::of_process();
    let user = agent.uid();
    let denial = |file: &PathBuf| {
        // The agent reaches its data directory, perhaps by a mount of its own.
        let directories = file
            .ancestors()
            .skip(1)
            .filter(|it| !data_dir.starts_with(it));
        let mut needs = directories
            .map(|it| (it, SEARCH))
            .chain([(file.as_path(), READ)]);
        let (path, bit) = needs.find(|(path, bit)| is_denied(&agent, path, *bit))?;
        let shown = path.display();
        let fix = match bit {
            SEARCH => format!("run `chmod o+x {shown}`"),
            _ => format!("run `chown {user} {shown}`"),
        };
        // The agent itself may have a capability or a group that the modes do not show.
        (!is_agent || !is_readable(file)).then(|| {
            format!(
                "the agent runs as user {user}, who cannot read {}: {fix}",
                file.display()
            )
        })
    };
    let mut files = files(effective, data_dir, is_agent);
    files.retain(|it| !places.awaits_handover(it));
    let is_closed =
        !is_agent && !places.awaits_handover(data_dir) && is_denied(&agent, data_dir, WRITE);
    let closed = is_closed.then(|| {
        let dir = data_dir.display();
        format!(
            "the agent runs as user {user}, who cannot write to {dir}: run `chown -R {user} {dir}`"
        )
    });
    closed
        .into_iter()
        .chain(files.iter().filter_map(denial))
        .collect()
}

fn files(effective: &Effective, data_dir: &Path, is_agent: bool) -> Vec<PathBuf> {
    let settings = &effective.settings;
    let (security, http, etcd) = (&settings.security, &settings.http, &settings.cluster.etcd);
    let mut files = Vec::from(DATA_FILES.map(|it| data_dir.join(it)));
    // Any other file may be a draft.
    files.extend((effective.file.clone()).filter(|it| it == Path::new(SYSTEM_FILE)));
    if security.uses_secret() {
        files.push(match is_agent || security.secret_file.is_some() {
            true => security.secret_path(),
            // Where the supplied unit keeps it.
            false => Places::of_process().data_root().join("secret"),
        });
    }
    let mut named = Vec::new();
    if security.uses_pki() {
        named.extend([&security.ca, &security.cert, &security.key, &security.crl]);
    }
    if settings.cluster.discovery == Discovery::Etcd {
        named.extend([&etcd.cacertfile, &etcd.certfile, &etcd.keyfile]);
    }
    if http.listen != Some(Listen::Off) {
        named.extend([&http.cert, &http.key]);
        let tokens = [
            (&http.token_file, "http.token"),
            (&http.read_token_file, "http.read-token"),
            (&http.service_token_file, "http.service-token"),
        ];
        files.extend(tokens.map(|(file, name)| file.clone().unwrap_or(data_dir.join(name))));
    }
    files.extend(named.into_iter().flatten().cloned());
    files
}

/// The agent's further groups are unknown, so any group but root's may be one of them.
fn is_denied(agent: &Metadata, path: &Path, bit: u32) -> bool {
    let Ok(file) = path.metadata() else {
        return false;
    };
    let allows = |shift: u32| file.mode() & (bit << shift) != 0;
    let has_acl = || getxattr(path, "system.posix_acl_access", &mut [0_u8; 0]).is_ok();
    let may_be_in_group = || file.gid() != 0 || agent.gid() == 0 || has_acl();
    if file.uid() == agent.uid() {
        !allows(6)
    } else {
        !(allows(0) || (allows(3) && may_be_in_group()))
    }
}
