// Asks for confirmation and a token, runs a command, and reports the outcome.
//
// The description follows the cluster while the dialog is open, but the user may not read it again. So
// the first confirmation after a new risk sends nothing, unless the user has since ticked the checkbox.
// The description can be a poll behind, so a confirmation reads the facts once more.
//
// The second tap of a double tap can land on the confirming button. So that button is disabled for a
// moment whenever the dialog asks: when it opens, and after a refusal.

import {
  ApiError,
  countKeys,
  explain,
  get,
  isDenied,
  isInconclusive,
  listReaped,
  mayOperate,
} from "./api.js";
import { byId, rememberFocus, render } from "./dom.js";
import { withCode } from "./format.js";
import { Notices } from "./notices.js";
import { token } from "./storage.js";
import { Unanswered } from "./unanswered.js";

/** @import { Command, Facts } from "./commands.js" */
/** @import { Live } from "./live.js" */

/**
 * @typedef {object} Prompt One use of the dialog.
 * @property {(facts: Facts) => Command} describe
 * @property {Facts} facts
 * @property {Command} command As it is shown.
 * @property {"asking" | "checking" | "sent"} phase
 * @property {boolean} [hasNewRisk] Since the dialog was opened, or has refused a confirmation.
 * @property {boolean} [isJustAsked] For `DOUBLE_TAP_MS`.
 * @property {boolean} [isCounting]
 * @property {boolean} [isAbandoned] The page is being left, which aborts the request.
 * @property {() => void} [withdrawNotice] Set if the dialog was closed after the command was sent.
 */

const DOUBLE_TAP_MS = 500;
const CHANGED = "The situation has changed since this dialog was opened.";
const REFUSED = "The situation has changed, so nothing was done. Read the new description above.";
const UNCONFIRMED = "The node's response was lost, but its status shows the change.";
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
  #unanswered = new Unanswered();
  /** @type {Prompt | null} */
  #prompt = null;
  #isTokenRefused = false;
  #live;

  /** @param {Live} live */
  constructor(live) {
    this.#live = live;
    this.#cancel.addEventListener("click", () => this.close());
    this.#token.addEventListener("input", () => {
      if (this.#isTokenRefused) this.#showError("");
    });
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

  close() {
    this.#dialog.close();
  }

  /** Runs a command after confirmation. @param {Prompt["describe"]} describe */
  confirm(describe) {
    const prompt = (this.#prompt = this.#begin(describe));
    this.#form.reset();
    this.#token.disabled = true;
    this.#showError("");
    this.#ask(prompt);
    // The command can remove the button to which the browser would return the focus.
    this.#dialog.addEventListener("close", rememberFocus(), { once: true });
    this.#dialog.showModal();
    this.update();
  }

  /** Runs a command at once, unless it has to ask for the token. @param {Command} command */
  run(command) {
    const describe = () => command;
    if (mayOperate(token.get())) this.#send(this.#begin(describe), token.get());
    else this.confirm(describe);
  }

  /** Brings the description up to date, and looks for the effects of commands without a response. */
  async update() {
    this.#unanswered.check(this.#live.situation);
    const prompt = this.#prompt;
    if (!prompt || !this.#isAsking(prompt)) return;
    this.#learn(prompt, this.#live.situation);
    if (!prompt.command.countsKeys || prompt.isCounting) return;
    prompt.isCounting = true;
    const keys = await countKeys(token.get()).catch(() => undefined);
    prompt.isCounting = false;
    if (keys === undefined || !this.#isAsking(prompt)) return;
    // The first count completes the description, which has already warned about keys.
    if (prompt.facts.keys === undefined)
      prompt.command = prompt.describe({ ...prompt.facts, keys });
    this.#learn(prompt, { keys });
  }

  /** @param {Prompt} prompt */
  #ask(prompt) {
    prompt.phase = "asking";
    prompt.isJustAsked = true;
    this.#draw(prompt);
    setTimeout(() => {
      prompt.isJustAsked = false;
      if (this.#isShown(prompt)) this.#draw(prompt);
    }, DOUBLE_TAP_MS);
  }

  /** @param {string} text Empty for none. */
  #showError(text) {
    this.#isTokenRefused = false;
    render("dialog-error", ...withCode(text));
  }

  #announceRunning() {
    const prompt = this.#prompt;
    if (prompt?.phase !== "sent") return;
    prompt.withdrawNotice ??= this.#notices.pending(
      subject(prompt),
      GOES_ON,
      prompt.command.notes ?? [],
    );
  }

  /** @param {Prompt["describe"]} describe @returns {Prompt} */
  #begin(describe) {
    const facts = { ...this.#live.situation, opening: this.#live.status, refusals: new Set() };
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

  /** @param {Prompt} prompt */
  #isAsserted({ command }) {
    return Boolean(command.assertion) && this.#assertion.checked;
  }

  /** @param {Prompt} prompt @param {Partial<Facts>} facts */
  #learn(prompt, facts) {
    const known = prompt.command.risks;
    prompt.facts = { ...prompt.facts, ...facts };
    prompt.command = prompt.describe(prompt.facts);
    const risks = Object.entries(prompt.command.risks ?? {});
    if (risks.some(([risk, holds]) => holds && !known?.[risk])) {
      prompt.hasNewRisk = true;
      this.#assertion.checked = false;
    }
    this.#draw(prompt);
  }

  /** @param {Prompt} prompt */
  #draw({ command, phase, hasNewRisk, isJustAsked = false }) {
    const { assertion, obsolete } = command;
    this.#node.disabled = !command.asksForNode;
    this.#assertion.disabled = !assertion || Boolean(obsolete);
    this.#assertion.required = assertion?.isRequired ?? false;
    if (!mayOperate(token.get())) this.#token.disabled = false;
    this.#form.classList.toggle("just-asked", isJustAsked);
    if (obsolete && document.activeElement === this.#confirm) this.#cancel.focus();
    this.#confirm.className = command.destructive ? "danger" : "primary";
    this.#confirm.disabled = phase !== "asking" || isJustAsked || Boolean(obsolete);
    render("dialog-title", command.title);
    render("dialog-change", (hasNewRisk || obsolete) && CHANGED);
    render("dialog-text", ...withCode(obsolete || command.text));
    render("dialog-assertion-label", assertion?.label);
    render("dialog-token-label", command.onlyReads ? "Token" : "Operator token");
    render("dialog-progress", phase === "sent" && GOES_ON);
    render("dialog-cancel", phase === "sent" || obsolete ? "Close" : "Cancel");
    render("dialog-confirm", phase === "asking" ? command.verb : "Working…");
  }

  /** @param {Prompt} prompt */
  async #submit(prompt) {
    const credential = this.#token.disabled ? token.get() : this.#token.value.trim();
    prompt.phase = "checking";
    this.#showError("");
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
    this.#learn(prompt, facts);
    const isUnread = prompt.hasNewRisk && !this.#isAsserted(prompt);
    prompt.hasNewRisk = false;
    if (isUnread || prompt.command.obsolete) this.#askAgain(prompt, REFUSED);
    else await this.#send(prompt, credential);
  }

  /** @param {Prompt} prompt @param {string} credential */
  async #send(prompt, credential) {
    const { command } = prompt;
    const node = this.#node.value.trim();
    const isAsserted = this.#isAsserted(prompt);
    prompt.phase = "sent";
    if (this.#isShown(prompt)) this.#draw(prompt);
    try {
      const { changed, notes } = await command.send(credential, node, isAsserted);
      prompt.phase = "asking";
      token.set(credential);
      this.#unanswered.forget(command);
      this.#finish(prompt, changed === false ? "Nothing changed." : command.done, notes ?? []);
    } catch (error) {
      if (prompt.isAbandoned) return;
      prompt.phase = "asking";
      this.#fail(prompt, node, error);
    }
    prompt.withdrawNotice?.();
    if (this.#live.connection === "live") this.#live.refresh();
    else this.#live.connect();
  }

  /** @param {Prompt} prompt @param {string} result @param {string[]} notes */
  #finish(prompt, result, notes) {
    if (this.#isShown(prompt)) {
      this.#form.reset();
      this.#dialog.close();
    }
    if (notes.length > 0 || prompt.withdrawNotice) this.#notices.keep(result, notes);
    else this.#notices.flash(result);
  }

  /** @param {Prompt} prompt @param {string} node @param {unknown} error */
  #fail(prompt, node, error) {
    const { command } = prompt;
    const withdrawError = this.#isShown(prompt)
      ? undefined
      : this.#notices.keep(`Error: ${subject(prompt)}`, [refusal(command, error)]);
    if (this.#isShown(prompt)) this.#retry(prompt, error);
    if (!isInconclusive(error)) return;
    const onHappened = () => {
      withdrawError?.();
      this.#finish(prompt, command.done, [UNCONFIRMED, ...(command.notes ?? [])]);
    };
    this.#unanswered.add({ command, node, onHappened });
  }

  /** @param {Prompt} prompt @param {unknown} error */
  #retry(prompt, error) {
    if (error instanceof ApiError) prompt.facts.refusals.add(error.kind);
    // The error announces any risk that the refusal adds.
    prompt.command = prompt.describe(prompt.facts);
    this.#askAgain(prompt, refusal(prompt.command, error));
    if (!isDenied(error)) return;
    this.#isTokenRefused = true;
    this.#token.disabled = false;
    this.#token.value = "";
    this.#token.focus();
  }

  /** @param {Prompt} prompt @param {string} error */
  #askAgain(prompt, error) {
    this.#ask(prompt);
    this.#showError(error);
    // The button lost the focus while it was disabled. A second Enter must not repeat the command.
    (prompt.command.asksForNode ? this.#node : this.#cancel).focus();
    this.#live.refresh();
  }
}

/** @param {Command} command @param {string} credential @returns {Promise<Partial<Facts>>} */
async function currentFacts({ risks, countsKeys, readsReaped }, credential) {
  if (!risks) return {};
  /** @type {Partial<Facts>} */
  const facts = { status: await get("v1/status", credential) };
  facts.node = await get("v1/node", credential);
  if (readsReaped) facts.reaped = await listReaped(credential);
  if (countsKeys) facts.keys = await countKeys(credential).catch(() => undefined);
  return facts;
}

/** @param {Command} command @param {unknown} error */
function refusal({ refusals }, error) {
  return (error instanceof ApiError && refusals?.[error.kind]) || explain(error);
}

/** @param {Prompt} prompt */
function subject({ command }) {
  return command.title.replace(/\?$/, "");
}
