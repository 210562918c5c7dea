// What a member says about itself when it is asked: its maintenance, checks and conditions.

import { SHORTFALL, conditionCards } from "./conditions.js";
import { html } from "./dom.js";
import { clock, icon, printable } from "./format.js";
import { checkLine } from "./summary.js";

/** @import { Report, Why } from "./api.js" */
/** @import { Child } from "./dom.js" */

/** Conditions about other members. The top of the page usually has them too, so they are folded. */
const OF_CLUSTER = [...SHORTFALL, "partition", "members_unready", "still_voting"];

/** @param {Why} why @returns {Child[]} */
export function memberReport({ report, report_error }) {
  if (report) return reported(report);
  const reason = report_error ?? "";
  return [html("p", {}, icon("suspect"), html("b", {}, " No report: "), printable(reason))];
}

/** @param {Report} report @returns {Child[]} */
function reported({ conditions, checks, maintenance }) {
  // The line about the maintenance says what its condition would.
  const others = conditions.filter(({ id }) => !(maintenance && id === "maintenance"));
  const shared = others.filter(({ id }) => OF_CLUSTER.includes(id));
  return [
    maintenance && maintenanceLine(maintenance),
    ...checks.filter(({ state }) => state !== "passing").map(checkLine),
    ...conditionCards(others.filter((condition) => !shared.includes(condition))),
    shared.length > 0 &&
      html(
        "details",
        { "data-key": "cluster" },
        html("summary", {}, `About the cluster: ${shared.map(({ id }) => id).join(", ")}`),
        ...conditionCards(shared),
      ),
    ...checks.filter(({ state }) => state === "passing").map(checkLine),
    others.length > 0
      ? html("p", { class: "muted" }, "The remedies are for that member's host.")
      : html("p", { class: "muted" }, maintenance ? "No other conditions." : "No conditions."),
  ];
}

/** @param {NonNullable<Report["maintenance"]>} maintenance */
function maintenanceLine({ reason, since }) {
  return html(
    "p",
    {},
    icon("maintenance"),
    html("b", {}, " In maintenance"),
    ` since ${clock(since)}`,
    reason && `: ${printable(reason)}`,
  );
}
