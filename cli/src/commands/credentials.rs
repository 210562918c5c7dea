//! `convoke credentials`: what each member presents and accepts.

use std::io::Write;

use super::{Wanted, print_json, table};
use crate::model::credentials::MemberCredentials;
use crate::text::escape;

pub(super) async fn run(json: bool, wanted: &Wanted, out: &mut dyn Write) -> anyhow::Result<()> {
    let members: Vec<MemberCredentials> = wanted
        .client()
        .await?
        .get("/v1/cluster/credentials")
        .await?;
    if json {
        return print_json(out, &members);
    }
    let header = [
        "NAME",
        "MODE",
        "SECRETS",
        "ISSUER",
        "EXPIRES",
        "TRUSTED CAS",
        "REVOKED",
    ];
    table::print(out, header, members.iter().map(row))?;
    for member in &members {
        let credentials = member.credentials.as_ref();
        let reload_error = credentials.and_then(|it| it.reload_error.as_ref());
        if let Some(problem) = member.error.as_ref().or(reload_error) {
            writeln!(out, "{}: {}", member.name, escape::line(problem))?;
        }
    }
    Ok(())
}

fn row(member: &MemberCredentials) -> [String; 7] {
    let credentials = member.credentials.as_ref();
    let has_authorities = credentials.filter(|it| !it.authorities.is_empty());
    let cells = [
        Some(member.name.to_string()),
        credentials.map(|it| it.mode.clone()),
        credentials.map(|it| it.secrets.join(",")),
        credentials.and_then(|it| it.issuer.clone()),
        credentials.and_then(|it| it.expires.clone()),
        has_authorities.map(|it| it.authorities.join(",")),
        has_authorities.map(|it| it.revoked.to_string()),
    ];
    cells.map(|cell| cell.filter(|text| !text.is_empty()).unwrap_or("-".into()))
}
