// Sorts, searches and groups the member list. No DOM access.

/** @import { Mark, Member, Reaped, State, Status } from "./api.js" */
/** @typedef {{title: string, members: Member[]}} Group */

/** @type {State[]} */
export const STATES = ["alive", "suspect", "failed", "left"];
/** @type {Mark[]} */
export const MARKS = [...STATES, "absent", "reaped", "maintenance", "not-serving"];
/** The filter that selects members by `not_serving` instead of their state. */
export const NOT_SERVING = "not-serving";
/** Members in this state can far outnumber the others, so only this filter or a search shows them. */
export const REAPED = "reaped";

/** Further groups are merged into one. */
const GROUPS_MAX = 48;
/** Number of tag keys offered for grouping, the most common first. */
const TAG_KEYS_MAX = 64;
/** Tag keys to group by initially, in order of preference. */
const LOCATION_KEYS = ["zone", "az", "dc", "region", "rack", "role"];
/** @type {Map<string | undefined, string>} */
const ROLE_TITLES = new Map([
  ["voter", "Voters"],
  ["standby", "Standbys"],
  ["worker", "Workers"],
]);

/** An index of one status response, so that a keystroke costs a single pass over the members. */
export class Fleet {
  /** The members, followed by the reaped ones. */
  #all;
  #searchTexts;

  /**
   * @param {Pick<Status, "local" | "members" | "absent_nodes" | "leaders">} status
   * @param {Reaped[]} record
   */
  constructor({ local, members: listed, absent_nodes = [], leaders = [] }, record = []) {
    const elections = Map.groupBy(leaders, ({ holder }) => holder);
    const members = [...listed, ...absent_nodes.map(absentMember)].map((member) => {
      const leads = elections.get(member.name)?.map(({ name }) => name);
      return leads ? { ...member, leads } : member;
    });
    this.members = sortNaturally(members, (member) => member.name);
    const names = new Set(members.map(({ name }) => name));
    const reaped = record.filter(({ name }) => !names.has(name)).map(reapedMember);
    this.reaped = sortNaturally(reaped, (member) => member.name);
    this.#all = this.members.concat(this.reaped);
    this.counts = countStates(members);
    /** Faults first, then planned work. */
    this.notServing = this.members
      .filter(isNotServing)
      .sort((a, b) => Number(isInMaintenance(a)) - Number(isInMaintenance(b)));
    this.hasWorkers = members.some((member) => member.role === "worker");
    this.tagKeys = commonTagKeys(members);
    this.#searchTexts = this.#all.map((member) => {
      const { name, address, role, version } = member;
      const leader = member.leads ? `leader ${leadership(member)}` : "";
      const notes = [describe(member), leader, name === local ? "this node" : ""];
      return fold([name, address, role, version, ...notes, ...tags(member)].join(" "));
    });
  }

  /** Also finds a reaped member. @param {string} name */
  find(name) {
    return this.#all.find((member) => member.name === name);
  }

  /** The number of members that a search covers. @param {string} query @param {string} state */
  searched(query, state) {
    const hasReaped = state ? state === REAPED : query.trim() !== "";
    return hasReaped ? this.#all.length : this.members.length;
  }

  /**
   * The members that contain every word.
   * @param {string} query @param {string} state A state, `NOT_SERVING`, or empty for all.
   * @param {(member: Member) => string} reported Further text, already folded.
   */
  search(query, state, reported) {
    const words = fold(query).split(/\s+/);
    return this.#all
      .slice(0, this.searched(query, state))
      .filter(
        (member, index) =>
          passes(member, state) &&
          words.every(
            (word) => this.#searchTexts[index].includes(word) || reported(member).includes(word),
          ),
      );
  }

  defaultGrouping() {
    const key = LOCATION_KEYS.find((candidate) => this.tagKeys.includes(candidate));
    if (key) return `tag:${key}`;
    return this.hasWorkers ? "role" : "none";
  }
}

/** An absent member counts as failed. @param {Member} member @param {string} filter */
function passes(member, filter) {
  if (filter === NOT_SERVING) return isNotServing(member);
  const { state } = member;
  return !filter || state === filter || (state === "absent" && filter === "failed");
}

/** Removes differences of case and of Unicode's composition. Upper case also equates ß with ss. @param {string} text */
export function fold(text) {
  return text.normalize("NFKC").toLowerCase().toUpperCase().normalize("NFC");
}

/** @param {string} name @returns {Member} */
function absentMember(name) {
  const unknown = { address: "", incarnation: 0, since: "", rtt_ms: null, version: "", tags: {} };
  return { name, state: "absent", ...unknown };
}

/** @param {Reaped} reaped @returns {Member} */
function reapedMember({ name, at, incarnation, address = "" }) {
  return { ...absentMember(name), state: REAPED, since: at, incarnation, address };
}

/** @param {Member} member */
export function isRunning({ state }) {
  return state === "alive" || state === "suspect";
}

/** Whether it runs without serving. @param {Member} member */
export function isNotServing(member) {
  return isRunning(member) && Boolean(member.not_serving);
}

/** Empty unless the member leads an election. @param {Member} member */
export function leadership({ leads }) {
  return leads ? `leads ${leads.join(", ")}` : "";
}

/** @param {Member} member */
export function tags(member) {
  return Object.entries(member.tags).map(([key, value]) => `${key}=${value}`);
}

/** The state, followed by the reason if the member is not serving. @param {Member} member */
export function describe({ state, not_serving }) {
  return not_serving ? `${state}, not serving: ${not_serving}` : state;
}

/** A suspicion is more urgent than a reason for not serving. @param {Member} member @returns {Mark} */
export function markOf(member) {
  return member.state === "alive" && member.not_serving ? reasonMark(member) : member.state;
}

/** @param {Member} member One that is not serving. @returns {Mark} */
export function reasonMark(member) {
  return isInMaintenance(member) ? "maintenance" : "not-serving";
}

/** @param {Member} member */
function isInMaintenance(member) {
  return member.not_serving === "maintenance";
}

/** @param {Member[]} members */
function countStates(members) {
  const counts = { alive: 0, suspect: 0, failed: 0, left: 0, absent: 0, reaped: 0 };
  for (const member of members) counts[member.state] += 1;
  return counts;
}

/**
 * @param {Member[]} members
 * @param {string} grouping `none`, `state`, `role`, `version` or `tag:KEY`.
 * @returns {Group[]}
 */
export function group(members, grouping) {
  const titleOf = groupTitle(grouping);
  const byTitle = Map.groupBy(members, (it) => (it.state === REAPED ? "Reaped" : titleOf(it)));
  const groups = Array.from(byTitle, ([title, grouped]) => ({ title, members: grouped }));
  const merged = groups.sort((a, b) => b.members.length - a.members.length).splice(GROUPS_MAX);
  const shown = sortNaturally(groups, ({ title }) => title);
  if (merged.length > 0)
    shown.push({ title: "Other values", members: merged.flatMap((rest) => rest.members) });
  return shown;
}

/** @param {string} grouping @returns {(member: Member) => string} */
function groupTitle(grouping) {
  if (grouping === "state") return describe;
  if (grouping === "role") return (member) => ROLE_TITLES.get(member.role) ?? "Unknown role";
  if (grouping === "version") return (member) => member.version || "unknown";
  if (!grouping.startsWith("tag:")) return () => "All members";
  const key = grouping.slice("tag:".length);
  return (member) =>
    Object.hasOwn(member.tags, key) ? `${key}=${member.tags[key]}` : `${key} not set`;
}

/** @param {Member[]} members */
function commonTagKeys(members) {
  /** @type {Map<string, number>} */
  const uses = new Map();
  for (const member of members) {
    for (const key of Object.keys(member.tags)) uses.set(key, (uses.get(key) ?? 0) + 1);
  }
  const common = [...uses].sort((a, b) => b[1] - a[1]).slice(0, TAG_KEYS_MAX);
  return common.map(([key]) => key).sort();
}

const { compare } = new Intl.Collator("en", { numeric: true });

/** Puts `n2` before `n10`. @template T @param {T[]} items @param {(item: T) => string} text */
export function sortNaturally(items, text) {
  return items.toSorted((a, b) => compare(text(a), text(b)));
}
