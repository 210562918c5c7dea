// Round-trip time charts for the cluster and for one member.

import { lineChart } from "./chart.js";
import { html, render, svg } from "./dom.js";
import { empty, memberLink, milliseconds } from "./format.js";

/** @import { Sample } from "./live.js" */

const SLOWEST_MAX = 5;

/** @param {Sample[]} samples */
export function renderLatency(samples) {
  if (samples.every(({ rtts }) => rtts.size === 0)) {
    render("latency", empty("This node has no connected peers."));
    return;
  }
  const sorted = samples.map(({ at, rtts }) => ({
    at,
    rtts: Float64Array.from(rtts.values()).sort(),
  }));
  /** @param {number} share */
  const quantile = (share) =>
    sorted.map(({ at, rtts }) => ({ at, value: rtts[Math.ceil(share * rtts.length) - 1] }));
  const chart = lineChart([
    { name: "Median", points: quantile(0.5) },
    { name: "Maximum", points: quantile(1), dashed: true },
  ]);
  render("latency", chart, slowest(samples[samples.length - 1]));
}

/** @param {Sample[]} samples @param {string} name */
export function memberLatency(samples, name) {
  const points = samples.map(({ at, rtts }) => ({ at, value: rtts.get(name) }));
  return points.some(({ value }) => value !== undefined)
    ? lineChart([{ name: "Latest", points }])
    : html("p", { class: "muted" }, "Measured only for peers that this node is connected to.");
}

/** @param {Sample} sample */
function slowest({ rtts }) {
  const peers = [...rtts].sort((a, b) => b[1] - a[1]).slice(0, SLOWEST_MAX);
  const rows = peers.flatMap(([name, rtt]) => {
    const bar = svg("rect", {
      width: `${(100 * rtt) / (peers[0][1] || 1)}%`,
      height: "100%",
      rx: 3,
    });
    return [
      memberLink(name),
      svg("svg", { "aria-hidden": "true" }, bar),
      html("span", {}, milliseconds(rtt)),
    ];
  });
  return html(
    "figure",
    { "data-key": "slowest" },
    html("figcaption", {}, "Slowest peers"),
    html("div", { class: "bars" }, ...rows),
  );
}
