// Commands whose response was lost. Each may have taken effect, so the page looks for that effect.

/** @import { Command, Situation } from "./commands.js" */

/**
 * @typedef {object} Request
 * @property {Command} command As it was sent.
 * @property {string} node The node that the user had entered.
 * @property {() => void} onHappened
 */

/** A later effect is more likely that of another command. */
const WAIT_MS = 600_000;

export class Unanswered {
  /** By the command's title, so that a repetition replaces it. @type {Map<string, Request & {at: number}>} */
  #requests = new Map();

  /** @param {Request} request */
  add(request) {
    this.#requests.set(request.command.title, { ...request, at: Date.now() });
  }

  /** @param {Command} command One whose repetition got a response. */
  forget(command) {
    this.#requests.delete(command.title);
  }

  /** @param {Situation} situation */
  check(situation) {
    for (const { command, node, onHappened, at } of this.#requests.values()) {
      if (Date.now() - at > WAIT_MS) {
        this.forget(command);
      } else if (command.hasHappened?.(situation, node)) {
        this.forget(command);
        onHappened();
      }
    }
  }
}
