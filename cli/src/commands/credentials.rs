//! `convoke credentials`: what each member presents and accepts.

use std::io::Write;

use super::members::{table, trimmed};
use super::{Wanted, print_json};
use crate::api::credentials::MemberCredentials;
use crate::escape;

pub(super) async fn run(json: bool, wanted: &Wanted, out: &mut dyn Write) -> anyhow::Result<()> {
    let members: Vec<MemberCredentials> = wanted
        .client()
        .await?
        .get("/v1/cluster/credentials")
        .await?;
    if json {
        return print_json(out, &members);
    }
    let mut table = table(&[
        "NAME",
        "MODE",
        "SECRETS",
        "ISSUER",
        "EXPIRES",
        "TRUSTED CAS",
        "REVOKED",
    ]);
    let mut notes = String::new();
    for member in members {
        let reload_error = member
            .credentials
            .as_ref()
            .and_then(|it| it.reload_error.as_ref());
        if let Some(problem) = member.error.as_ref().or(reload_error) {
            notes += &format!("\n{}: {}", member.name, escape::line(problem));
        }
        let cells = member.credentials.map_or_else(Default::default, |it| {
            let revoked = (!it.authorities.is_empty()).then(|| it.revoked.to_string());
            [
                it.mode,
                it.secrets.join(","),
                it.issuer.unwrap_or_default(),
                it.expires.unwrap_or_default(),
                it.authorities.join(","),
                revoked.unwrap_or_default(),
            ]
        });
        let cells = cells
            .iter()
            .map(|cell| escape::line(if cell.is_empty() { "-" } else { cell }));
        table.add_row(std::iter::once(member.name.as_str().into()).chain(cells));
    }
    Ok(writeln!(out, "{}{notes}", trimmed(&table))?)
}
