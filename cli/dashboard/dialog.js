// Asks for confirmation and a token, runs a command, and reports the outcome.
//
// The description follows the cluster while the dialog is open. It can still be a poll behind, so a
// confirmation reads the facts once more, and sends nothing if the risk is no longer the one shown.

import { ApiError, countKeys, explain, get, isDenied } from "./api.js";
import { byId, rememberFocus, render } from "./dom.js";
import { withCode } from "./format.js";
import { Notices } from "./notices.js";
import { token } from "./storage.js";

/** @import { Command, Facts } from "./commands.js" */
/** @import { Live } from "./live.js" */

/**
 * @typedef {object} Prompt One use of the dialog.
 * @property {(facts: Facts) => Command} describe
 * @property {Facts} facts
 * @property {Command} command As it is shown.
 * @property {"asking" | "checking" | "sent"} phase
 * @property {boolean} [isCounting]
 * @property {boolean} [isAbandoned] The page is being left, which aborts the request.
 * @property {() => void} [withdrawNotice] Set if the dialog was closed after the command was sent.
 */

const CHANGED = "The situation has changed, so nothing was done. Read the new description above.";
const GOES_ON = "The command cannot be cancelled any more. Its result will appear on this page.";

export class CommandDialog {
  #dialog = byId("dialog", HTMLDialogElement);
  #form = byId("dialog-form", HTMLFormElement);
  #node = byId("dialog-node", HTMLInputElement);
  #assertion = byId("dialog-assertion", HTMLInputElement);
  #token = byId("dialog-token", HTMLInputElement);
  #cancel = byId("dialog-cancel", HTMLElement);
  #confirm = byId("dialog-confirm", HTMLButtonElement);
  #notices = new Notices();
  /** @type {Prompt | null} */
  #prompt = null;
  #live;

  /** @param {Live} live */
  constructor(live) {
    this.#live = live;
    this.#cancel.addEventListener("click", () => this.#dialog.close());
    this.#dialog.addEventListener("close", () => this.#announceRunning());
    window.addEventListener("beforeunload", () => {
      if (this.#prompt?.phase === "sent") this.#prompt.isAbandoned = true;
      this.#announceRunning();
    });
    this.#form.addEventListener("submit", (event) => {
      event.preventDefault();
      if (this.#prompt?.phase === "asking") this.#submit(this.#prompt);
    });
  }

  get open() {
    return this.#dialog.open;
  }

  /** Runs a command after confirmation. @param {Prompt["describe"]} describe */
  confirm(describe) {
    const prompt = (this.#prompt = this.#begin(describe));
    this.#form.reset();
    this.#token.disabled = token.get() !== "";
    render("dialog-error");
    this.#draw(prompt);
    // The command can remove the button to which the browser would return the focus.
    this.#dialog.addEventListener("close", rememberFocus(), { once: true });
    this.#dialog.showModal();
    this.update();
  }

  /** Runs a command at once, unless it has to ask for the token. @param {Command} command */
  run(command) {
    const describe = () => command;
    if (token.get()) this.#send(this.#begin(describe), token.get());
    else this.confirm(describe);
  }

  /** Brings the description up to date. */
  async update() {
    const prompt = this.#prompt;
    if (!prompt || !this.#isAsking(prompt)) return;
    this.#learn(prompt, { status: this.#live.status });
    if (!prompt.command.countsKeys || prompt.isCounting) return;
    prompt.isCounting = true;
    const keys = await countKeys(token.get()).catch(() => undefined);
    prompt.isCounting = false;
    if (this.#isAsking(prompt)) this.#learn(prompt, { keys });
  }

  #announceRunning() {
    const prompt = this.#prompt;
    if (prompt?.phase !== "sent") return;
    prompt.withdrawNotice ??= this.#notices.pending(subject(prompt), GOES_ON);
  }

  /** @param {Prompt["describe"]} describe @returns {Prompt} */
  #begin(describe) {
    const facts = { status: this.#live.status, refusals: new Set() };
    return { describe, facts, command: describe(facts), phase: "asking" };
  }

  /** The dialog can be closed, or reused, while a request is in flight. @param {Prompt} prompt */
  #isShown(prompt) {
    return this.open && this.#prompt === prompt;
  }

  /** @param {Prompt} prompt */
  #isAsking(prompt) {
    return this.#isShown(prompt) && prompt.phase === "asking";
  }

  /** Returns whether the risk has changed. @param {Prompt} prompt @param {Partial<Facts>} facts */
  #learn(prompt, facts) {
    const { risk } = prompt.command;
    prompt.facts = { ...prompt.facts, ...facts };
    prompt.command = prompt.describe(prompt.facts);
    const hasChanged = prompt.command.risk !== risk;
    if (hasChanged) this.#assertion.checked = false;
    this.#draw(prompt);
    return hasChanged;
  }

  /** @param {Prompt} prompt */
  #draw({ command, phase }) {
    this.#node.disabled = !command.asksForNode;
    this.#assertion.disabled = !command.assertion;
    this.#assertion.required = command.assertion?.isRequired ?? false;
    if (!token.get()) this.#token.disabled = false;
    this.#confirm.className = command.destructive ? "danger" : "primary";
    this.#confirm.disabled = phase !== "asking";
    render("dialog-title", command.title);
    render("dialog-text", ...withCode(command.text));
    render("dialog-assertion-label", command.assertion?.label);
    render("dialog-progress", phase === "sent" && GOES_ON);
    render("dialog-cancel", phase === "sent" ? "Close" : "Cancel");
    render("dialog-confirm", phase === "asking" ? command.verb : "Working…");
  }

  /** @param {Prompt} prompt */
  async #submit(prompt) {
    const credential = this.#token.disabled ? token.get() : this.#token.value.trim();
    prompt.phase = "checking";
    render("dialog-error");
    this.#draw(prompt);
    let facts;
    try {
      facts = await currentFacts(prompt.command, credential);
    } catch (error) {
      if (this.#isShown(prompt)) this.#retry(prompt, error);
      return;
    }
    // Until the command is sent, closing the dialog cancels it.
    if (!this.#isShown(prompt)) return;
    if (this.#learn(prompt, facts)) this.#askAgain(prompt, CHANGED);
    else await this.#send(prompt, credential);
  }

  /** @param {Prompt} prompt @param {string} credential */
  async #send(prompt, credential) {
    const { command } = prompt;
    const isAsserted = Boolean(command.assertion) && this.#assertion.checked;
    prompt.phase = "sent";
    if (this.#isShown(prompt)) this.#draw(prompt);
    try {
      const { changed, notes } = await command.send(
        credential,
        this.#node.value.trim(),
        isAsserted,
      );
      prompt.phase = "asking";
      token.set(credential);
      if (this.#isShown(prompt)) {
        this.#form.reset();
        this.#dialog.close();
      }
      const result = changed === false ? "Nothing changed." : command.done;
      if (notes?.length || prompt.withdrawNotice) this.#notices.keep(result, notes ?? []);
      else this.#notices.flash(result);
      if (this.#live.connection === "live") this.#live.refresh();
      else this.#live.connect();
    } catch (error) {
      if (prompt.isAbandoned) return;
      prompt.phase = "asking";
      if (this.#isShown(prompt)) this.#retry(prompt, error);
      else this.#notices.keep(`Error: ${subject(prompt)}`, [refusal(command, error)]);
    }
    prompt.withdrawNotice?.();
  }

  /** @param {Prompt} prompt @param {unknown} error */
  #retry(prompt, error) {
    if (error instanceof ApiError) prompt.facts.refusals.add(error.kind);
    this.#learn(prompt, {});
    this.#askAgain(prompt, refusal(prompt.command, error));
    if (!isDenied(error)) return;
    this.#token.disabled = false;
    this.#token.value = "";
    this.#token.focus();
  }

  /** @param {Prompt} prompt @param {string} error */
  #askAgain(prompt, error) {
    prompt.phase = "asking";
    this.#draw(prompt);
    render("dialog-error", ...withCode(error));
    // The button lost the focus while it was disabled. A second Enter must not repeat the command.
    (prompt.command.asksForNode ? this.#node : this.#cancel).focus();
    this.#live.refresh();
  }
}

/** @param {Command} command @param {string} credential @returns {Promise<Partial<Facts>>} */
async function currentFacts({ risk, countsKeys }, credential) {
  if (!risk) return {};
  const status = await get("v1/status", credential);
  if (!countsKeys) return { status };
  return { status, keys: await countKeys(credential).catch(() => undefined) };
}

/** @param {Command} command @param {unknown} error */
function refusal({ refusals }, error) {
  return (error instanceof ApiError && refusals?.[error.kind]) || explain(error);
}

/** @param {Prompt} prompt */
function subject({ command }) {
  return command.title.replace(/\?$/, "");
}
