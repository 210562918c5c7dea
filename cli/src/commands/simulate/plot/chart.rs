//! A chart with a line for each protocol: medians, a band for their range, and marks for timeouts.

use convoke_core::sim::report::Contender;
use plotters::prelude::*;

use super::super::series::Spread;
use super::scale::Scale;
use super::theme::{self, AXIS, Area, FAINT, GRID, SMALL, centred, regular, right_aligned};

/// The room around a chart, for its heading and its labels.
const LEFT: i32 = 64;
const RIGHT: i32 = 20;
const TOP: i32 = 56;
const BOTTOM: i32 = 46;
/// The room between the ends of the horizontal axis and its first and last value.
const INSET: i32 = 14;
const ORANGE: RGBColor = RGBColor(0xd5, 0x5e, 0x00);

type Pixel = (i32, i32);

/// The horizontal axis. A place on it is a number from 0 to 1.
pub(super) struct Axis {
    pub(super) title: String,
    /// Ascending.
    pub(super) ticks: Vec<(f64, String)>,
}

/// The runs of one point.
pub(super) struct Dot {
    /// `None` if the axis does not affect the protocol, whose line is then level.
    pub(super) place: Option<f64>,
    /// Without values, the line has a gap.
    pub(super) spread: Option<Spread>,
    /// The time limit, if a run reached it.
    pub(super) limit: Option<f64>,
    pub(super) label: Option<String>,
}

pub(super) struct Chart<'a> {
    pub(super) title: &'a str,
    pub(super) words: &'a str,
    pub(super) label: &'a dyn Fn(f64) -> String,
    /// Values that the vertical axis includes beside those of the dots.
    pub(super) reach: &'a [f64],
    /// If set, a dashed line rises from 0 to this value, which is the end of the horizontal axis.
    pub(super) floor: Option<f64>,
    /// The dots of each line are in the order of their places.
    pub(super) lines: Vec<(Contender, Vec<Dot>)>,
}

/// Converts places and values to pixels.
struct Frame {
    scale: Scale,
    right: i32,
    bottom: i32,
}

impl Chart<'_> {
    pub(super) fn draw(&self, area: &Area<'_>, axis: &Axis) -> anyhow::Result<()> {
        let scale = self.scale();
        let is_logarithmic = scale.as_ref().is_some_and(|it| it.is_logarithmic);
        let suffix = if is_logarithmic { " (logarithmic)" } else { "" };
        theme::heading(area, 0, &format!("{}{suffix}", self.title), self.words)?;
        let Some(scale) = scale else {
            return theme::nothing(area, "No run has this figure.");
        };
        let (width, height) = area.dim_in_pixel();
        let frame = Frame {
            scale,
            right: width as i32 - RIGHT,
            bottom: height as i32 - BOTTOM,
        };
        frame.axes(area, axis, self.label)?;
        if let Some(end) = self.floor {
            frame.floor(area, end)?;
        }
        for (protocol, dots) in &self.lines {
            for stretch in dots.split(|dot| dot.spread.is_none()) {
                frame.stretch(area, *protocol, stretch)?;
            }
        }
        self.label_dots(area, &frame)
    }

    /// Writes Convoke's labels below its dots and the models' above theirs, where there is room.
    fn label_dots(&self, area: &Area<'_>, frame: &Frame) -> anyhow::Result<()> {
        let mut taken: Vec<Pixel> = Vec::new();
        for (protocol, dots) in &self.lines {
            let (right, down) = if *protocol == Contender::Convoke {
                (14, 20)
            } else {
                (-4, -14)
            };
            for dot in dots {
                let (Some(label), Some(place), Some(spread)) = (&dot.label, dot.place, dot.spread)
                else {
                    continue;
                };
                let (x, y) = (frame.x(place) + right, frame.y(spread.median) + down);
                let width = theme::width(label, SMALL) + 4;
                if taken
                    .iter()
                    .all(|other| (other.0 - x).abs() > width || (other.1 - y).abs() > 12)
                {
                    area.draw_text(label, &centred(&regular(SMALL, colour(*protocol))), (x, y))?;
                    taken.push((x, y));
                }
            }
        }
        Ok(())
    }

    fn scale(&self) -> Option<Scale> {
        let spreads = self
            .lines
            .iter()
            .flat_map(|(_, dots)| dots)
            .filter_map(|dot| dot.spread);
        let mut values: Vec<_> = spreads.flat_map(|it| [it.least, it.greatest]).collect();
        if !values.is_empty() {
            values.extend(self.reach);
            values.extend(self.floor.into_iter().flat_map(|end| [0.0, end]));
        }
        Spread::of(&values).map(Scale::of)
    }
}

impl Frame {
    fn x(&self, place: f64) -> i32 {
        LEFT + INSET + (place * f64::from(self.right - LEFT - 2 * INSET)).round() as i32
    }

    fn y(&self, value: f64) -> i32 {
        self.bottom - (self.scale.share(value) * f64::from(self.bottom - TOP)).round() as i32
    }

    fn axes(
        &self,
        area: &Area<'_>,
        axis: &Axis,
        label: &dyn Fn(f64) -> String,
    ) -> anyhow::Result<()> {
        let (small, right, bottom) = (regular(SMALL, FAINT), self.right, self.bottom);
        for &tick in &self.scale.ticks {
            let y = self.y(tick);
            area.draw(&PathElement::new([(LEFT, y), (right, y)], GRID))?;
            area.draw_text(&label(tick), &right_aligned(&small), (LEFT - 8, y))?;
        }
        area.draw(&PathElement::new([(LEFT, bottom), (right, bottom)], AXIS))?;
        let mut free = i32::MIN;
        for (place, label) in &axis.ticks {
            let (x, half) = (self.x(*place), theme::width(label, SMALL) / 2 + 2);
            if x - half > free {
                area.draw_text(label, &centred(&small), (x, bottom + 14))?;
                free = x + half;
            }
        }
        Ok(area.draw_text(
            &axis.title,
            &centred(&small),
            ((LEFT + right) / 2, bottom + 33),
        )?)
    }

    fn floor(&self, area: &Area<'_>, end: f64) -> anyhow::Result<()> {
        let at = |place: f64| (self.x(place), self.y(place * end));
        for dash in (0..61).step_by(2) {
            area.draw(&PathElement::new(
                [dash, dash + 1].map(|n| at(f64::from(n) / 61.0)),
                FAINT,
            ))?;
        }
        let (x, y) = at(0.5);
        Ok(area.draw_text(
            "the floor: both times are equal",
            &regular(SMALL, FAINT),
            (x + 6, y + 12),
        )?)
    }

    /// Draws a part of a line that has no gap.
    fn stretch(&self, area: &Area<'_>, protocol: Contender, dots: &[Dot]) -> anyhow::Result<()> {
        let (mut spreads, mut medians) = (Vec::new(), Vec::new());
        for (dot, spread) in dots.iter().filter_map(|dot| Some((dot, dot.spread?))) {
            let Some(x) = dot.place.map(|place| self.x(place)) else {
                spreads.extend([(self.x(0.0), spread), (self.x(1.0), spread)]);
                continue;
            };
            spreads.push((x, spread));
            if dot.limit != Some(spread.median) {
                medians.push((x, self.y(spread.median)));
            }
        }
        let path: Vec<_> = spreads
            .iter()
            .map(|(x, it)| (*x, self.y(it.median)))
            .collect();
        if let [(x, spread)] = spreads[..] {
            spreads = vec![(x - 8, spread), (x + 8, spread)];
        }
        let upper = spreads.iter().map(|(x, it)| (*x, self.y(it.greatest)));
        let lower = spreads.iter().rev().map(|(x, it)| (*x, self.y(it.least)));
        let band: Vec<_> = upper.chain(lower).collect();
        area.draw(&Polygon::new(band, colour(protocol).mix(0.14)))?;
        line(area, protocol, &path, &medians)?;
        for (place, limit) in dots.iter().filter_map(|dot| Some((dot.place, dot.limit?))) {
            triangle(
                area,
                (self.x(place.unwrap_or(0.5)), self.y(limit)),
                colour(protocol),
            )?;
        }
        Ok(())
    }
}

/// The mark of a timeout.
pub(super) fn triangle(area: &Area<'_>, (x, y): Pixel, colour: RGBColor) -> anyhow::Result<()> {
    let corners = [
        (x, y + 5),
        (x - 7, y + 5),
        (x, y - 7),
        (x + 7, y + 5),
        (x, y + 5),
    ];
    area.draw(&Polygon::new(corners, WHITE))?;
    Ok(area.draw(&PathElement::new(corners, colour.stroke_width(2)))?)
}

fn colour(protocol: Contender) -> RGBColor {
    match protocol {
        Contender::Convoke => theme::BLUE,
        Contender::Lifeguard => ORANGE,
        Contender::Swim => theme::GREEN,
    }
}

/// Lines often coincide, so each is thinner and has smaller dots than the one that it may cover.
pub(super) fn line(
    area: &Area<'_>,
    protocol: Contender,
    path: &[Pixel],
    dots: &[Pixel],
) -> anyhow::Result<()> {
    let (width, radius) = match protocol {
        Contender::Convoke => (3, 6),
        Contender::Lifeguard => (2, 4),
        Contender::Swim => (1, 2),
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
