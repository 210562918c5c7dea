//! Handlers in Serf's style: its filters, event names, variables and standard input.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use convoke::{Node, View};
use convoke_core::NodeName;

use crate::host::supervision::Program;
use crate::model::serf_events::{FORGOTTEN, JOINED, LEFT, MEMBER_EVENTS, REMOVED};
use crate::model::services::{QUERY, USER_EVENT};
use crate::model::{Detail, EventObject};

type Tags = BTreeMap<String, String>;

/// The program to run for an event. For a query, standard error is included in the answer.
pub(super) fn program(script: &Program, event: &EventObject) -> Program {
    match event.event.as_str() {
        QUERY => Program::shell(&format!("exec 2>&1; {script}")),
        _ => script.clone(),
    }
}

pub(super) fn environment(event: &EventObject, local: &Node) -> Vec<(String, String)> {
    let view = local.view();
    let tags = view.member(local.name()).map(|own| own.tags().to_map());
    let (tags, detail) = (tags.unwrap_or_default(), &event.detail);
    let subject = detail.name.clone().unwrap_or_default();
    let mut variables = match event.event.as_str() {
        USER_EVENT => vec![
            ("SERF_EVENT", "user".to_owned()),
            ("SERF_USER_EVENT", subject),
            ("SERF_USER_LTIME", detail.sequence.unwrap_or(0).to_string()),
        ],
        QUERY => vec![
            ("SERF_EVENT", "query".to_owned()),
            ("SERF_QUERY_NAME", subject),
            ("SERF_QUERY_LTIME", "0".to_owned()),
        ],
        kind => Vec::from_iter(event_name(kind).map(|name| ("SERF_EVENT", name.to_owned()))),
    };
    variables.push(("SERF_SELF_NAME", member_name(local.name()).to_owned()));
    variables.push(("SERF_SELF_ROLE", role(&tags).to_owned()));
    let variables = variables
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value));
    let tags = tags.into_iter().map(|(key, value)| {
        let key = key
            .to_uppercase()
            .replace(|c: char| !c.is_ascii_alphanumeric(), "_");
        (format!("SERF_TAG_{key}"), value)
    });
    variables.chain(tags).collect()
}

/// The script's input: a line that describes the member, or else the payload with a final newline.
pub(super) fn stdin(event: &EventObject) -> Vec<u8> {
    let detail = &event.detail;
    let (Some(name), Some(address), Some(tags)) = (&detail.node, detail.address, &detail.tags)
    else {
        let mut payload = detail.payload.to_vec();
        if payload.last().is_some_and(|last| *last != b'\n') {
            payload.push(b'\n');
        }
        return payload;
    };
    let pairs = Vec::from_iter(tags.iter().map(|(key, value)| format!("{key}={value}")));
    let ip = address.ip().to_canonical().to_string();
    let fields = [member_name(name), &ip, role(tags), &pairs.join(",")];
    let fields = fields.map(|field| field.replace('\t', "\\t").replace('\n', "\\n"));
    (fields.join("\t") + "\n").into_bytes()
}

/// The last known address and tags of each member. Serf gives them with every event, also when the
/// member is no longer listed.
#[derive(Default)]
pub(super) struct Members(BTreeMap<NodeName, Member>);

struct Member {
    address: SocketAddr,
    tags: Tags,
    has_left: bool,
}

impl Members {
    /// The events that Serf-style handlers get for `event`. When the local node itself leaves or is
    /// removed, handlers instead get a leave event for each former peer, or nothing if the agent is
    /// stopping.
    pub(super) fn translate(
        &mut self,
        event: &EventObject,
        local: &Node,
        is_stopping: bool,
    ) -> Vec<EventObject> {
        let is_local = event.detail.node.as_ref() == Some(local.name());
        if !(is_local && [LEFT, REMOVED].contains(&event.event.as_str())) {
            return Vec::from_iter(self.complete(event, &local.view()));
        }
        if is_stopping {
            return Vec::new();
        }
        let peers = std::mem::take(&mut self.0).into_iter();
        let leave = |(name, peer): (NodeName, Member)| {
            let detail = Detail {
                node: Some(name),
                address: Some(peer.address),
                tags: Some(peer.tags),
                ..Detail::default()
            };
            EventObject::unnumbered(LEFT, detail)
        };
        peers
            .filter(|(_, peer)| !peer.has_left)
            .map(leave)
            .collect()
    }

    /// Adds the member's address and tags. `None` for a query, for an event that Serf does not
    /// have, and for the departure of a member that was never reported.
    fn complete(&mut self, event: &EventObject, view: &View) -> Option<EventObject> {
        let kind = event.event.as_str();
        match kind {
            USER_EVENT => return Some(event.clone()),
            // The missed events may have included removals, so drop the members that are not listed.
            "missed" => self.0.retain(|name, _| view.member(name).is_some()),
            _ => {}
        }
        let name = event_name(kind).and(event.detail.node.clone())?;
        let mut event = event.clone();
        let given = event.detail.address.zip(event.detail.tags.take());
        let listed = || {
            view.member(&name)
                .map(|it| (it.address, it.tags().to_map()))
        };
        let known = self.0.remove(&name).map(|it| (it.address, it.tags));
        let (address, tags) = given.or(known).or_else(listed)?;
        if ![REMOVED, FORGOTTEN].contains(&kind) && name != *view.local() {
            let member = Member {
                address,
                tags: tags.clone(),
                has_left: kind == LEFT,
            };
            self.0.insert(name, member);
        }
        (event.detail.address, event.detail.tags) = (Some(address), Some(tags));
        Some(event)
    }
}

/// The local node's own join. Serf reports it, but Convoke's event stream does not.
pub(super) fn own_join(node: &Node) -> Option<EventObject> {
    let view = node.view();
    let own = view.member(node.name())?;
    let detail = Detail {
        node: Some(own.name.clone()),
        address: Some(own.address),
        tags: Some(own.tags().to_map()),
        ..Detail::default()
    };
    Some(EventObject::unnumbered(JOINED, detail))
}

fn event_name(kind: &str) -> Option<&'static str> {
    let found = MEMBER_EVENTS.iter().find(|(known, _)| *known == kind);
    found.map(|(_, name)| *name)
}

/// Scripts use a member's name as a host name, so `convoke@web1` appears as `web1`.
fn member_name(name: &NodeName) -> &str {
    let name = name.as_str();
    name.trim_prefix("convoke@")
}

fn role(tags: &Tags) -> &str {
    tags.get("role").map_or_default(String::as_str)
}
