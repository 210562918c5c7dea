// A line chart of milliseconds over time.

import { html, svg } from "./dom.js";
import { clock, milliseconds } from "./format.js";

/**
 * @typedef {{at: number, value: number | undefined}} Point
 * @typedef {{name: string, points: Point[], dashed?: boolean}} Series
 */

const SPAN_MIN_MS = 30_000;
/** Samples further apart than this are not connected. */
const GAP_MS = 30_000;

/** @param {Series[]} series All have the same times, and at least one point. */
export function lineChart(series) {
  const times = series[0].points.map(({ at }) => at);
  const end = Math.max(...times);
  const start = Math.min(times[0], end - SPAN_MIN_MS);
  const top = roundUp(
    Math.max(0.1, ...series.flatMap(({ points }) => points.map(({ value }) => value ?? 0))),
  );
  /** @param {Point} point @param {number} index @param {Point[]} points */
  const segment = ({ at, value }, index, points) => {
    if (value === undefined) return "";
    const previous = points[index - 1];
    const position = `${(100 * (at - start)) / (end - start)} ${100 - (100 * value) / top}`;
    return previous?.value !== undefined && at - previous.at < GAP_MS
      ? `L${position}`
      : `M${position}h0`;
  };
  const lines = series.map((one) => line(one, one.points.map(segment).join("")));
  const plot = svg(
    "svg",
    { class: "chart", role: "img", "aria-label": `Round-trip time since ${clock(start)}` },
    ...[0, 0.5, 1].map((share) => gridLine(share, top)),
    svg("text", { y: "100%", dy: 16 }, clock(start)),
    svg("text", { x: "100%", y: "100%", dy: 16, "text-anchor": "end" }, clock(end)),
    svg("svg", { viewBox: "0 0 100 100", preserveAspectRatio: "none" }, ...lines),
  );
  return html("figure", {}, html("figcaption", {}, ...series.map(legend)), plot);
}

/** @param {Series} series @param {string} path */
function line({ dashed }, path) {
  return svg("path", { class: dashed ? "series dashed" : "series", d: path });
}

/** @param {number} share @param {number} top */
function gridLine(share, top) {
  const y = `${100 - 100 * share}%`;
  const label = svg("text", { x: -8, y, dy: 4, "text-anchor": "end" }, milliseconds(share * top));
  return svg("g", {}, svg("line", { x2: "100%", y1: y, y2: y }), label);
}

/** @param {Series} series */
function legend(series) {
  const latest = series.points.at(-1)?.value;
  const swatch = svg(
    "svg",
    { width: 20, height: 8, "aria-hidden": "true" },
    line(series, "M1 4h18"),
  );
  return html(
    "span",
    {},
    swatch,
    ` ${series.name} `,
    html("b", {}, latest === undefined ? "–" : milliseconds(latest)),
  );
}

/** Rounds up to an axis maximum whose half is a round number too. @param {number} value */
function roundUp(value) {
  const unit = 10 ** Math.floor(Math.log10(value));
  return unit * ([1, 2, 4, 6, 8].find((step) => step * unit >= value) ?? 10);
}
