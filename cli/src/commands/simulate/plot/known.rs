//! Panel: the cumulative distribution of propagation times.

use std::time::Duration;

use convoke_core::Instant;
use convoke_core::sim::report::Scenario;
use plotters::prelude::*;

use super::super::figures::{Figures, Never};
use super::super::words::{counted, human_duration};
use super::clock::{Clock, tick};
use super::theme::{
    self, AXIS, Area, BLUE, BODY, FAINT, GRID, LEFT, RED, RIGHT, SMALL, TEXT, bold, centred,
    heading, regular, right_aligned, width,
};
use crate::text::distribution::Distribution;

/// The curve's resolution on each axis. Finer steps would not be visible.
const STEPS: f64 = 500.0;

/// The interval at which the simulator checks for an outcome.
const LOOK_EVERY: Duration = Duration::from_millis(1);
/// The top of the vertical axis, which leaves room for a label above 100%.
const TOP: f64 = 1.13;

/// The distribution to plot, with its labels. Per-node times are preferred to cluster-wide ones.
pub(in crate::commands) struct Subject<'a> {
    pub(in crate::commands) times: &'a Distribution,
    pub(in crate::commands) title: &'static str,
    pub(in crate::commands) across: &'static str,
    pub(in crate::commands) up: &'static str,
}

impl<'a> Subject<'a> {
    /// `None` if no distribution has a sample.
    pub(super) fn of(figures: &'a Figures, scenario: Scenario) -> Option<Self> {
        let healing = match scenario {
            Scenario::RestartAll => "time since the first node stopped",
            Scenario::Churn => "time since the churn ended",
            _ => "time since the fault ended",
        };
        let subjects = [
            Self {
                times: &figures.known,
                title: "Propagation time per node",
                across: "time since the event",
                up: "nodes informed",
            },
            Self {
                times: &figures.healed,
                title: "Time to heal",
                across: healing,
                up: "faults",
            },
            Self {
                times: &figures.known_by_all,
                title: "Convergence time",
                across: "time since the start",
                up: "runs",
            },
            Self {
                times: &figures.failed_everywhere,
                title: "Time until all nodes detect a failure",
                across: "time since the failure",
                up: "failures",
            },
        ];
        // The other times of a partition are those of its detection.
        let count = if scenario == Scenario::Partition {
            2
        } else {
            subjects.len()
        };
        subjects
            .into_iter()
            .take(count)
            .find(|subject| subject.times.len() > 0)
    }
}

/// Draws a message that explains why there is no curve.
pub(super) fn nothing(area: &Area<'_>, never: Never) -> anyhow::Result<()> {
    match never {
        Never {
            healed: 1..,
            heal_limit,
            ..
        } => warn(area, "The cluster did not heal", heal_limit),
        Never {
            known: 1..,
            detection_limit,
            ..
        } => warn(area, "Not all nodes observed the event", detection_limit),
        _ => theme::nothing(area, "No membership change to propagate."),
    }
}

fn warn(area: &Area<'_>, what: &str, limit: Duration) -> anyhow::Result<()> {
    let words = format!("{what} within {}.", human_duration(limit));
    let (width, height) = area.dim_in_pixel();
    let middle = (width as i32 / 2, height as i32 / 2);
    Ok(area.draw_text(&words, &centred(&bold(BODY, RED)), middle)?)
}

pub(in crate::commands) fn draw(
    area: &Area<'_>,
    subject: &Subject<'_>,
    source: &str,
) -> anyhow::Result<()> {
    let (times, max) = (subject.times, subject.times.max().unwrap_or_default());
    let words = format!("{} from {source}", counted(times.len(), "sample"));
    heading(area, LEFT, subject.title, &words)?;
    let (_, area) = area.split_vertically(44);
    // The axis is at least as long as the measurement's resolution.
    let clock = Clock::new(Instant::ORIGIN, max.mul_f64(1.08).max(LOOK_EVERY));
    let mut chart = ChartBuilder::on(&area)
        .margin_right(RIGHT)
        .margin_top(4)
        .x_label_area_size(44)
        .y_label_area_size(LEFT)
        .build_cartesian_2d(0.0..clock.end(), 0.0..TOP)?;
    chart
        .configure_mesh()
        .disable_x_mesh()
        .bold_line_style(GRID)
        .light_line_style(TRANSPARENT)
        .axis_style(AXIS)
        .label_style(regular(SMALL, FAINT))
        .axis_desc_style(regular(BODY, TEXT))
        .x_labels(7)
        .y_labels(6)
        .x_label_formatter(&|number| tick(*number))
        .y_label_formatter(&|share| format!("{:.0} %", share * 100.0))
        .x_desc(format!("{} ({})", subject.across, clock.unit()))
        .y_desc(subject.up)
        .draw()?;
    let curve = curve(times, &clock);
    chart.draw_series(LineSeries::new(curve, BLUE.stroke_width(2)))?;
    for (share, name) in [(0.5, "p50"), (0.99, "p99")] {
        let Some(time) = times.quantile(share) else {
            continue;
        };
        let at = (clock.units(time), share);
        chart.draw_series([Circle::new(at, 4, BLUE.filled())])?;
        let (x, y) = chart.plotting_area().map_coordinate(&at);
        let (left, top) = area.get_base_pixel();
        label(
            &area,
            (x - left, y - top),
            &format!("{name} {}", human_duration(time)),
        )?;
    }
    Ok(())
}

/// Places a label above and left of a point, or else below and right. A rising curve passes through
/// neither position.
fn label(area: &Area<'_>, (x, y): (i32, i32), text: &str) -> anyhow::Result<()> {
    let style = regular(BODY, TEXT);
    if x - LEFT > width(text, BODY) + 12 {
        area.draw_text(text, &right_aligned(&style), (x - 2, y - 14))?;
    } else {
        area.draw_text(text, &style, (x + 9, y + 12))?;
    }
    Ok(())
}

/// The points of the curve, thinned to the visible resolution.
fn curve(known: &Distribution, clock: &Clock) -> Vec<(f64, f64)> {
    let mut curve = vec![(0.0, 0.0)];
    let mut drawn = (0.0, 0.0);
    for (time, share) in known.cumulative() {
        let time = clock.units(time);
        let seen = time - drawn.0 > clock.end() / STEPS || share - drawn.1 > 1.0 / STEPS;
        if seen || share >= 1.0 {
            curve.extend([(time, drawn.1), (time, share)]);
            drawn = (time, share);
        }
    }
    curve.push((clock.end(), 1.0));
    curve
}
