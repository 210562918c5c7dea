//! `convoke ca`: a certificate authority for clusters that have none.

use std::fs;
use std::io::Write;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use convoke::ca::Authority;
use convoke_core::NodeName;
use serde_json::json;

use super::{print_json, print_result};
use crate::args::{CaArgs, CaCommand};
use crate::model::rfc3339;

pub(super) fn run(args: &CaArgs, out: &mut dyn Write) -> anyhow::Result<()> {
    let dir = &args.dir;
    match &args.command {
        CaCommand::Init { valid_for } => {
            let fingerprint = Authority::create(dir, *valid_for)?.fingerprint();
            let [ca, crl, key] = ["ca.pem", "crl.pem", "ca.key"].map(|name| show(&dir.join(name)));
            let text = format!(
                "Created CA {fingerprint} in {}.\n  \
                 {ca}: copy it to every node, as security.ca\n  \
                 {crl}: copy it to every node, as security.crl\n  \
                 {key}: keep it private, and off the nodes",
                dir.display()
            );
            let result = json!({"fingerprint": fingerprint, "ca": ca, "crl": crl, "key": key});
            print_result(out, args.json, &result, text)
        }
        CaCommand::Issue {
            nodes,
            out: to,
            valid_for,
            force,
        } => {
            let authority = Authority::open(dir)?;
            issue(&authority, nodes, to, *valid_for, *force, args.json, out)
        }
        CaCommand::Revoke { target, cert } => {
            let authority = Authority::open(dir)?;
            let revoked = match (target, cert) {
                (Some(node), _) => authority.revoke_node(node)?,
                (None, cert) => {
                    authority.revoke_file(cert.as_ref().context("name a node or --cert")?)?
                }
            };
            let done = match revoked {
                0 => "Already revoked".to_owned(),
                1 => "Revoked 1 certificate".to_owned(),
                count => format!("Revoked {count} certificates"),
            };
            let crl = show(&dir.join("crl.pem"));
            let text = format!("{done}. Copy {crl} to security.crl on every node.");
            print_result(
                out,
                args.json,
                &json!({"revoked": revoked, "crl": crl}),
                text,
            )
        }
    }
}

fn show(path: &Path) -> String {
    path.display().to_string()
}

fn issue(
    authority: &Authority,
    nodes: &[NodeName],
    to: &Path,
    lifetime: Duration,
    force: bool,
    json: bool,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    let files =
        |node: &NodeName| ["pem", "key"].map(|extension| to.join(format!("{node}.{extension}")));
    for file in nodes.iter().flat_map(files) {
        ensure!(
            force || !file.exists(),
            "{} already exists: pass --force to replace it, or choose another directory with --out",
            file.display()
        );
    }
    fs::create_dir_all(to).with_context(|| format!("cannot create {}", to.display()))?;
    let mut results = Vec::new();
    for node in nodes {
        let [cert, key] = files(node);
        let issued = authority.issue(node, lifetime)?;
        issued.write(&cert, &key)?;
        let [cert, key] = [cert, key].map(|file| show(&file));
        let expires = rfc3339(issued.expires);
        if json {
            results.push(json!({"node": node, "expires": expires, "cert": cert, "key": key}));
        } else {
            writeln!(
                out,
                "Issued a certificate for {node}, valid until {expires}."
            )?;
            writeln!(out, "  {cert}: security.cert\n  {key}: security.key")?;
        }
    }
    if json {
        print_json(out, &results)?;
    }
    Ok(())
}
