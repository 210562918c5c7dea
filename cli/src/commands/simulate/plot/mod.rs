//! `--plot`: a simulation as one SVG image.
//!
//! The upper panels cover all seeds: propagation times and a summary. The lower ones show the first
//! seed on a common time axis: network load, and suspected and failed members. The same runs
//! produce the same bytes.

mod chart;
mod clock;
mod file;
mod grid;
pub(in crate::commands) mod known;
mod load;
mod marks;
mod scale;
pub(super) mod series;
mod states;
pub(in crate::commands) mod summary;
pub(in crate::commands) mod theme;

use std::time::Duration;

use convoke_core::sim::report::Run;
use plotters::prelude::*;

use super::figures::Figures;
use super::layout;
use super::plan::{Plan, VERSION};
use super::table::{name, percent, timers};
use super::words::{count, counted};
use clock::Clock;
pub(in crate::commands) use file::Target;
use known::Subject;
use marks::Marks;
use theme::{Area, FAINT, SMALL, TEXT, bold, fitted, regular};

const WIDTH: u32 = 1200;
const MARGIN: u32 = 32;
const HEADER: u32 = 96;
const ABOVE: u32 = 352;
/// Height of the upper panels when there is no curve.
const ABOVE_BARE: u32 = 242;
const LOAD: u32 = 250;
const BETWEEN: u32 = 18;
const FOOTER: u32 = 40;

/// Renders the plot as SVG.
///
/// # Errors
/// If the drawing library fails.
pub(super) fn svg(plan: &Plan, figures: &Figures, first: &Run) -> anyhow::Result<String> {
    let clock = Clock::new(first.began, shown(first));
    let never = figures.never(&plan.setup);
    let rows = grid::rows(&first.notes, &clock);
    let axis = (WIDTH - 2 * MARGIN) as i32 - theme::LEFT - theme::RIGHT;
    let marks = Marks::new(first, &clock, axis);
    let load = LOAD + marks.strip() as u32;
    let states = states::height(rows.len());
    let subject = Subject::of(figures, plan.setup.scenario);
    let above = if subject.is_some() { ABOVE } else { ABOVE_BARE };
    let above = above.max(summary::height(plan, figures));
    let height = HEADER + above + BETWEEN + load + BETWEEN + states + FOOTER;
    let mut text = String::new();
    {
        let root = SVGBackend::with_string(&mut text, (WIDTH, height)).into_drawing_area();
        root.fill(&WHITE)?;
        let page = root.margin(0, 0, MARGIN, MARGIN);
        let (head, rest) = page.split_vertically(HEADER);
        let (above, rest) = rest.split_vertically(above);
        let (left, right) = above.split_horizontally((WIDTH - 2 * MARGIN) * 11 / 20);
        let (_, rest) = rest.split_vertically(BETWEEN);
        let (middle, rest) = rest.split_vertically(load);
        let (_, rest) = rest.split_vertically(BETWEEN);
        let (below, foot) = rest.split_vertically(states);
        header(&head, plan)?;
        match subject {
            Some(subject) => known::draw(&left, &subject, &counted(figures.runs, "seed"))?,
            None => known::nothing(&left, never)?,
        }
        let right = right.margin(0, 0, 36, 0);
        summary::draw(&right, plan, figures)?;
        load::draw(&middle, first, &clock, &marks)?;
        states::draw(&below, &rows, first, plan.setup.nodes, &clock, &marks)?;
        footer(&foot, plan, figures)?;
        root.present()?;
    }
    Ok(text)
}

/// The length of the time axis: until the end of the measurement, the last state change or the last
/// mark, whichever is latest. A run that did not converge is shown whole.
fn shown(run: &Run) -> Duration {
    let whole = run.ended.since(run.began);
    if !run.converged {
        return whole;
    }
    let notes = run.notes.iter().map(|note| note.at);
    let marks = run.marks.iter().map(|(at, _)| *at);
    let last = notes.chain(marks).max().unwrap_or(run.began);
    let busy = last.since(run.began).max(run.load.length());
    match busy.is_zero() {
        true => whole,
        false => busy.mul_f64(1.02).min(whole),
    }
}

fn header(area: &Area<'_>, plan: &Plan) -> anyhow::Result<()> {
    let setup = &plan.setup;
    area.draw_text(&plan.meaning, &bold(theme::TITLE, TEXT), (0, 32))?;
    let loss = match setup.loss {
        0.0 => "no loss".to_owned(),
        loss => format!("{} % loss", percent(loss)),
    };
    let seeds = match plan.seeds {
        1 => format!("seed {}", plan.first_seed),
        seeds => format!(
            "{} (timelines show seed {})",
            counted(seeds, "seed"),
            plan.first_seed
        ),
    };
    let words = format!(
        "{} nodes running {}{}, {} network, {loss}, {seeds}",
        count(setup.nodes as u64),
        name(setup.protocol),
        layout::describe(setup),
        plan.net
    );
    area.draw_text(&words, &regular(theme::HEADING, FAINT), (0, 56))?;
    area.draw_text(&timers(&[plan]), &regular(theme::BODY, FAINT), (0, 75))?;
    Ok(())
}

fn footer(area: &Area<'_>, plan: &Plan, figures: &Figures) -> anyhow::Result<()> {
    let trace = format!("trace {}, version {VERSION}", figures.trace_hash());
    let (right, room) = (
        area.dim_in_pixel().0 as i32,
        theme::width(&trace, SMALL) + 20,
    );
    let command = fitted(&plan.command(), SMALL, right - room);
    area.draw_text(&command, &regular(SMALL, FAINT), (0, 20))?;
    area.draw_text(
        &trace,
        &theme::right_aligned(&regular(SMALL, FAINT)),
        (right, 20),
    )?;
    Ok(())
}

#[cfg(test)]
mod tests;
