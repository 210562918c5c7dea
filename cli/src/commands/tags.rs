//! `convoke tags` and `convoke owner`.

use std::collections::BTreeMap;
use std::io::{self, Write};

use anyhow::ensure;
use convoke::services::ZONE_TAG;

use super::{Wanted, print_json, warn_of_mistaken_ports};
use crate::args::{OwnerArgs, TagsCommand};
use crate::client::Url;
use crate::model::services::{Owner, TagsRequest};
use crate::text::escape;

pub(super) async fn run(
    command: TagsCommand,
    wanted: &Wanted,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    let client = wanted.client().await?;
    let mut request = TagsRequest::default();
    let (TagsCommand::Set { json, .. }
    | TagsCommand::Delete { json, .. }
    | TagsCommand::List { json }) = command;
    let tags: BTreeMap<String, String> = match command {
        TagsCommand::Set { tags, .. } => {
            request.set = tags.into_iter().map(|tag| (tag.key, tag.value)).collect();
            warn_of_mistaken_ports(&request.set);
            client.post("/v1/tags", &request).await?
        }
        TagsCommand::Delete { keys, .. } => {
            request.delete = keys;
            client.post("/v1/tags", &request).await?
        }
        TagsCommand::List { .. } => client.get("/v1/tags").await?,
    };
    if json {
        return print_json(out, &tags);
    }
    for (key, value) in tags {
        writeln!(out, "{}={}", escape::line(&key), escape::line(&value))?;
    }
    Ok(())
}

pub(super) async fn owner(
    args: &OwnerArgs,
    wanted: &Wanted,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    let url = Url::new("/v1/owners", &[&args.key]);
    let url = url.with("count", [args.count]).with_tags(&args.tags);
    let url = url.with("service", args.service.as_deref());
    let url = url.with("stale", args.stale.then_some(true));
    let url = url.with("prefer_local_zone", args.prefer_local_zone.then_some(true));
    let client = wanted.client().await?;
    let owners: Vec<Owner> = client.get(url.as_str()).await?;
    if args.prefer_local_zone {
        let tags: BTreeMap<String, String> = client.get("/v1/tags").await?;
        if !tags.contains_key(ZONE_TAG) {
            let _ = writeln!(
                io::stderr(),
                "convoke: warning: the node has no zone to prefer: add zone=NAME to node.tags"
            );
        }
    }
    if let Some(service) = &args.service {
        ensure!(
            !owners.is_empty(),
            "{service} has no instance in service, or none has all of the required tags: see `convoke services --all`"
        );
    }
    ensure!(
        !owners.is_empty(),
        "no running member serves, or none has all of the required tags: see `convoke members`"
    );
    if args.json {
        return print_json(out, &owners);
    }
    for owner in owners {
        match args.service {
            Some(_) => writeln!(out, "{}", owner.address)?,
            None => writeln!(out, "{}", owner.name)?,
        }
    }
    Ok(())
}
