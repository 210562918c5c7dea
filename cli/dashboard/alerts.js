// Banners: a lost connection, a partition and its sides, and other conditions that need attention.

import { commandButton } from "./commands.js";
import { byId, html, render } from "./dom.js";
import { clock, count, icon, memberLink, printable } from "./format.js";

/** @import { Member, NodeDetails, Partition, Status } from "./api.js" */

/** Number of members named for each side of a partition. */
const NAMES_MAX = 12;
const CONNECTIONS = {
  connecting: "Connecting",
  live: "Live",
  lost: "Disconnected",
  denied: "Locked",
};
/** @type {Record<string, string>} */
const PARTITIONS = {
  cut: "Several members became unreachable together. They may still be running.",
  "one-way": "Packets pass between the sides in only one direction.",
  isolated: "This node receives nothing from any other member.",
};

/** @param {import("./live.js").Live} live */
export function renderConnection({ connection, reason, status, updatedAt }) {
  const isLive = connection === "live";
  render("connection", CONNECTIONS[connection]);
  byId("connection", HTMLElement).className = `pill ${isLive ? "alive" : "failed"}`;
  const cluster = byId("cluster", HTMLElement);
  cluster.hidden = !status;
  cluster.classList.toggle("stale", !isLive);
  document.title = `${isLive && status ? printable(status.cluster.name) : CONNECTIONS[connection]} · Convoke`;

  const stale = status ? ` Showing the state at ${clock(updatedAt)}.` : "";
  render(
    "lost",
    connection === "lost" &&
      banner(`Lost connection to ${status?.local ?? "the node"}`, `${reason}${stale} Retrying…`),
    connection === "denied" &&
      banner("This node requires a token", reason, commandButton("unlock", "Enter token…")),
  );
}

/** @param {Status} status @param {NodeDetails} node @param {Member[]} members In display order. */
export function renderAlerts({ cluster, health, lifecycle, maintenance }, { discovery }, members) {
  const { down, partition, quorum, voting } = cluster;
  render(
    "alerts",
    health.reason && banner("This node is unhealthy", health.reason),
    health.storage && banner("This node cannot write to its disk", health.storage),
    health.keys && banner("This node's keys are out of sync", health.keys),
    lifecycle?.reason &&
      !["starting", "ready"].includes(lifecycle.phase) &&
      banner(`This node is ${lifecycle.phase}`, lifecycle.reason),
    maintenance &&
      banner(
        `This node is in maintenance since ${clock(maintenance.since)}`,
        maintenance.reason || "It holds no tags and leads no election.",
      ),
    quorum && voting.reason && banner("This node has not reached its cluster", voting.reason),
    ...(cluster.hazards ?? []).map(({ detail }) => banner("An operator is needed", detail)),
    down &&
      banner(
        "This node is downed",
        `The ${down.policy} policy found ${down.present} of ${down.all} members on this side.`,
      ),
    partition && partitionBanner(partition, members),
    !quorum && banner("No quorum", voting.reason ?? "Too few members are reachable."),
    discovery.failing && banner("Discovery is failing", discovery.failing.reason),
  );
}

/** @param {string} title @param {string} text @param {Element} [extra] */
function banner(title, text, extra) {
  return html(
    "div",
    { class: "alert" },
    html("h2", { class: "failed" }, title),
    html("p", {}, printable(text)),
    extra,
  );
}

/** @param {Partition} partition @param {Member[]} members */
function partitionBanner({ kind, since, unreachable }, members) {
  const far = new Set(unreachable);
  const near = members.filter(
    ({ name, state }) => !far.has(name) && (state === "alive" || state === "suspect"),
  );
  const sides = html(
    "div",
    { class: "sides" },
    side(
      "This side",
      "alive",
      near.map(({ name }) => name),
    ),
    side("Unreachable", "failed", unreachable),
  );
  return banner(`Network partition since ${clock(since)}`, PARTITIONS[kind] ?? kind, sides);
}

/** @param {string} title @param {import("./api.js").State} state @param {string[]} names */
function side(title, state, names) {
  const more = names.length - NAMES_MAX;
  return html(
    "div",
    { role: "group", "aria-label": title },
    html("h3", {}, icon(state), ` ${title}: ${count(names.length)}`),
    html(
      "p",
      {},
      ...names.slice(0, NAMES_MAX).map(memberLink),
      more > 0 && `and ${count(more)} more`,
    ),
  );
}
