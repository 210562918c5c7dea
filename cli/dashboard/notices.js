// The results of commands. One with instructions stays until it is dismissed, also after a reload.

import { byId, html, onClick, render } from "./dom.js";
import { printable, withCode } from "./format.js";
import { notices } from "./storage.js";

/** @typedef {{id: string, title: string, lines: string[], ifLost?: string[]}} Notice */

const FLASH_MS = 5_000;
const RUNNING = "Still running";
const RESULT_LOST =
  "The page was reloaded before the result arrived, which does not cancel the command. " +
  "The node's log has the result, and the path of any backup.";

export class Notices {
  /** Newest first. @type {Notice[]} */
  #kept = JSON.parse(notices.get() || "[]").map(restored);
  #flashTimer = 0;

  constructor() {
    onClick("data-dismiss", (id) => this.#remove(id));
    onClick("data-copy", (_, button) => this.#copy(button.previousElementSibling));
    this.#draw();
  }

  /** Shows a short result for a few seconds. @param {string} text */
  flash(text) {
    render("notice", printable(text));
    clearTimeout(this.#flashTimer);
    this.#flashTimer = setTimeout(() => render("notice"), FLASH_MS);
  }

  /** Returns a function that withdraws the notice. @param {string} title @param {string[]} lines */
  keep(title, lines) {
    return this.#add({ title, lines });
  }

  /**
   * Like `keep`, for a command that is running.
   * @param {string} subject @param {string} text @param {string[]} ifLost The instructions after a reload.
   */
  pending(subject, text, ifLost) {
    return this.#add({ title: `${RUNNING}: ${subject}`, lines: [text], ifLost });
  }

  /** @param {Omit<Notice, "id">} notice */
  #add(notice) {
    const id = String(Math.random());
    this.#kept.unshift({ id, ...notice });
    this.#draw();
    byId("results", HTMLElement).scrollTop = 0;
    return () => this.#remove(id);
  }

  /** @param {string} id */
  #remove(id) {
    this.#kept = this.#kept.filter((notice) => notice.id !== id);
    this.#draw();
  }

  #draw() {
    notices.set(JSON.stringify(this.#kept));
    render("results", ...this.#kept.map(card));
  }

  /** `navigator.clipboard` needs HTTPS or localhost. @param {Element | null} code */
  #copy(code) {
    if (code) getSelection()?.selectAllChildren(code);
    if (document.execCommand("copy")) this.flash("Copied.");
  }
}

/** A command that was running has lost its request. @param {Notice} notice @returns {Notice} */
function restored(notice) {
  const { id, title, ifLost } = notice;
  return ifLost
    ? { id, title: title.replace(RUNNING, "No result"), lines: [RESULT_LOST, ...ifLost] }
    : notice;
}

/** @param {Notice} notice */
function card({ id, title, lines }) {
  const dismiss = html("button", { "data-dismiss": id }, "Dismiss");
  return html(
    "div",
    { class: "card", "data-key": id },
    html("header", {}, html("h2", {}, printable(title)), dismiss),
    ...lines.map((line) => html("p", {}, ...withCode(line).flatMap(copyable))),
  );
}

/** @param {string | Element} part @returns {(string | Element)[]} */
function copyable(part) {
  if (typeof part === "string") return [part];
  const label = `Copy ${part.textContent}`;
  return [part, html("button", { class: "link", "data-copy": "", "aria-label": label }, "Copy")];
}
