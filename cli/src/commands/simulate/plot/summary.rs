//! Panel: the table of results beside the curve.

use super::super::figures::{Figures, Timing};
use super::super::plan::Plan;
use super::super::words::{bytes, count, counted, human_duration, number};
use super::theme::{
    Area, BODY, FAINT, GRID, RED, SMALL, TEXT, bold, heading, regular, right_aligned,
};

use plotters::prelude::*;

/// Height of a table row.
pub(in crate::commands) const LINE_PIXELS: i32 = 22;
/// The right edges of the three numeric columns, in pixels from the panel's right edge.
const COLUMNS: [i32; 3] = [190, 100, 10];

/// The height of the heading, and of the rows that every summary has.
const FIXED_PIXELS: u32 = 202;

/// The height that the panel needs.
pub(super) fn height(plan: &Plan, figures: &Figures) -> u32 {
    let times = figures.timings(figures.never(&plan.setup));
    let lines =
        |row: &Timing<'_>| usize::from(row.timeouts.is_some()) + usize::from(row.samples.len() > 0);
    let rows = times.iter().map(lines).sum::<usize>()
        + zone_rows(figures).len()
        + figures.outages.lines(figures.runs).len();
    FIXED_PIXELS + rows as u32 * LINE_PIXELS as u32
}

/// The label, the rate and the total of the traffic between zones.
fn zone_rows(figures: &Figures) -> Vec<(&'static str, String, String)> {
    let Some(traffic) = figures.traffic().and_then(|it| it.between_zones) else {
        return Vec::new();
    };
    let [rate, whole] = [traffic.bytes_per_s, traffic.bytes].map(|it| bytes(it as f64));
    let mut rows = vec![("bytes between zones, all nodes", rate, whole)];
    if let Some(heal) = traffic.heal_bytes {
        rows.push((
            "bytes between zones to heal",
            String::new(),
            bytes(heal as f64),
        ));
    }
    rows
}

pub(super) fn draw(area: &Area<'_>, plan: &Plan, figures: &Figures) -> anyhow::Result<()> {
    let times = figures.timings(figures.never(&plan.setup));
    let per = plan.sampled_per().filter(|_| !times.is_empty());
    let mut per = per.unwrap_or_default().to_owned();
    if !per.is_empty() && times.iter().any(|row| row.time.is_per_run()) {
        per += ", or per run (first, last)";
    }
    heading(area, 0, "Summary (milliseconds are lower bounds)", &per)?;
    let right = area.dim_in_pixel().0 as i32 - 10;
    let mut y = 34;
    let small = right_aligned(&regular(SMALL, FAINT));
    let names: &[&str] = if times.is_empty() {
        &[]
    } else {
        &["p50", "p99", "max"]
    };
    for (at, name) in COLUMNS.iter().zip(names) {
        area.draw_text(name, &small, (right + 10 - at, y))?;
    }
    for row in &times {
        let (label, times) = (row.time.label(), row.samples);
        if let Some(timeouts) = &row.timeouts {
            y += LINE_PIXELS;
            area.draw_text(&format!("{label}: {timeouts}"), &bold(BODY, RED), (0, y))?;
        }
        if times.len() == 0 {
            continue;
        }
        let numbers = [times.quantile(0.5), times.quantile(0.99), times.max()];
        let numbers = numbers.map(|time| time.map_or_default(human_duration));
        y += LINE_PIXELS;
        line(area, y, label, &numbers)?;
    }
    y += if times.is_empty() { 0 } else { LINE_PIXELS + 8 };
    area.draw_text("per second", &small, (right + 10 - COLUMNS[1], y))?;
    area.draw_text("total", &small, (right + 10 - COLUMNS[2], y))?;
    let load = figures.traffic().map(|traffic| {
        [
            (
                "messages per node",
                number(traffic.messages_per_node_per_s),
                number(traffic.messages_per_node),
            ),
            (
                "bytes per node",
                bytes(traffic.bytes_per_node_per_s),
                bytes(traffic.bytes_per_node),
            ),
        ]
    });
    if let Some(note) = figures.traffic_note() {
        area.draw_text(&note, &regular(SMALL, RED), (0, y))?;
    }
    for (label, rate, whole) in load.into_iter().flatten().chain(zone_rows(figures)) {
        y += LINE_PIXELS;
        line(area, y, label, &[String::new(), rate, whole])?;
    }
    y += LINE_PIXELS + 8;
    for outage in figures.outages.lines(figures.runs) {
        line(area, y, &outage, &[])?;
        y += LINE_PIXELS;
    }
    let events = figures.false_failures();
    let at_healthy = counted(events.at_healthy, "false failure");
    let alarms = if events.at_impaired > 0 {
        format!(
            "{at_healthy}, {} at impaired nodes",
            counted(events.at_impaired, "verdict")
        )
    } else {
        format!(
            "{at_healthy}, {} in the worst run",
            counted(figures.false_failed_members_max, "member")
        )
    };
    line(area, y, &alarms, &[])?;
    y += LINE_PIXELS;
    let wrong = counted(figures.wrong_verdict_members_max, "member");
    line(
        area,
        y,
        &format!("{wrong} with a wrong verdict in the worst run"),
        &[],
    )?;
    let suspicions = format!(
        "{}, {} refuted",
        counted(figures.suspicions, "suspicion"),
        count(figures.refutations)
    );
    line(area, y + LINE_PIXELS, &suspicions, &[])
}

pub(in crate::commands) fn line(
    area: &Area<'_>,
    y: i32,
    label: &str,
    numbers: &[String],
) -> anyhow::Result<()> {
    let right = area.dim_in_pixel().0 as i32;
    let under = y + LINE_PIXELS / 2;
    area.draw(&PathElement::new([(0, under), (right - 10, under)], GRID))?;
    area.draw_text(label, &regular(BODY, TEXT), (0, y))?;
    for (at, number) in COLUMNS.iter().zip(numbers) {
        area.draw_text(number, &right_aligned(&bold(BODY, TEXT)), (right - at, y))?;
    }
    Ok(())
}
