//! `convoke ca`: a certificate authority for clusters that have none.

use std::fs;
use std::io::Write;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use convoke::ca::Authority;
use convoke_core::NodeName;

use crate::args::{CaArgs, CaCommand};
use crate::model::rfc3339;

pub(super) fn run(args: &CaArgs, out: &mut dyn Write) -> anyhow::Result<()> {
    let dir = &args.dir;
    match &args.command {
        CaCommand::Init { valid_for } => {
            let fingerprint = Authority::create(dir, *valid_for)?.fingerprint();
            let [ca, crl, key] = ["ca.pem", "crl.pem", "ca.key"].map(|name| dir.join(name));
            writeln!(out, "Created CA {fingerprint} in {}.", dir.display())?;
            writeln!(
                out,
                "  {}: copy it to every node, as security.ca",
                ca.display()
            )?;
            writeln!(
                out,
                "  {}: copy it to every node, as security.crl",
                crl.display()
            )?;
            writeln!(
                out,
                "  {}: keep it private, and off the nodes",
                key.display()
            )?;
        }
        CaCommand::Issue {
            nodes,
            out: to,
            valid_for,
            force,
        } => {
            issue(&Authority::open(dir)?, nodes, to, *valid_for, *force, out)?;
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
            let crl = dir.join("crl.pem");
            writeln!(
                out,
                "{done}. Copy {} to security.crl on every node.",
                crl.display()
            )?;
        }
    }
    Ok(())
}

fn issue(
    authority: &Authority,
    nodes: &[NodeName],
    to: &Path,
    lifetime: Duration,
    force: bool,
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
    for node in nodes {
        let ([cert, key], issued) = (files(node), authority.issue(node, lifetime)?);
        issued.write(&cert, &key)?;
        writeln!(
            out,
            "Issued a certificate for {node}, valid until {}.",
            rfc3339(issued.expires)
        )?;
        writeln!(out, "  {}: security.cert", cert.display())?;
        writeln!(out, "  {}: security.key", key.display())?;
    }
    Ok(())
}
