//! Plots records as SVG.

use plotters::coord::Shift;
use plotters::prelude::*;

use super::record::Record;
use super::report::{Run, first_records};

/// The Okabe-Ito palette, which remains distinct with color blindness.
const COLORS: [RGBColor; 8] = [
    RGBColor(0, 114, 178),
    RGBColor(230, 159, 0),
    RGBColor(0, 158, 115),
    RGBColor(204, 121, 167),
    RGBColor(213, 94, 0),
    RGBColor(86, 180, 233),
    RGBColor(0, 0, 0),
    RGBColor(240, 228, 66),
];
const FONT: (&str, u32) = ("sans-serif", 14);

/// Draws the medians, as one group of bars per record, each group to its own scale.
pub(crate) fn bars(runs: &[Run]) -> anyhow::Result<String> {
    const BAR: i32 = 16;
    const LEFT: i32 = 220;
    const LONGEST: f64 = 360.0;
    let (rows, font) = (first_records(runs), FONT.into_font());
    let group = BAR * runs.len() as i32 + BAR / 2;
    let height = (group * rows.len() as i32 + BAR).unsigned_abs();
    svg((880, height), |area| {
        for (row, top) in rows.iter().zip((BAR / 2..).step_by(group as usize)) {
            let name = row.name.replace('`', "");
            area.draw(&Text::new(name, (8, top + 2), font.clone()))?;
            let median = |run: &Run| {
                let median = run.record(&row.name)?.samples.median();
                median.is_finite().then_some(median)
            };
            let largest = runs.iter().filter_map(median).fold(f64::EPSILON, f64::max);
            for (index, run) in runs.iter().enumerate() {
                let Some(value) = median(run) else { continue };
                let y = top + BAR * index as i32;
                let right = LEFT + (value / largest * LONGEST) as i32;
                let color = COLORS[index % COLORS.len()].filled();
                area.draw(&Rectangle::new([(LEFT, y), (right, y + BAR - 2)], color))?;
                let label = format!("{} ({})", row.amount(value), run.title);
                area.draw(&Text::new(label, (right + 6, y + 2), font.clone()))?;
            }
        }
        Ok(())
    })
}

/// Draws the cumulative distribution of one row, with a curve per run.
pub(super) fn distribution(runs: &[Run], row: &Record) -> anyhow::Result<String> {
    let curve = |run: &Run| {
        let samples = &run.record(&row.name)?.samples;
        let (mut steps, mut reached, count) = (vec![(0.0, 0.0)], 0.0, samples.count() as f64);
        for (value, total) in samples.cumulative() {
            let percent = 100.0 * total as f64 / count;
            steps.extend([(value, reached), (value, percent)]);
            reached = percent;
        }
        Some((run.title.clone(), steps))
    };
    let curves = Vec::from_iter(runs.iter().filter_map(curve));
    let values = curves.iter().flat_map(|(_, steps)| steps).map(|it| it.0);
    let end = values.fold(1e-3, f64::max) * 1.05;
    svg((720, 360), |area| {
        let mut chart = ChartBuilder::on(area)
            .margin(8)
            .x_label_area_size(40)
            .y_label_area_size(52)
            .build_cartesian_2d(0.0..end, 0.0..102.0)?;
        chart
            .configure_mesh()
            .label_style(FONT)
            .x_desc(format!("{}, {}", row.name, row.unit))
            .y_label_formatter(&|percent: &f64| format!("{percent:.0}%"))
            .draw()?;
        for ((title, steps), &color) in curves.into_iter().zip(COLORS.iter().cycle()) {
            chart
                .draw_series(LineSeries::new(steps, color.stroke_width(2)))?
                .label(title)
                .legend(move |(x, y)| PathElement::new([(x, y), (x + 16, y)], color));
        }
        let mut legend = chart.configure_series_labels();
        legend.position(SeriesLabelPosition::LowerRight);
        Ok(legend.background_style(WHITE).label_font(FONT).draw()?)
    })
}

fn svg(
    size: (u32, u32),
    draw: impl FnOnce(&DrawingArea<SVGBackend<'_>, Shift>) -> anyhow::Result<()>,
) -> anyhow::Result<String> {
    let mut text = String::new();
    let area = SVGBackend::with_string(&mut text, size).into_drawing_area();
    area.fill(&WHITE)?;
    draw(&area)?;
    area.present()?;
    drop(area);
    Ok(text)
}
