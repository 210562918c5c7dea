// How values are shown in every panel.

import { html, svg } from "./dom.js";

const CLOCK = new Intl.DateTimeFormat("en", { timeStyle: "medium", hourCycle: "h23" });
const DAY = new Intl.DateTimeFormat("en", { month: "short", day: "numeric" });
/** A word or more between backticks. A backtick that the shell's quotes protect does not end it. */
const CODE = /(?<=^|[\s(])`((?:'[^']*'|\\.|[^`'\\])+)`(?=$|[\s).,:;])/;
const SINCE = /(?<=\bsince )\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z/;

export const count = new Intl.NumberFormat("en").format;

/** @param {number} value */
export function milliseconds(value) {
  return `${Number(value.toPrecision(3))} ms`;
}

/** @param {number} ms */
export function duration(ms) {
  const seconds = Math.round(ms / 1000);
  if (seconds < 120) return `${seconds} s`;
  return seconds < 7200 ? `${Math.round(seconds / 60)} min` : `${Math.round(seconds / 3600)} h`;
}

/** Local time, with the date unless it is today. @param {string | number} at */
export function clock(at) {
  const date = new Date(at);
  const today = date.toDateString() === new Date().toDateString();
  return today ? CLOCK.format(date) : `${DAY.format(date)} ${CLOCK.format(date)}`;
}

/**
 * Shows the time since which a condition holds like the page's other times. Only the first time is the
 * node's own: a user's text may follow it.
 * @param {string} message
 */
export function withClock(message) {
  return message.replace(SINCE, clock);
}

/** Shows control and text-direction characters in a peer's text as escapes. @param {string} text */
export function printable(text) {
  return text.replace(
    /[\p{Cc}\p{Bidi_Control}]/gu,
    (found) => `\\u{${found.charCodeAt(0).toString(16)}}`,
  );
}

/**
 * Turns the commands between backticks into code. This is only for instructions: text that quotes a
 * user stays as it is. So does an instruction with a stray backtick, such as one in a path.
 * @param {string} text
 */
export function withCode(text) {
  const plain = printable(text);
  const parts = plain.split(CODE);
  if (parts.some((part, index) => index % 2 === 0 && part.includes("`"))) return [plain];
  return parts.map((part, index) => (index % 2 ? html("code", {}, part) : part));
}

/** @param {import("./api.js").Mark} mark */
export function icon(mark) {
  return svg(
    "svg",
    { class: `icon ${mark}`, "aria-hidden": "true" },
    svg("use", { href: `#${mark}` }),
  );
}

/** A name that opens the member's details. @param {string} name */
export function memberLink(name) {
  return html("button", { class: "link", "data-member": name }, name);
}

/** The placeholder of a panel with nothing to show. @param {string} text */
export function empty(text) {
  return html("p", { class: "empty" }, text);
}
