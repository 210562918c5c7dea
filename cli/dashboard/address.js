// Mirrors what the user is looking at in the URL's fragment, so that it can be shared.
//
// Open details have one entry in the browser's history, so that Back closes them. Closing them in
// another way goes back too, and so the history does not grow.

import { token } from "./storage.js";

/** @typedef {{search: string, state: string, group: string, member: string}} View */

/** Browsers limit how often a page may change its URL. */
const DELAY_MS = 300;

export class Address {
  /** @type {View} */
  view = { search: "", state: "", group: "", member: "" };

  #onNavigate;
  #timer = 0;
  /** Whether the open details have yet to get their entry. Those that a link opens get none. */
  #needsEntry = false;
  /** Whether the page's own `history.back()` is under way. Another change would cancel it. */
  #isReturning = false;

  /** @param {(before: View, hasToken: boolean) => void} onNavigate Called when the URL has set `view`. */
  constructor(onNavigate) {
    this.#onNavigate = onNavigate;
    // `hashchange` comes in a later task, and a pending write could undo the navigation before it.
    window.addEventListener("popstate", () => {
      const isOwn = this.#isReturning;
      this.#isReturning = false;
      // The entry before the details has an older search, which closing them must not restore.
      if (isOwn) this.#write();
      else this.read();
    });
  }

  /** Also moves the token of a link from the address bar to the tab's storage. */
  read() {
    const fragment = new URLSearchParams(location.hash.slice(1));
    /** @param {string} key */
    const value = (key) => fragment.get(key) ?? "";
    const hasToken = /^[ -~]+$/.test(value("token"));
    if (hasToken) token.set(value("token"));
    const before = this.view;
    this.view = {
      search: value("search"),
      state: value("state"),
      group: value("group"),
      member: value("member"),
    };
    this.#needsEntry = false;
    this.#write();
    this.#onNavigate(before, hasToken);
  }

  /** @param {Partial<Omit<View, "member">>} change */
  update(change) {
    this.view = { ...this.view, ...change };
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#write(), DELAY_MS);
  }

  /** @param {string} member Empty to close the details. */
  select(member) {
    this.#needsEntry = Boolean(member) && (this.#needsEntry || !this.view.member);
    this.view = { ...this.view, member };
    this.#write();
  }

  #write() {
    clearTimeout(this.#timer);
    if (this.#isReturning) return;
    const { view } = this;
    const hasEntry = Boolean(history.state?.hasDetails);
    if (hasEntry && !view.member && history.length > 1) {
      this.#isReturning = true;
      history.back();
    } else if (this.#needsEntry && !hasEntry) {
      history.replaceState(null, "", urlOf({ ...view, member: "" }));
      history.pushState({ hasDetails: true }, "", urlOf(view));
    } else {
      history.replaceState(history.state, "", urlOf(view));
    }
    this.#needsEntry = false;
  }
}

/** @param {View} view */
function urlOf(view) {
  const url = new URL(location.href);
  url.hash = new URLSearchParams(Object.entries(view).filter(([, value]) => value)).toString();
  return url;
}
