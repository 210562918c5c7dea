// Asks for confirmation and a token, runs a command, and reports the outcome.

import { explain, isDenied } from "./api.js";
import { byId, rememberFocus, render } from "./dom.js";
import { printable } from "./format.js";
import { token } from "./storage.js";

/** @import { Command } from "./commands.js" */

const NOTICE_MS = 3_000;
const NOTICE_MS_PER_CHARACTER = 60;

export class CommandDialog {
  #dialog = byId("dialog", HTMLDialogElement);
  #form = byId("dialog-form", HTMLFormElement);
  #node = byId("dialog-node", HTMLInputElement);
  #assertion = byId("dialog-assertion", HTMLInputElement);
  #token = byId("dialog-token", HTMLInputElement);
  #cancel = byId("dialog-cancel", HTMLElement);
  #confirm = byId("dialog-confirm", HTMLButtonElement);
  /** @type {Command | null} */
  #command = null;
  #noticeTimer = 0;
  #onDone;

  /** @param {() => void} onDone Called after a command has succeeded. */
  constructor(onDone) {
    this.#onDone = onDone;
    this.#cancel.addEventListener("click", () => this.#dialog.close());
    this.#form.addEventListener("submit", (event) => {
      event.preventDefault();
      this.#confirm.disabled = true;
      render("dialog-confirm", "Working…");
      render("dialog-error");
      if (this.#command)
        this.#send(this.#command, this.#token.disabled ? token.get() : this.#token.value.trim());
    });
  }

  get open() {
    return this.#dialog.open;
  }

  /** Runs a command after confirmation. @param {Command} command */
  confirm(command) {
    this.#command = command;
    this.#form.reset();
    this.#node.disabled = !command.asksForNode;
    this.#assertion.disabled = !command.asksForAssertion;
    this.#token.disabled = token.get() !== "";
    this.#confirm.className = command.destructive ? "danger" : "primary";
    render("dialog-title", command.title);
    render("dialog-text", command.text);
    this.#prompt(command, "");
    // The command can remove the button to which the browser would return the focus.
    this.#dialog.addEventListener("close", rememberFocus(), { once: true });
    this.#dialog.showModal();
  }

  /** Runs a command at once, unless it has to ask for the token. @param {Command} command */
  run(command) {
    if (token.get()) this.#send(command, token.get());
    else this.confirm(command);
  }

  /** @param {Command} command @param {string} credential */
  async #send(command, credential) {
    // The dialog can be closed, or reused, while the request is in flight.
    const isShown = () => this.open && this.#command === command;
    try {
      const node = this.#node.value.trim();
      const { changed, notes = [] } = await command.send(credential, node, this.#assertion.checked);
      token.set(credential);
      if (isShown()) {
        this.#form.reset();
        this.#dialog.close();
      }
      this.#notify([changed === false ? "Nothing changed." : command.done, ...notes].join(" "));
      this.#onDone();
    } catch (error) {
      if (isShown()) this.#retry(command, error);
      else this.#notify(explain(error));
    }
  }

  /** @param {Command} command @param {unknown} error */
  #retry(command, error) {
    this.#prompt(command, explain(error));
    // The button lost the focus while it was disabled. A second Enter must not repeat the command.
    (command.asksForNode ? this.#node : this.#cancel).focus();
    if (!isDenied(error)) return;
    this.#token.disabled = false;
    this.#token.value = "";
    this.#token.focus();
  }

  /** @param {Command} command @param {string} error */
  #prompt(command, error) {
    this.#confirm.disabled = false;
    render("dialog-confirm", command.verb);
    render("dialog-error", printable(error));
  }

  /** @param {string} text */
  #notify(text) {
    render("notice", printable(text));
    clearTimeout(this.#noticeTimer);
    this.#noticeTimer = setTimeout(
      () => render("notice"),
      NOTICE_MS + text.length * NOTICE_MS_PER_CHARACTER,
    );
  }
}
