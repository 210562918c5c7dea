// Makes the members' own reports searchable: the reason of a maintenance, and the checks with their tags.
//
// Only the member knows these, and a request queries up to 16 nodes. So the page asks only during a
// search, and only a few members.

import { get } from "./api.js";
import { fold } from "./fleet.js";
import { token } from "./storage.js";

/** @import { Member, Report, Why } from "./api.js" */
/** @import { Fleet } from "./fleet.js" */

/** In a larger cluster, only members that are not serving are asked. */
const MEMBERS_MAX = 32;
/** Browsers allow six connections per host, and the live data needs three. */
const REQUESTS_MAX = 2;
const REPEAT_MS = 30_000;

export class ReportLookup {
  /** By name. @type {Map<string, {version: string, at: number, text: string}>} */
  #entries = new Map();
  #requests = 0;
  #onChange;

  /** @param {() => void} onChange Called after each response, and expected to call `request`. */
  constructor(onChange) {
    this.#onChange = onChange;
  }

  /** The folded text of the member's report, or none. @param {Member} member */
  text(member) {
    return this.#current(member)?.text ?? "";
  }

  /** @param {Member} member @param {Partial<Report>} report */
  record(member, { maintenance, checks = [] }) {
    const words = checks.flatMap(({ name, tags = {} }) => [
      name,
      ...Object.entries(tags).map(([key, value]) => `${key}=${value}`),
    ]);
    this.#set(member, fold([maintenance?.reason, ...words].join(" ")));
  }

  /** Asks for reports that are missing or old. @param {Fleet} fleet */
  request({ members, notServing }) {
    const wanted = members.length > MEMBERS_MAX ? notServing.slice(0, MEMBERS_MAX) : members;
    for (const member of wanted) {
      const isDue = Date.now() - (this.#current(member)?.at ?? 0) > REPEAT_MS;
      if (isDue && member.state === "alive" && this.#requests < REQUESTS_MAX) this.#ask(member);
    }
  }

  /** @param {Member} member */
  async #ask(member) {
    this.#set(member, this.text(member));
    this.#requests += 1;
    const path = `v1/members/${encodeURIComponent(member.name)}/why`;
    /** @type {Why | null} */
    const why = await get(path, token.get()).catch(() => null);
    this.#requests -= 1;
    // A newer request may have overtaken this one.
    if (why?.report && this.#current(member)) this.record(member, why.report);
    this.#onChange();
  }

  /** @param {Member} member @param {string} text */
  #set(member, text) {
    this.#entries.set(member.name, { version: versionOf(member), at: Date.now(), text });
  }

  /** @param {Member} member */
  #current(member) {
    const entry = this.#entries.get(member.name);
    return entry && entry.version === versionOf(member) ? entry : undefined;
  }
}

/** @param {Member} member */
function versionOf({ incarnation, not_serving }) {
  return `${incarnation} ${not_serving}`;
}
