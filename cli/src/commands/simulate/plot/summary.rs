//! Panel: the table of results beside the curve.

use super::super::figures::Figures;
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

pub(super) fn draw(area: &Area<'_>, plan: &Plan, figures: &Figures) -> anyhow::Result<()> {
    let times = figures.timings(figures.never(&plan.setup));
    let per = plan.sampled_per().filter(|_| !times.is_empty());
    heading(
        area,
        0,
        "Summary (milliseconds are lower bounds)",
        per.unwrap_or_default(),
    )?;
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
        let numbers = numbers.map(|time| time.map_or_else(String::new, human_duration));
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
    for (label, rate, whole) in load.into_iter().flatten() {
        y += LINE_PIXELS;
        line(area, y, label, &[String::new(), rate, whole])?;
    }
    y += LINE_PIXELS + 8;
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
    let running = counted(figures.running_failed_members_max, "running member");
    line(
        area,
        y,
        &format!("{running} declared failed in the worst run"),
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
