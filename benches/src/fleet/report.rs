//! The table and the plot of a fleet benchmark. For every figure, less is better.

use std::fmt;
use std::path::Path;

use plotters::prelude::*;
use serde::{Deserialize, Serialize};

/// A palette that remains distinct with colour blindness.
const COLORS: [RGBColor; 4] = [
    RGBColor(0, 114, 178),
    RGBColor(230, 159, 0),
    RGBColor(0, 158, 115),
    RGBColor(204, 121, 167),
];

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Figure {
    pub(crate) name: String,
    pub(crate) unit: String,
    pub(crate) value: f64,
}

/// The figures of one subject at one size.
pub(crate) struct Run {
    pub(crate) title: String,
    pub(crate) figures: Vec<Figure>,
    pub(crate) finished: bool,
}

impl Figure {
    fn amount(&self) -> String {
        let decimals = match self.value {
            _ if self.unit.is_empty() => 0,
            ..1.0 if self.unit == "s" => 3,
            ..10.0 => 2,
            ..100.0 => 1,
            _ => 0,
        };
        let amount = format!("{:.decimals$} {}", self.value, self.unit);
        amount.trim_end().to_owned()
    }
}

impl fmt::Display for Figure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} = {}", self.name, self.amount())
    }
}

impl Run {
    fn figure(&self, name: &str) -> Option<&Figure> {
        self.figures.iter().find(|figure| figure.name == name)
    }
}

/// The names of the figures, from the run that got furthest.
fn names(runs: &[Run]) -> Vec<&str> {
    let longest = runs.iter().max_by_key(|run| run.figures.len());
    let figures = longest.into_iter().flat_map(|run| &run.figures);
    figures.map(|figure| figure.name.as_str()).collect()
}

pub(crate) fn table(runs: &[Run]) -> String {
    let row = |first: &str, cell: &dyn Fn(&Run) -> String| {
        let cells: Vec<_> = runs.iter().map(cell).collect();
        format!("| {first} | {} |\n", cells.join(" | "))
    };
    let mut table = row("Figure", &|run| run.title.clone()) + &row("---", &|_| "---".into());
    for name in names(runs) {
        table += &row(name, &|run| {
            let figure = run.figure(name);
            figure.map_or_else(|| "not reached".into(), Figure::amount)
        });
    }
    table
}

/// Draws one group of bars per figure, each group to its own scale.
pub(crate) fn plot(runs: &[Run], path: &Path) -> anyhow::Result<()> {
    const BAR: i32 = 16;
    const LEFT: i32 = 220;
    const LONGEST: f64 = 360.0;
    let (names, font) = (names(runs), ("sans-serif", 14).into_font());
    let group = BAR * runs.len() as i32 + BAR / 2;
    let height = (group * names.len() as i32 + BAR).unsigned_abs();
    let area = SVGBackend::new(path, (800, height)).into_drawing_area();
    area.fill(&WHITE)?;
    for (name, top) in names.iter().zip((BAR / 2..).step_by(group as usize)) {
        area.draw(&Text::new(
            name.replace('`', ""),
            (8, top + 2),
            font.clone(),
        ))?;
        let figures = runs.iter().filter_map(|run| run.figure(name));
        let largest = figures
            .map(|figure| figure.value)
            .fold(f64::EPSILON, f64::max);
        for (index, run) in runs.iter().enumerate() {
            let Some(figure) = run.figure(name) else {
                continue;
            };
            let y = top + BAR * index as i32;
            let right = LEFT + (figure.value / largest * LONGEST) as i32;
            let color = COLORS[index % COLORS.len()].filled();
            area.draw(&Rectangle::new([(LEFT, y), (right, y + BAR - 2)], color))?;
            let label = format!("{} ({})", figure.amount(), run.title);
            area.draw(&Text::new(label, (right + 6, y + 2), font.clone()))?;
        }
    }
    Ok(area.present()?)
}
