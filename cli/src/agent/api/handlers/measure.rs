//! Measures convergence, and streams the progress.

use axum::Extension;
use axum::extract::State;
use axum::http::{StatusCode, Uri};
use axum::response::Response;
use axum::response::sse::Event;
use convoke::measure::{MeasureError, MeasureOptions};
use futures_util::{FutureExt as _, StreamExt as _, stream};
use tokio::sync::watch;

use super::parameters::Parameters;
use crate::agent::api::access::Caller;
use crate::agent::api::service::Service;
use crate::config::cli_duration;
use crate::model::measure::{Convergence, MeasureEvent};
use crate::model::problem::Problem;

/// Gossip markers, and collect when each member saw them; closing the stream ends the measurement
#[utoipa::path(post, path = "/v1/cluster/measure",
    params(
        ("markers" = Option<u16>, Query, description = "Up to 100; default 10"),
        ("sample" = Option<u16>, Query, description = "The most members to collect times from: up to 2048; default 256"),
        ("timeout" = Option<String>, Query, description = "The wait after the last marker: up to `10m`; default `10s`"),
    ),
    responses(
        (status = 200, description = "Server-sent events; the schema describes each `data` field",
            body = MeasureEvent, content_type = "text/event-stream"),
        (status = 409, description = "The node is already measuring, or sees no other running member"),
        (status = 429, description = "Too many streams are open"),
    ),
)]
pub(in crate::agent::api) async fn measure(
    State(service): State<Service>,
    Extension(caller): Extension<Caller>,
    uri: Uri,
) -> Result<Response, Problem> {
    let options = options(&uri)?;
    let permit = service.streams.acquire(caller.role)?;
    let (progress, shares) = watch::channel(0.0);
    let run = (service.node).measure(options, move |share| _ = progress.send(share))?;
    let origin = service.node.name().clone();
    let last = run.map(move |outcome| match outcome {
        Ok(measurement) => MeasureEvent::Finished {
            report: Box::new(Convergence::new(&origin, options.markers, &measurement)),
        },
        Err(error) => MeasureEvent::Failed {
            reason: error.to_string(),
        },
    });
    let events = stream::unfold(Some((last.boxed(), shares)), async |state| {
        let (mut last, mut shares) = state?;
        tokio::select! {
            biased;
            event = &mut last => Some((event, None)),
            Ok(()) = shares.changed() => {
                let share = *shares.borrow();
                Some((MeasureEvent::Progress { share }, Some((last, shares))))
            }
        }
    });
    let frames = events.map(|event| (Event::default(), event));
    Ok(super::events::respond(frames, permit))
}

fn options(uri: &Uri) -> Result<MeasureOptions, Problem> {
    let parameters = Parameters::parse(uri)?;
    let mut options = MeasureOptions::default();
    options.markers = (parameters.one("markers", str::parse)?).unwrap_or(options.markers);
    options.sample = (parameters.one("sample", str::parse)?).unwrap_or(options.sample);
    options.timeout = (parameters.one("timeout", cli_duration)?).unwrap_or(options.timeout);
    Ok(options)
}

impl From<MeasureError> for Problem {
    fn from(error: MeasureError) -> Self {
        let slug = match error {
            MeasureError::Invalid(rule) => return Self::malformed(rule),
            MeasureError::Busy => "busy",
            _ => "not-in-cluster",
        };
        Self::new(StatusCode::CONFLICT, slug, error.to_string())
    }
}
