//! Tells the data directory of a first try from one that holds something worth keeping.
//!
//! The directory may be another node's, so it is only read. Whatever is unreadable or unknown counts
//! as worth keeping.

use std::fs;
use std::io::{BufReader, ErrorKind};
use std::path::Path;

use convoke_core::NodeName;
use serde::Deserialize;
use serde_json::{Value, json};

const STATE_FILE: &str = "state.json";
/// A larger state file has peers or elections, and is not parsed.
const STATE_BYTES_MAX: u64 = 64 << 10;
/// The files that every start creates. Keys, stored tags and the maintenance mark have others.
const FILES_OF_A_START: [&str; 6] = [
    STATE_FILE,
    "lock",
    "control.sock",
    "http.token",
    "http.read-token",
    "http.service-token",
];

/// The names under which a data directory was last used.
#[derive(Deserialize)]
pub(crate) struct Owner {
    pub(crate) node: NodeName,
    pub(crate) cluster_name: String,
}

impl Owner {
    pub(crate) fn of(data_dir: &Path) -> Option<Self> {
        #[derive(Deserialize)]
        struct Document {
            state: Owner,
        }
        // Opening a named pipe would block.
        let path = Some(data_dir.join(STATE_FILE)).filter(|path| path.is_file())?;
        let file = BufReader::new(fs::File::open(path).ok()?);
        let document: Document = serde_json::from_reader(file).ok()?;
        Some(document.state)
    }
}

/// Whether the node of this directory has never run, or [is blank](is_blank).
pub(crate) fn is_new_or_blank(data_dir: &Path) -> bool {
    match data_dir.join(STATE_FILE).metadata() {
        Ok(_) => is_blank(data_dir),
        Err(error) => error.kind() == ErrorKind::NotFound,
    }
}

/// Whether a node has run here, but has had no peer, key, stored tag, maintenance mark or fencing token.
pub(crate) fn is_blank(data_dir: &Path) -> bool {
    let has_no_tokens = |state: Value| {
        let tokens = state["votes"]["ledger"]["tokens"].as_object();
        tokens.is_none_or(serde_json::Map::is_empty)
    };
    let is_routine = |file: fs::DirEntry| FILES_OF_A_START.iter().any(|it| file.file_name() == *it);
    state_without_peers(data_dir).is_some_and(has_no_tokens)
        && fs::read_dir(data_dir).is_ok_and(|mut files| files.all(|it| it.is_ok_and(is_routine)))
}

fn state_without_peers(data_dir: &Path) -> Option<Value> {
    let path = data_dir.join(STATE_FILE);
    let file = path.metadata().ok()?;
    if !file.is_file() || file.len() > STATE_BYTES_MAX {
        return None;
    }
    let mut document: Value = serde_json::from_slice(&fs::read(path).ok()?).ok()?;
    let state = document.get_mut("state")?.take();
    // A node that has left its cluster has forgotten its peers, but has a later admission.
    let is_alone = state["admitted"] == false
        && state["admission"] == 1
        && state["withdrawn"] != true
        && state["address_book"] == json!([]);
    is_alone.then_some(state)
}
