// Cards for the conditions that a node reports.

import { html } from "./dom.js";
import { icon, printable } from "./format.js";

/** @import { Condition, State } from "./api.js" */
/** @import { Child } from "./dom.js" */

/** The member state that lends its symbol and color. @type {Record<string, State>} */
const SEVERITIES = { critical: "failed", warning: "suspect", info: "left" };
/** One dead host raises all of these, so they share a card. The cause precedes its effects. */
const SHORTFALL = ["members_failed", "members_missing", "no_margin"];

/**
 * @param {Condition[]} conditions
 * @param {(id: string) => Child} [extra] Further content for the card of a condition.
 */
export function conditionCards(conditions, extra) {
  const incidents = Map.groupBy(conditions, ({ id }, index) =>
    SHORTFALL.includes(id) ? "shortfall" : index,
  );
  return Array.from(incidents.values(), (related) => {
    related.sort((a, b) => SHORTFALL.indexOf(a.id) - SHORTFALL.indexOf(b.id));
    return card(related, extra?.(related[0].id));
  });
}

/** @param {Condition[]} related The first gives the title. @param {Child} extra */
function card(related, extra) {
  const [{ severity, title, message, remedy }, ...effects] = related;
  const state = SEVERITIES[severity] ?? "suspect";
  const ids = related.map(({ id }) => id);
  const details = new Set(related.flatMap((condition) => condition.details ?? []));
  return html(
    "div",
    { class: "alert", "data-condition": ids.join(" "), "data-severity": severity },
    html(
      "h2",
      { class: state },
      icon(state),
      ` ${printable(title)} `,
      html("span", { class: "muted" }, printable(`${severity} · ${ids.join(", ")}`)),
    ),
    html("p", {}, printable(message)),
    ...effects.map((effect) => labelled(effect.title, printable(effect.message))),
    ...Array.from(details, (line) => html("p", {}, printable(line))),
    labelled("Remedy", ...withCode(remedy)),
    effects.length > 0 &&
      html(
        "details",
        {},
        html("summary", {}, "Further remedies"),
        ...effects.map((effect) => labelled(effect.title, ...withCode(effect.remedy))),
      ),
    extra,
  );
}

/** @param {string} label @param {Child[]} content */
function labelled(label, ...content) {
  return html("p", {}, html("b", {}, `${printable(label)}: `), ...content);
}

/** Turns the commands between backticks into code. @param {string} text */
function withCode(text) {
  const parts = printable(text).split("`");
  return parts.map((part, index) => (index % 2 ? html("code", {}, part) : part));
}
