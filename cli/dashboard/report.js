// What a member says about itself when it is asked: its maintenance, checks and conditions.

import { conditionCards } from "./conditions.js";
import { html } from "./dom.js";
import { clock, icon, printable } from "./format.js";
import { checkLine } from "./summary.js";

/** @import { Report, Why } from "./api.js" */
/** @import { Child } from "./dom.js" */

/** @param {Why} why @returns {Child[]} */
export function memberReport({ report, report_error }) {
  if (report) return reported(report);
  // A node of an earlier release sends neither field.
  const reason = report_error ?? "This node's release cannot ask it.";
  return [html("p", {}, icon("suspect"), html("b", {}, " No report: "), printable(reason))];
}

/** @param {Report} report @returns {Child[]} */
function reported({ conditions, checks, maintenance }) {
  // The line about the maintenance says what its condition would.
  const others = conditions.filter(({ id }) => !(maintenance && id === "maintenance"));
  return [
    maintenance && maintenanceLine(maintenance),
    ...checks.map(checkLine),
    ...conditionCards(others),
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
