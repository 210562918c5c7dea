// Banners: a lost connection, and the conditions that the node reports.

import { commandButton } from "./commands.js";
import { conditionCards } from "./conditions.js";
import { byId, html, rememberFocus, render } from "./dom.js";
import { isRunning, sortNaturally } from "./fleet.js";
import { clock, count, icon, memberLink, printable, withCode } from "./format.js";
import { canLeave } from "./moves.js";

/** @import { Member, Partition, Status } from "./api.js" */

/** Number of members named for each side of a partition. */
const NAMES_MAX = 12;
const CONNECTIONS = {
  connecting: "Connecting",
  live: "Live",
  lost: "Disconnected",
  denied: "Locked",
};

/** @param {import("./live.js").Live} live */
export function renderConnection({ connection, reason, status, updatedAt }) {
  const isLive = connection === "live";
  render("connection", CONNECTIONS[connection]);
  byId("connection", HTMLElement).className = `pill ${isLive ? "alive" : "failed"}`;
  const cluster = byId("cluster", HTMLElement);
  cluster.hidden = !status;
  byId("join", HTMLElement).hidden = !status;
  const restoreFocus = rememberFocus();
  byId("leave", HTMLElement).hidden = !status || !canLeave(status);
  restoreFocus();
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

/** @param {Status} status @param {Member[]} members In display order. */
export function renderAlerts({ conditions, cluster: { partition } }, members) {
  const banners = conditionCards(
    conditions,
    (id) => id === "partition" && partition && sides(partition, members),
  );
  render("alerts", ...banners);
}

/** @param {string} title @param {string} text @param {Element} [extra] */
function banner(title, text, extra) {
  return html(
    "div",
    { class: "alert" },
    html("h2", { class: "failed" }, title),
    html("p", {}, ...withCode(text)),
    extra,
  );
}

/** @param {Partition} partition @param {Member[]} members */
function sides({ unreachable }, members) {
  const far = new Set(unreachable);
  const near = members.filter((member) => !far.has(member.name) && isRunning(member));
  return html(
    "div",
    { class: "sides", "data-key": "sides" },
    side(
      "This side",
      "alive",
      near.map(({ name }) => name),
    ),
    side("Unreachable", "failed", sortNaturally(unreachable, String)),
  );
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
