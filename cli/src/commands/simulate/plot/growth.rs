//! `--plot` with several sizes or protocols: time and traffic against size, with a line for each protocol.

use std::time::Duration;

use convoke_core::sim::report::Contender;
use plotters::prelude::*;

use super::super::series::{Headline, Point, Spread, has_time, lines};
use super::super::table::{name, percent};
use super::super::words::{count, counted, human_duration};
use super::theme::{
    self, AXIS, Area, BODY, FAINT, GRID, SMALL, TEXT, bold, centred, fitted, regular, right_aligned,
};

const WIDTH: u32 = 1000;
const MARGIN: u32 = 28;
const HEADER: u32 = 104;
const PANELS: u32 = 340;
const FOOTER: u32 = 34;
/// The room around a chart, for its heading and its labels.
const LEFT: i32 = 72;
const RIGHT: i32 = 28;
const TOP: i32 = 52;
const BOTTOM: i32 = 46;
/// The vertical axis is logarithmic if the greatest value is this many times the least.
const LOGARITHMIC_RATIO: f64 = 40.0;
const ORANGE: RGBColor = RGBColor(0xd5, 0x5e, 0x00);

/// The vertical axis of a chart.
struct Scale {
    /// Ascending. The first and the last are the ends of the axis.
    ticks: Vec<f64>,
    is_logarithmic: bool,
}

/// One of the two charts.
struct Panel<'a> {
    title: &'a str,
    words: String,
    values: fn(&Point) -> &[f64],
    label: &'a dyn Fn(f64) -> String,
}

/// Renders the plot as SVG. `points` is not empty.
///
/// # Errors
/// If the drawing library fails.
pub(in super::super) fn svg(command: &str, points: &[Point]) -> anyhow::Result<String> {
    let headline = Headline::of(&points[0].plan);
    let timeouts: u64 = points.iter().map(Point::timeouts).sum();
    let time = Panel {
        title: "Time",
        words: match timeouts {
            0 => headline.time.to_owned(),
            runs => format!("{}; never in {}", headline.time, counted(runs, "run")),
        },
        values: |point| &point.times,
        label: &|seconds| round(&human_duration(Duration::from_secs_f64(seconds))),
    };
    let traffic = Panel {
        title: "Traffic",
        words: "sent by each node, with headers and handshakes".to_owned(),
        values: |point| &point.traffic,
        label: &|bytes| round(&headline.traffic(bytes)),
    };
    let mut text = String::new();
    {
        let size = (WIDTH, HEADER + PANELS + FOOTER);
        let root = SVGBackend::with_string(&mut text, size).into_drawing_area();
        root.fill(&WHITE)?;
        let (head, rest) = root.margin(0, 0, MARGIN, MARGIN).split_vertically(HEADER);
        let (panels, foot) = rest.split_vertically(PANELS);
        let (left, right) = panels.split_horizontally(WIDTH / 2 - MARGIN);
        header(&head, points)?;
        if has_time(points) {
            time.draw(&left, points)?;
            traffic.draw(&right, points)?;
        } else {
            traffic.draw(&panels, points)?;
        }
        let command = fitted(command, SMALL, (WIDTH - 2 * MARGIN) as i32);
        foot.draw_text(&command, &regular(SMALL, FAINT), (0, 14))?;
        root.present()?;
    }
    Ok(text)
}

fn header(area: &Area<'_>, points: &[Point]) -> anyhow::Result<()> {
    let plan = &points[0].plan;
    area.draw_text(&plan.meaning, &bold(theme::TITLE, TEXT), (0, 30))?;
    let runs = || points.iter().map(|it| it.figures.runs);
    let (fewest, most) = (runs().min().unwrap_or(0), runs().max().unwrap_or(0));
    let seeds = match fewest == most {
        true => counted(most, "seed"),
        false => format!("{fewest} to {most} seeds"),
    };
    let words = format!(
        "Simulated {} network with {} % loss. Lines are medians of {seeds}, and bands their range.",
        plan.net,
        percent(plan.setup.loss)
    );
    area.draw_text(&words, &regular(BODY, FAINT), (0, 54))?;
    let mut x = 0;
    for (protocol, _) in lines(points) {
        line(area, protocol, &[(x, 80), (x + 30, 80)], &[(x + 15, 80)])?;
        area.draw_text(name(protocol), &regular(BODY, TEXT), (x + 38, 80))?;
        x += 60 + theme::width(name(protocol), BODY);
    }
    Ok(())
}

fn colour(protocol: Contender) -> RGBColor {
    match protocol {
        Contender::Convoke => theme::BLUE,
        Contender::Lifeguard => ORANGE,
        Contender::Swim => theme::GREEN,
    }
}

/// The two models often coincide, so that of SWIM is thinner and has smaller dots.
fn line(
    area: &Area<'_>,
    protocol: Contender,
    path: &[(i32, i32)],
    dots: &[(i32, i32)],
) -> anyhow::Result<()> {
    let (width, radius) = if protocol == Contender::Swim {
        (1, 2)
    } else {
        (3, 5)
    };
    area.draw(&PathElement::new(
        path,
        colour(protocol).stroke_width(width),
    ))?;
    for &dot in dots {
        area.draw(&Circle::new(dot, radius, colour(protocol).filled()))?;
    }
    Ok(())
}

/// Drops the trailing zeros of a number that a unit follows.
fn round(text: &str) -> String {
    match text.split_once(' ') {
        Some(("0" | "0.0", _)) => "0".to_owned(),
        Some((number, unit)) if number.contains('.') => {
            format!(
                "{} {unit}",
                number.trim_end_matches('0').trim_end_matches('.')
            )
        }
        _ => text.to_owned(),
    }
}

impl Panel<'_> {
    fn draw(&self, area: &Area<'_>, points: &[Point]) -> anyhow::Result<()> {
        let all = Vec::from_iter(points.iter().flat_map(self.values).copied());
        let scale = Spread::of(&all).map(Scale::of);
        let is_logarithmic = scale.as_ref().is_some_and(|it| it.is_logarithmic);
        let axis = if is_logarithmic { " (logarithmic)" } else { "" };
        theme::heading(area, LEFT, &format!("{}{axis}", self.title), &self.words)?;
        let Some(scale) = scale else {
            return theme::nothing(area, "No run has this figure.");
        };
        let (width, height) = area.dim_in_pixel();
        let (right, bottom) = (width as i32 - RIGHT, height as i32 - BOTTOM);
        let y = |value| bottom - (scale.share(value) * f64::from(bottom - TOP)).round() as i32;
        // The points are in the order of their sizes.
        let size = |point: &Point| (point.plan.setup.nodes as f64).ln();
        let (first, last) = (size(&points[0]), size(&points[points.len() - 1]));
        let x = |point: &Point| {
            let share = if last > first {
                (size(point) - first) / (last - first)
            } else {
                0.5
            };
            LEFT + 14 + (share * f64::from(right - LEFT - 28)).round() as i32
        };
        let small = regular(SMALL, FAINT);
        for &tick in &scale.ticks {
            area.draw(&PathElement::new([(LEFT, y(tick)), (right, y(tick))], GRID))?;
            area.draw_text(
                &(self.label)(tick),
                &right_aligned(&small),
                (LEFT - 8, y(tick)),
            )?;
        }
        area.draw(&PathElement::new([(LEFT, bottom), (right, bottom)], AXIS))?;
        let mut free = i32::MIN;
        for point in points {
            let label = count(point.plan.setup.nodes as u64);
            let half = theme::width(&label, SMALL) / 2;
            if x(point) - half > free {
                area.draw_text(&label, &centred(&small), (x(point), bottom + 14))?;
                free = x(point) + half;
            }
        }
        let middle = ((LEFT + right) / 2, bottom + 33);
        area.draw_text("nodes (logarithmic)", &centred(&small), middle)?;
        for (protocol, points) in lines(points) {
            let spread = |point: &&Point| Some((x(point), Spread::of((self.values)(point))?));
            let spreads = Vec::from_iter(points.iter().filter_map(spread));
            let upper = spreads.iter().map(|(x, it)| (*x, y(it.greatest)));
            let lower = spreads.iter().rev().map(|(x, it)| (*x, y(it.least)));
            let shade = colour(protocol).mix(0.14);
            area.draw(&Polygon::new(Vec::from_iter(upper.chain(lower)), shade))?;
            if let [(x, it)] = spreads[..] {
                let band = [(x - 8, y(it.greatest)), (x + 8, y(it.least))];
                area.draw(&Rectangle::new(band, shade.filled()))?;
            }
            let medians = Vec::from_iter(spreads.iter().map(|(x, it)| (*x, y(it.median))));
            line(area, protocol, &medians, &medians)?;
        }
        Ok(())
    }
}

impl Scale {
    fn of(
        Spread {
            least, greatest, ..
        }: Spread,
    ) -> Self {
        let is_logarithmic = least > 0.0 && greatest / least > LOGARITHMIC_RATIO;
        let ticks = if is_logarithmic {
            let powers = least.log10().floor() as i32..=greatest.log10().ceil() as i32;
            powers.map(|power| 10_f64.powi(power)).collect()
        } else {
            let end = if greatest > 0.0 { greatest } else { 1.0 };
            let unit = 10_f64.powf((end / 6.0).log10().floor());
            let steps = [1.0, 2.0, 5.0].map(|factor| factor * unit);
            let step = steps
                .into_iter()
                .find(|step| end / step <= 6.0)
                .unwrap_or(10.0 * unit);
            (0..=(end / step).ceil() as u32)
                .map(|n| f64::from(n) * step)
                .collect()
        };
        Self {
            ticks,
            is_logarithmic,
        }
    }

    /// How far up the axis a value is, from 0 to 1.
    fn share(&self, value: f64) -> f64 {
        let (low, high) = (self.ticks[0], self.ticks[self.ticks.len() - 1]);
        match self.is_logarithmic {
            true => (value / low).ln() / (high / low).ln(),
            false => value / high,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_axis_has_round_ticks_and_holds_every_value() {
        let scale = |values: &[f64]| Scale::of(Spread::of(values).unwrap());
        assert_eq!(scale(&[4.0, 18.3]).ticks, [0.0, 5.0, 10.0, 15.0, 20.0]);
        assert_eq!(scale(&[2.0, 857.0]).ticks, [1.0, 10.0, 100.0, 1000.0]);
        for values in [[0.0, 0.0], [0.0, 7e6], [0.002, 0.002], [3e-4, 120.0]] {
            let shares = values.map(|value| scale(&values).share(value));
            assert!(
                shares.iter().all(|it| (0.0..=1.0).contains(it)),
                "{values:?}"
            );
        }
        assert_eq!(
            ["5.00 s", "0 µs", "2.50 KB/s", "200 B"].map(round),
            ["5 s", "0", "2.5 KB/s", "200 B"]
        );
    }
}
