//! An axis with round ticks.

use super::super::series::Spread;

/// An axis is logarithmic if the greatest value is this many times the least.
const LOGARITHMIC_RATIO: f64 = 40.0;

pub(super) struct Scale {
    /// Ascending. The first and the last are the ends of the axis.
    pub(super) ticks: Vec<f64>,
    pub(super) is_logarithmic: bool,
}

impl Scale {
    pub(super) fn of(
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

    /// How far along the axis a value is, from 0 to 1.
    pub(super) fn share(&self, value: f64) -> f64 {
        let (low, high) = (self.ticks[0], self.ticks[self.ticks.len() - 1]);
        if self.is_logarithmic {
            (value / low).ln() / (high / low).ln()
        } else {
            value / high
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::super::words::round;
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
