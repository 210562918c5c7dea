// Keeps a copy of the node's view up to date.
//
// Events arrive over SSE and trigger a status request, so the page never has to derive membership
// from events. A slower poll samples round-trip times, notices a node that has frozen, and picks up
// `not_serving`, which changes without an event.

import { ApiError, events, explain, get, isDenied } from "./api.js";
import { Fleet } from "./fleet.js";
import { ReapedRecord } from "./reaped.js";
import { token } from "./storage.js";
import { eventFilter } from "./timeline.js";

/** @import { ClusterEvent, DemoFaults, NodeDetails, Status } from "./api.js" */
/** @import { Situation } from "./commands.js" */
/** @typedef {{at: number, rtts: Map<string, number>}} Sample */

/** The size of the node's own event history. */
const EVENTS_MAX = 4096;
const HISTORY_MS = 300_000;
const RETRY_MS = 1_000;
const POLL_MS = 2_000;
/** Large clusters are polled less often, because the response grows with them. */
const POLL_MS_PER_MEMBER = 1;
/** Minimum delay between status requests, as a fraction of the poll interval. */
const THROTTLE = 0.1;
/** A node whose engine has stalled still has a status, but does not list its reaped members. */
const REAPED_WAIT_MS = 1_000;
const REFUSED = "This tab's token is wrong, or has been replaced.";

export class Live {
  /** @type {"connecting" | "live" | "lost" | "denied"} */
  connection = "connecting";
  /** Why the connection is lost or denied. */
  reason = "";
  updatedAt = 0;
  /** @type {Status | null} */
  status = null;
  /** @type {NodeDetails | null} */
  node = null;
  /** Set under `convoke demo --serve`. @type {DemoFaults | null} */
  demo = null;
  fleet = new Fleet({ local: "", members: [] });
  /** Oldest first. @type {ClusterEvent[]} */
  events = [];
  /** Oldest first. @type {Sample[]} */
  samples = [];

  #onChange;
  #reaped = new ReapedRecord();
  /** Whether the node has refused the tab's token since it last answered. */
  #wasRefused = false;
  #session = new AbortController();
  #wake = Promise.withResolvers();

  /** @param {() => void} onChange */
  constructor(onChange) {
    this.#onChange = onChange;
    document.addEventListener("visibilitychange", () => this.connect());
  }

  /** Replaces the current connection. Hidden tabs hold none: browsers allow only six per host. */
  async connect() {
    this.#session.abort();
    const session = (this.#session = new AbortController());
    if (document.hidden) return;
    const used = token.get();
    const error = await Promise.race([this.#follow(session), this.#poll(session.signal)]).catch(
      (cause) => cause,
    );
    session.abort();
    if (session !== this.#session) return;

    const staleToken = isDenied(error) && token.get() !== "";
    // A dialog may have stored the current token in the meantime.
    if (staleToken && token.get() === used) token.set("");
    this.#wasRefused ||= staleToken;
    this.connection = isDenied(error) ? "denied" : "lost";
    this.reason = isDenied(error) && this.#wasRefused ? REFUSED : explain(error);
    this.#onChange();
    if (isDenied(error) && !staleToken) return;
    await sleep(RETRY_MS);
    if (session === this.#session) this.connect();
  }

  /** @returns {Situation} */
  get situation() {
    return { status: this.status, node: this.node, reaped: this.#reaped.members };
  }

  /** Reads everything again without waiting for the next poll. */
  refresh() {
    this.#reaped.expire();
    this.#wake.resolve(undefined);
  }

  /** Replays the history, because a restarted node numbers its events anew. @param {AbortController} session */
  async #follow(session) {
    /** @type {ClusterEvent[]} */
    let history = [];
    const isShown = eventFilter();
    for await (const batch of events(token.get(), session)) {
      history = history.concat(batch.filter(isShown)).slice(-EVENTS_MAX);
      this.events = history;
      this.#wake.resolve(undefined);
    }
  }

  /** @param {AbortSignal} signal */
  async #poll(signal) {
    let mayBeDemo = true;
    while (!signal.aborted) {
      this.#wake = Promise.withResolvers();
      /** @type {[Status, NodeDetails]} */
      const [status, node] = await Promise.all([
        get("v1/status", token.get()),
        get("v1/node", token.get()),
      ]);
      /** @type {DemoFaults | null} */
      const demo = mayBeDemo && status.cluster.name === "demo" ? await demoFaults() : null;
      mayBeDemo = demo !== null;
      // In this order, a member that is reaped between the requests is in both lists and not in neither.
      await Promise.race([this.#reaped.update(), sleep(REAPED_WAIT_MS)]);
      if (signal.aborted) return;
      this.node = node;
      this.demo = demo;
      this.#accept(status);
      const interval = Math.max(POLL_MS, status.members.length * POLL_MS_PER_MEMBER);
      await Promise.all([
        sleep(interval * THROTTLE),
        Promise.race([sleep(interval), this.#wake.promise]),
      ]);
    }
  }

  /** @param {Status} status */
  #accept(status) {
    const at = Date.now();
    const rtts = new Map();
    for (const { name, state, rtt_ms } of status.members) {
      if (rtt_ms !== null && state === "alive") rtts.set(name, rtt_ms);
    }
    this.samples = [...this.samples.filter((sample) => at - sample.at < HISTORY_MS), { at, rtts }];
    this.status = status;
    this.fleet = new Fleet(status, this.#reaped.members);
    this.connection = "live";
    this.#wasRefused = false;
    this.updatedAt = at;
    this.#onChange();
  }
}

/** Null for an ordinary cluster that is named "demo". @returns {Promise<DemoFaults | null>} */
async function demoFaults() {
  try {
    return await get("v1/demo", token.get());
  } catch (error) {
    if (error instanceof ApiError && error.status === 404) return null;
    throw error;
  }
}

/** @param {number} ms */
function sleep(ms) {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
