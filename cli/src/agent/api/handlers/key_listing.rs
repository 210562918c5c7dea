//! The response to `GET /v1/kv`.

use axum::http::Uri;
use axum::response::{IntoResponse as _, Response};
use convoke::services::{Cursor, Page, Selection};
use convoke::{Key, Node};
use convoke_core::NodeName;
use futures_util::stream;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use super::kv::{is_stale, reader};
use super::listing;
use super::parameters::Parameters;
use crate::model::problem::Problem;
use crate::model::services::KvEntry;
use crate::text::target::local_name;

pub(super) async fn respond(node: Node, uri: &Uri) -> Result<Response, Problem> {
    let parameters = Parameters::parse(uri)?;
    let limit = parameters.one("limit", |text| {
        text.parse().or(Err("expected a positive integer"))
    })?;
    let after = parse_cursor(&parameters)?;
    let selection = Selection {
        prefix: parameters.one("prefix", str::parse)?.unwrap_or_default(),
        owner: parameters.one("owner", local_name)?,
        is_owned: parameters.one("owned", str::parse)?,
    };
    let is_stale = is_stale(&parameters)?;
    let page = reader(&node, is_stale)
        .page(selection, after, limit)
        .await?;
    let headers = listing::page_headers(uri, page.total, page.last.as_ref().map(cursor));
    let items = stream::try_unfold((node, page), move |(node, mut page)| async move {
        let entry = page.next(reader(&node, is_stale)).await?;
        Ok(entry.map(|entry| (KvEntry::of(&entry), (node, page))))
    });
    Ok((headers, listing::respond(items, Page::BYTES_MAX).await?).into_response())
}

fn parse_cursor(parameters: &Parameters) -> Result<Cursor, Problem> {
    let owner = |text: &str| (!text.is_empty()).then(|| local_name(text)).transpose();
    let name: Option<String> = parameters.one("after", str::parse)?;
    match (name, parameters.one("after_owner", owner)?) {
        (name, None) => Ok(Cursor::Name(name.unwrap_or_default().into())),
        (Some(name), Some(None)) => Ok(Cursor::Entry(name.into())),
        (Some(name), Some(Some(owner))) => Ok(Cursor::Entry(Key::owned(&owner, &name))),
        (None, Some(_)) => Err(Problem::malformed("after_owner needs after=KEY")),
    }
}

fn cursor(key: &Key) -> String {
    let encode = |text| utf8_percent_encode(text, NON_ALPHANUMERIC);
    let owner = key.owner.as_ref().map_or_default(NodeName::as_str);
    format!("after={}&after_owner={}", encode(&key.name), encode(owner))
}
