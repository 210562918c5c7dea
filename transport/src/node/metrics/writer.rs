//! Writes metric families whose values are already known.

use std::fmt;
use std::time::Duration;

use convoke_core::stats::RttHistogram;
use prometheus_client::encoding::{DescriptorEncoder, MetricEncoder, NoLabelSet};
use prometheus_client::metrics::MetricType;

/// Prefixes every name with `convoke_`. Counters get the suffix `_total`.
pub(super) struct Writer<'a>(pub(super) DescriptorEncoder<'a>);

impl Writer<'_> {
    pub(super) fn gauge(&mut self, name: &str, help: &str, value: u64) -> fmt::Result {
        self.family(name, help, MetricType::Gauge, |metric| {
            metric.encode_gauge(&value)
        })
    }

    pub(super) fn seconds(&mut self, name: &str, help: &str, value: Duration) -> fmt::Result {
        self.family(name, help, MetricType::Gauge, |metric| {
            metric.encode_gauge(&value.as_secs_f64())
        })
    }

    pub(super) fn counter(&mut self, name: &str, help: &str, value: u64) -> fmt::Result {
        self.family(name, help, MetricType::Counter, |metric| {
            metric.encode_counter::<NoLabelSet, _, u64>(&value, None)
        })
    }

    /// One gauge for each value of `label`.
    pub(super) fn gauges(
        &mut self,
        name: &str,
        help: &str,
        label: &str,
        values: &[(&str, u64)],
    ) -> fmt::Result {
        self.family(name, help, MetricType::Gauge, |metric| {
            values.iter().try_for_each(|(of, value)| {
                metric.encode_family(&[(label, *of)])?.encode_gauge(value)
            })
        })
    }

    /// One counter for each value of `label`.
    pub(super) fn counters(
        &mut self,
        name: &str,
        help: &str,
        label: &str,
        values: &[(&str, u64)],
    ) -> fmt::Result {
        self.family(name, help, MetricType::Counter, |metric| {
            values.iter().try_for_each(|(of, value)| {
                metric
                    .encode_family(&[(label, *of)])?
                    .encode_counter::<NoLabelSet, _, u64>(value, None)
            })
        })
    }

    /// A gauge of 1 that carries text in its labels.
    pub(super) fn info(&mut self, name: &str, help: &str, labels: &[(&str, &str)]) -> fmt::Result {
        // The format has an escape for line feeds, but none for other control characters.
        let printable =
            |text: &str| text.replace(|c: char| c.is_control() && c != '\n', "\u{fffd}");
        let labels: Vec<_> = labels
            .iter()
            .map(|(key, value)| (*key, printable(value)))
            .collect();
        self.family(name, help, MetricType::Gauge, |metric| {
            metric.encode_family(&labels)?.encode_gauge(&1_u64)
        })
    }

    pub(super) fn histogram(&mut self, name: &str, help: &str, of: &RttHistogram) -> fmt::Result {
        let buckets: Vec<_> = of
            .buckets()
            .map(|(bound, count)| {
                (
                    bound.map_or(f64::INFINITY, |bound| bound.as_secs_f64()),
                    count,
                )
            })
            .collect();
        self.family(name, help, MetricType::Histogram, |metric| {
            metric.encode_histogram::<NoLabelSet>(
                of.sum().as_secs_f64(),
                of.count(),
                &buckets,
                None,
            )
        })
    }

    fn family(
        &mut self,
        name: &str,
        help: &str,
        kind: MetricType,
        write: impl FnOnce(&mut MetricEncoder<'_>) -> fmt::Result,
    ) -> fmt::Result {
        let name = format!("convoke_{name}");
        write(&mut self.0.encode_descriptor(&name, help, None, kind)?)
    }
}
