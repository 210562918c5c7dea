//! Long JSON arrays: paged, and encoded only as fast as the client reads.

use std::io;
use std::num::NonZeroUsize;
use std::pin::Pin;

use axum::Extension;
use axum::body::Body;
use axum::http::{HeaderMap, Uri, header};
use axum::response::{IntoResponse as _, Response};
use futures_util::{Stream, StreamExt as _, stream};
use serde::Serialize;

use crate::agent::api::limits::{HeldBytes, SMALL_RESPONSE_BYTES};
use crate::model::problem::Problem;

/// A chunk ends as soon as an item brings it to this size.
const CHUNK_BYTES: usize = SMALL_RESPONSE_BYTES;

/// Reduces the sorted `items` to one page, and returns the page's headers. The page holds the first
/// `limit` items for which `after` is true. `cursor` returns the query parameters that resume the
/// listing after an item; the names of those parameters must start with "after".
pub(super) fn paginate<T>(
    uri: &Uri,
    items: &mut Vec<T>,
    limit: Option<NonZeroUsize>,
    after: impl FnMut(&T) -> bool,
    cursor: impl Fn(&T) -> String,
) -> HeaderMap {
    let total = items.len();
    items.retain(after);
    let limit = limit.map_or(usize::MAX, NonZeroUsize::get);
    let next = (items.len() > limit).then(|| cursor(&items[limit - 1]));
    items.truncate(limit);
    page_headers(uri, total, next)
}

/// `next` has the query parameters of the next page, if there is one.
pub(super) fn page_headers(uri: &Uri, total: usize, next: Option<String>) -> HeaderMap {
    let mut headers = HeaderMap::new();
    headers.insert("x-total-count", total.into());
    if let Some(cursor) = next {
        let pairs = uri.query().unwrap_or_default().split('&');
        let kept: Vec<_> = pairs.filter(|pair| !pair.starts_with("after")).collect();
        let link = format!("<{}?{}&{cursor}>; rel=\"next\"", uri.path(), kept.join("&")).try_into();
        headers.insert(
            header::LINK,
            link.expect("URIs and cursors have no control characters"),
        );
    }
    headers
}

/// Responds with the items as an array. `held_bytes` is the memory that their stream holds. A short
/// array has a `Content-Length`. An error after the first chunk breaks the connection off.
pub(super) async fn respond<T: Serialize>(
    items: impl Stream<Item = Result<T, Problem>> + Send + 'static,
    held_bytes: usize,
) -> Result<Response, Problem> {
    respond_between("", items, "", held_bytes).await
}

/// Like [`respond`], for an array within a larger document.
pub(super) async fn respond_between<T: Serialize>(
    before: &str,
    items: impl Stream<Item = Result<T, Problem>> + Send + 'static,
    after: &str,
    held_bytes: usize,
) -> Result<Response, Problem> {
    let content_type = [(header::CONTENT_TYPE, "application/json")];
    let mut array = Array {
        items: Box::pin(items),
        end: format!("]{after}"),
        is_empty: true,
        is_complete: false,
    };
    let first = array.chunk(format!("{before}[").as_bytes()).await?;
    if array.is_complete {
        return Ok((content_type, first).into_response());
    }
    let held = HeldBytes(held_bytes + 2 * first.len());
    let rest = stream::try_unfold(array, |mut array| async move {
        if array.is_complete {
            return Ok::<_, io::Error>(None);
        }
        // Other requests are served between chunks.
        tokio::task::yield_now().await;
        let chunk = array.chunk(b"").await;
        Ok(Some((
            chunk.map_err(|problem| io::Error::other(problem.detail))?,
            array,
        )))
    });
    let body = Body::from_stream(stream::iter([Ok(first)]).chain(rest));
    Ok((content_type, Extension(held), body).into_response())
}

struct Array<S> {
    items: Pin<Box<S>>,
    /// The closing bracket, and the rest of the document.
    end: String,
    is_empty: bool,
    is_complete: bool,
}

impl<T: Serialize, S: Stream<Item = Result<T, Problem>>> Array<S> {
    async fn chunk(&mut self, start: &[u8]) -> Result<Vec<u8>, Problem> {
        let mut chunk = start.to_vec();
        while chunk.len() < CHUNK_BYTES {
            let Some(item) = self.items.next().await else {
                self.is_complete = true;
                chunk.extend(self.end.as_bytes());
                break;
            };
            if !std::mem::take(&mut self.is_empty) {
                chunk.push(b',');
            }
            serde_json::to_writer(&mut chunk, &item?).expect("an item is plain data");
        }
        chunk.shrink_to_fit();
        Ok(chunk)
    }
}
