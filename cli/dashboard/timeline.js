// Lists of events, newest first.

import { html } from "./dom.js";
import { clock, count, duration, empty, icon, memberLink } from "./format.js";

/** @import { ClusterEvent, State } from "./api.js" */
/** @import { Child } from "./dom.js" */

const ROWS_MAX = 100;

/** The symbol and text of each event. @type {Record<string, (event: ClusterEvent) => [State, string]>} */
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
  tags_changed: () => ["alive", "changed its tags"],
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

/**
 * Returns a filter for the events of one stream, in their order. It drops unknown kinds. It also drops a
 * partition whose members have all crashed, as the node's status does.
 * @returns {(event: ClusterEvent) => boolean}
 */
export function eventFilter() {
  const crashed = new Set();
  let isCrash = false;
  return ({ event, node, refused, unreachable = [] }) => {
    if (event === "member_failed" && refused) crashed.add(node);
    else if (event === "missed") crashed.clear();
    else if (event?.startsWith("member_")) crashed.delete(node);
    if (event === "partition_detected") {
      isCrash = unreachable.length > 0 && unreachable.every((name) => crashed.has(name));
    }
    return Object.hasOwn(KINDS, event) && !(isCrash && event.startsWith("partition_"));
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
 * @param {(entry: T) => [State, ...Child[]]} describe Returns a row's symbol and content.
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
