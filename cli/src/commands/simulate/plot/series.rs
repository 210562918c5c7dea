//! `--plot` with lists: time, traffic and wrong verdicts side by side.
//!
//! The horizontal axis is the size, a swept setting, or the measured pause tolerance. With the latter two,
//! each size has its own row of charts.

use convoke_core::sim::report::Script;
use plotters::prelude::*;

use super::super::plan::VERSION;
use super::super::series::{Headline, Point, Spread, has_time, lines, loss, seconds, unhealed};
use super::super::sweep::Step;
use super::super::table::{LOWER_BOUNDS, name, timers};
use super::super::words::{count, counted, round};
use super::chart::{self, Axis, Chart, Dot};
use super::scale::Scale;
use super::theme::{self, Area, BODY, FAINT, SMALL, TEXT, bold, fitted, regular};

const WIDTH: u32 = 1160;
const MARGIN: u32 = 28;
const HEADER: u32 = 84;
const LEGEND_LINE: u32 = 20;
const CHARTS: u32 = 340;
/// The trade-off's lines are close together, so its charts are taller.
const TRADE_OFF_CHARTS: u32 = 520;
const FOOTER: u32 = 34;

/// What the horizontal axis shows.
enum Across<'a> {
    /// From the least to the greatest logarithm.
    Size(Spread),
    /// The values of the list.
    Setting(Vec<&'a Step>),
    Pause(Scale),
}

/// Renders the plot as SVG. `points` is not empty, and in the order of the sizes.
///
/// # Errors
/// If the drawing library fails.
pub(in super::super) fn svg(command: &str, points: &[Point]) -> anyhow::Result<String> {
    let across = Across::of(points);
    let by_size = || {
        points
            .chunk_by(|a, b| a.plan.setup.nodes == b.plan.setup.nodes)
            .collect()
    };
    let (rows, height) = match across {
        Across::Size(_) => (vec![points], CHARTS),
        Across::Setting(_) => (by_size(), CHARTS),
        Across::Pause(_) => (by_size(), TRADE_OFF_CHARTS),
    };
    let legend =
        lines(points).count() + unhealed(points).len() + usize::from(timeouts(points).is_some());
    let top = HEADER + LEGEND_LINE * legend as u32;
    let mut text = String::new();
    {
        let size = (WIDTH, top + height * rows.len() as u32 + FOOTER);
        let root = SVGBackend::with_string(&mut text, size).into_drawing_area();
        root.fill(&WHITE)?;
        let (head, mut rest) = root.margin(0, 0, MARGIN, MARGIN).split_vertically(top);
        header(&head, points)?;
        for points in rows {
            let (area, below) = rest.split_vertically(height);
            charts(&area, &across, points)?;
            rest = below;
        }
        let footer = format!("version {VERSION}: {command}");
        let footer = fitted(&footer, SMALL, (WIDTH - 2 * MARGIN) as i32);
        rest.draw_text(&footer, &regular(SMALL, FAINT), (0, 14))?;
        root.present()?;
    }
    Ok(text)
}

fn header(area: &Area<'_>, points: &[Point]) -> anyhow::Result<()> {
    let plan = &points[0].plan;
    area.draw_text(&plan.meaning, &bold(theme::TITLE, TEXT), (0, 30))?;
    // After Ctrl-C, the last point may have fewer.
    let (fewest, most) = (points[points.len() - 1].plan.seeds, plan.seeds);
    let seeds = if fewest == most {
        counted(most, "seed")
    } else {
        format!("{fewest} to {most} seeds")
    };
    let words = format!(
        "{} network{}. Lines are medians of {seeds}, and bands their range. {LOWER_BOUNDS}",
        plan.net,
        loss(plan)
    );
    area.draw_text(&words, &regular(BODY, FAINT), (0, 54))?;
    let mut y = 78;
    for (protocol, points) in lines(points) {
        let plans: Vec<_> = points.iter().map(|point| &point.plan).collect();
        chart::line(area, protocol, &[(0, y), (30, y)], &[(15, y)])?;
        area.draw_text(name(protocol), &regular(BODY, TEXT), (38, y))?;
        area.draw_text(&timers(&plans), &regular(BODY, FAINT), (200, y))?;
        y += LEGEND_LINE as i32;
    }
    for words in unhealed(points) {
        area.draw_text(&words, &regular(BODY, theme::RED), (0, y))?;
        y += LEGEND_LINE as i32;
    }
    if let Some(words) = timeouts(points) {
        chart::triangle(area, (15, y), FAINT)?;
        area.draw_text(&words, &regular(BODY, TEXT), (38, y))?;
    }
    Ok(())
}

fn timeouts(points: &[Point]) -> Option<String> {
    let all = || points.iter().filter_map(Point::timeouts);
    let limit = seconds(all().map(|(_, limit)| limit).reduce(f64::min)?);
    let runs = counted(all().map(|(runs, _)| runs).sum(), "run");
    Some(format!(
        "{runs} did not finish within {limit}. Such a run counts with that time, and has no traffic."
    ))
}

fn charts(area: &Area<'_>, across: &Across<'_>, points: &[Point]) -> anyhow::Result<()> {
    let headline = Headline::of(&points[0].plan);
    let dots = |spread: fn(&Point) -> Option<Spread>,
                timeouts: fn(&Point) -> Option<(u64, f64)>| {
        let line = |points: Vec<&Point>| {
            let dot = |point: &Point| Dot {
                place: across.place(point),
                spread: spread(point),
                // A measured axis does not show the setting.
                label: across
                    .floor()
                    .and(point.plan.step.as_ref())
                    .map(|step| step.value.clone()),
                limit: timeouts(point).map(|(_, limit)| limit),
            };
            let mut dots: Vec<_> = points.into_iter().map(dot).collect();
            dots.retain(|dot| dot.place.is_some() || matches!(across, Across::Setting(_)));
            dots.sort_by(|a, b| a.place.unwrap_or(0.0).total_cmp(&b.place.unwrap_or(0.0)));
            dots
        };
        lines(points)
            .map(|(protocol, points)| (protocol, line(points)))
            .collect()
    };
    let time = Chart {
        title: "Time",
        words: headline.time,
        label: &time_tick,
        reach: &[],
        floor: across.floor(),
        lines: dots(Point::time, Point::timeouts),
    };
    let traffic = Chart {
        title: "Traffic",
        words: "sent by each node, with headers and handshakes",
        label: &|bytes| round(&headline.traffic(bytes)),
        reach: &[],
        floor: None,
        lines: dots(Point::traffic, |_| None),
    };
    let verdicts = Chart {
        title: "Wrong verdicts",
        words: "running members declared failed in a run",
        label: &|members| count(members as u64),
        // Makes every tick a whole number.
        reach: &[0.0, 4.0],
        floor: None,
        lines: dots(Point::wrongly_failed, |_| None),
    };
    let heal = points[0].is_partition().then(|| Chart {
        title: "Heal",
        words: "from the end of the cut until all lists agree",
        label: &time_tick,
        reach: &[],
        floor: None,
        lines: dots(Point::heal, Point::heal_timeouts),
    });
    // The trade-off has its wrong verdicts on the horizontal axis. A partition shows its heal instead.
    let has_verdicts = time.floor.is_none() && !(heal.is_some() && has_time(points));
    let charts = [
        has_time(points).then_some(time),
        heal,
        Some(traffic),
        has_verdicts.then_some(verdicts),
    ];
    let areas = area.split_evenly((1, charts.iter().flatten().count()));
    let axis = across.axis(points);
    (charts.iter().flatten().zip(&areas)).try_for_each(|(chart, area)| chart.draw(area, &axis))
}

impl<'a> Across<'a> {
    fn of(points: &'a [Point]) -> Self {
        let spread = |values: Vec<f64>| Spread::of(&values).expect("there is a value");
        if points[0].plan.script == Script::PauseTolerance {
            let pauses = points.iter().filter_map(Point::pause).map(|it| it.least);
            return Self::Pause(Scale::of(spread(pauses.chain([0.0]).collect())));
        }
        let mut steps = Vec::new();
        for step in points.iter().filter_map(|point| point.plan.step.as_ref()) {
            if !steps.contains(&step) {
                steps.push(step);
            }
        }
        if steps.is_empty() {
            Self::Size(spread(points.iter().map(log_size).collect()))
        } else {
            Self::Setting(steps)
        }
    }

    fn place(&self, point: &Point) -> Option<f64> {
        match self {
            Self::Size(sizes) => Some(within(*sizes, log_size(point))),
            Self::Setting(steps) => place_among(steps, point.plan.step.as_ref()?),
            Self::Pause(scale) => Some(scale.share(point.pause()?.least)),
        }
    }

    fn floor(&self) -> Option<f64> {
        match self {
            Self::Pause(scale) => scale.ticks.last().copied(),
            Self::Size(_) | Self::Setting(_) => None,
        }
    }

    fn axis(&self, points: &[Point]) -> Axis {
        let nodes = |point: &Point| count(point.plan.setup.nodes as u64);
        let among = |what: &str| format!("{what}, among {} nodes", nodes(&points[0]));
        let (title, mut ticks): (_, Vec<_>) = match self {
            Self::Size(sizes) => {
                let tick = |point| (within(*sizes, log_size(point)), nodes(point));
                (
                    "nodes (logarithmic)".to_owned(),
                    points.iter().map(tick).collect(),
                )
            }
            Self::Setting(steps) => {
                let tick = |step: &&Step| Some((place_among(steps, step)?, step.value.clone()));
                (
                    among(&steps[0].key),
                    steps.iter().filter_map(tick).collect(),
                )
            }
            Self::Pause(scale) => {
                let tick = |&value: &f64| (scale.share(value), time_tick(value));
                (
                    among("longest pause survived in every run"),
                    scale.ticks.iter().map(tick).collect(),
                )
            }
        };
        ticks.sort_by(|a, b| a.0.total_cmp(&b.0));
        Axis { title, ticks }
    }
}

/// Numbers and times are to scale. Other values are evenly spaced.
fn place_among(steps: &[&Step], step: &Step) -> Option<f64> {
    let numbers: Option<Vec<_>> = steps.iter().map(|step| step.number()).collect();
    let numbers = numbers.unwrap_or_else(|| (0..steps.len()).map(|index| index as f64).collect());
    let index = steps.iter().position(|other| *other == step)?;
    Some(within(Spread::of(&numbers)?, numbers[index]))
}

/// Ticks are round in seconds, but not in minutes.
fn time_tick(value: f64) -> String {
    if value < 100.0 {
        round(&seconds(value))
    } else {
        count(value as u64) + " s"
    }
}

fn log_size(point: &Point) -> f64 {
    (point.plan.setup.nodes as f64).ln()
}

fn within(range: Spread, value: f64) -> f64 {
    let length = range.greatest - range.least;
    if length > 0.0 {
        (value - range.least) / length
    } else {
        0.5
    }
}
