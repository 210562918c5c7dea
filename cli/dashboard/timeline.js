// Lists of events, newest first.

import { html } from "./dom.js";
import { clock, count, duration, empty, icon, memberLink, printable } from "./format.js";

/** @import { ClusterEvent, Mark } from "./api.js" */
/** @import { Child } from "./dom.js" */

const ROWS_MAX = 100;

/** The symbol and text of each change of a member's state of service. @type {Map<string | undefined, [Mark, string]>} */
const REASONS = new Map([
  ["maintenance", ["maintenance", "went into maintenance"]],
  ["maintenance-ended", ["alive", "ended its maintenance"]],
  ["unready", ["not-serving", "is unready"]],
  ["ready", ["alive", "is ready again"]],
  ["check-failing", ["not-serving", "has a failing check"]],
  ["check-recovered", ["alive", "no longer has a failing check"]],
]);

/** The symbol and text of each event. @type {Record<string, (event: ClusterEvent) => [Mark, string]>} */
const KINDS = {
  member_joined: () => ["alive", "joined"],
  member_suspected: () => ["suspect", "is suspected"],
  member_refuted: () => ["alive", "is no longer suspected"],
  member_failed: ({ refused }) => [
    "failed",
    refused ? "failed: it crashed, as its closed port shows" : "failed: no response",
  ],
  member_left: () => ["left", "left"],
  member_removed: () => ["left", "was removed"],
  member_forgotten: () => ["left", "was reaped"],
  tags_changed: tagsChanged,
  partition_detected: ({ unreachable = [] }) => [
    "failed",
    `Partition detected: ${count(unreachable.length)} unreachable`,
  ],
  partition_healed: ({ lasted_ms = 0, sides }) =>
    sides === 1
      ? ["left", `Partition ended after ${duration(lasted_ms)}: most members did not return`]
      : ["alive", `Partition healed after ${duration(lasted_ms)}`],
  quorum_lost: () => ["failed", "Quorum lost"],
  quorum_gained: () => ["alive", "Quorum gained"],
  downed: ({ policy }) => ["failed", `Downed by the ${policy} policy`],
  restored: () => ["alive", "No longer downed"],
  leader_elected: ({ name }) => ["alive", `leads ${name}`],
  leader_ended: ({ name }) => ["left", `no longer leads ${name}`],
  missed: (event) => [
    "left",
    event.count === 0
      ? "This node changed cluster"
      : `${event.count ? count(event.count) : "Some"} events are no longer available`,
  ],
};

/** Members do not gossip the names of their checks, so the tags identify one. @param {ClusterEvent} event @returns {[Mark, string]} */
function tagsChanged({ reason, tags_removed = [], tags_set = [] }) {
  const [mark, cause] = REASONS.get(reason) ?? ["alive", ""];
  /** @param {string} verb @param {string[]} keys */
  const clause = (verb, keys) =>
    keys.length > 0 && `${verb} the ${keys.length > 1 ? "tags" : "tag"} ${keys.join(", ")}`;
  const clauses = [cause, clause("withdrew", tags_removed), clause("set", tags_set)];
  return [mark, printable(clauses.filter(Boolean).join(", and ")) || "changed its tags"];
}

/**
 * Returns a filter for the events of one stream, in their order. It drops unknown kinds. As the node's
 * status does, it also drops a partition whose members have all crashed, or that precedes the node's
 * first contact with any of them.
 * @returns {(event: ClusterEvent) => boolean}
 */
export function eventFilter() {
  const crashed = new Set();
  const met = new Set();
  let isComplete = true;
  let isExplained = false;
  return ({ event, node, refused, unreachable = [] }) => {
    if (event === "member_failed" && refused) crashed.add(node);
    else if (event === "missed") crashed.clear();
    else if (event?.startsWith("member_")) crashed.delete(node);
    if (event === "member_joined" || event === "member_failed") met.add(node);
    isComplete &&= event !== "missed";
    if (event === "partition_detected") {
      const isUnmet = isComplete && !unreachable.some((name) => met.has(name));
      isExplained =
        unreachable.length > 0 && (isUnmet || unreachable.every((name) => crashed.has(name)));
    }
    return Object.hasOwn(KINDS, event) && !(isExplained && event.startsWith("partition_"));
  };
}

/** @param {ClusterEvent[]} events Oldest first, and all of known kinds. */
export function eventList(events) {
  if (events.length === 0) return empty("No events yet.");
  return timeline(events, (event) => {
    const [state, text] = KINDS[event.event](event);
    return event.node ? [state, memberLink(event.node), ` ${text}`] : [state, html("b", {}, text)];
  });
}

/**
 * @template {{at: string, node?: string}} T
 * @param {T[]} entries Oldest first.
 * @param {(entry: T) => [Mark, ...Child[]]} describe Returns a row's symbol and content.
 */
export function timeline(entries, describe) {
  const rows = entries.slice(-ROWS_MAX).map((entry) => {
    const [state, ...content] = describe(entry);
    const time = html("time", { datetime: entry.at, title: entry.at }, clock(entry.at));
    const key = `${entry.at} ${entry.node}`;
    return html("li", { "data-key": key }, icon(state), html("span", {}, ...content), time);
  });
  const older = entries.length - rows.length;
  const note =
    older > 0 && html("li", { class: "muted" }, `Older entries not shown: ${count(older)}`);
  return html("ol", { class: "timeline" }, ...rows.reverse(), note);
}
