// Cards for the conditions that a node reports.
//
// A message or detail may quote a user, as in the reason of a maintenance. Only remedies have markup.

import { html } from "./dom.js";
import { icon, printable, withClock, withCode } from "./format.js";

/** @import { Condition, State } from "./api.js" */
/** @import { Child } from "./dom.js" */

/** The member state that lends its symbol and color. @type {Record<string, State>} */
const SEVERITIES = { critical: "failed", warning: "suspect", info: "left" };
/** One dead host raises all of these, so they share a card. The cause precedes its effects. */
export const SHORTFALL = ["members_failed", "members_missing", "no_margin"];
/** A hazard that causes such a wait has the same remedy, so they share a card. */
const WAITS = ["no_quorum", "not_reached"];

/**
 * @param {Condition[]} conditions
 * @param {(id: string) => Child} [extra] Further content for the card of a condition.
 */
export function conditionCards(conditions, extra) {
  const wait = conditions.find(({ id }) => WAITS.includes(id));
  const incidents = Map.groupBy(conditions, ({ id, remedy }, index) => {
    if (SHORTFALL.includes(id)) return "shortfall";
    return remedy === wait?.remedy ? "wait" : index;
  });
  return Array.from(incidents.values(), (related) => {
    related.sort((a, b) => SHORTFALL.indexOf(a.id) - SHORTFALL.indexOf(b.id));
    return card(related, extra?.(related[0].id));
  });
}

/** @param {Condition[]} related The first gives the title. @param {Child} extra */
function card(related, extra) {
  const [{ severity, title, message, remedy, details = [] }, ...effects] = related;
  const state = SEVERITIES[severity] ?? "suspect";
  const ids = related.map(({ id }) => id);
  // The effects name the same members again, so only their titles are in view.
  const further = new Set(effects.flatMap((effect) => effect.details ?? []));
  for (const line of details) further.delete(line);
  return html(
    "div",
    {
      class: "alert",
      "data-key": ids[0],
      "data-condition": ids.join(" "),
      "data-severity": severity,
    },
    html(
      "h2",
      { class: state },
      icon(state),
      ` ${printable(title)} `,
      html("span", { class: "muted" }, printable(`${severity} · ${ids.join(", ")}`)),
    ),
    html("p", {}, printable(withClock(message))),
    ...details.map((line) => html("p", {}, printable(line))),
    ...effects.map((effect) => html("p", {}, html("b", {}, printable(effect.title)))),
    labelled("Remedy", ...withCode(remedy)),
    effects.length > 0 &&
      html(
        "details",
        { "data-key": "further" },
        html(
          "summary",
          {},
          effects.some((it) => it.remedy !== remedy) ? "Details and further remedies" : "Details",
        ),
        ...effects.map((effect) =>
          labelled(
            effect.title,
            printable(`${effect.message}. `),
            ...withCode(effect.remedy === remedy ? "" : effect.remedy),
          ),
        ),
        ...Array.from(further, (line) => html("p", {}, printable(line))),
      ),
    extra,
  );
}

/** @param {string} label @param {Child[]} content */
function labelled(label, ...content) {
  return html("p", {}, html("b", {}, `${printable(label)}: `), ...content);
}
