// The commands that move the node to another cluster: `join` and `leave`.

import { post } from "./api.js";
import { isRunning } from "./fleet.js";
import { count } from "./format.js";

/** @import { Status } from "./api.js" */
/** @import { Command, Facts } from "./commands.js" */

/** A join waits for the cluster's keys, and only its response has the path of the backup. */
const JOIN_TIMEOUT_MS = 600_000;

/** Whether the node has a cluster to leave. @param {Status} status */
export function canLeave(status) {
  const { cluster, conditions, lifecycle } = status;
  if (peers(status).length > 0) return true;
  // A node that was removed, or has restarted, lists nobody while it waits for its cluster.
  const waits = !cluster.quorum || Boolean(lifecycle?.uncertainty);
  return waits && (cluster.voting.voters > 1 || conditions.some(({ id }) => id === "withdrawn"));
}

/** @param {string} name @param {Facts} facts @returns {Command} */
export function join(name, { status, node, keys }) {
  const addsNewNodes =
    status?.cluster.quorum && peers(status).length > 0 && node?.discovery.enabled;
  return {
    title: "Join a cluster",
    text:
      `${name} will leave its current cluster and join the cluster of the node below. ` +
      `${replacedKeys(keys)} To add a host to this cluster, run the join on that host instead.` +
      (addsNewNodes
        ? ` One exception: if the node below has never been in a cluster, ${name} stays, and adds it.`
        : ""),
    risks: {
      [`cluster ${status?.cluster.id}`]: true,
      peers: peers(status).length > 0,
      keys: Boolean(keys),
    },
    verb: "Join",
    done: "Joined the cluster.",
    asksForNode: true,
    countsKeys: true,
    send: (token, target) => post("v1/cluster/join", token, { node: target }, JOIN_TIMEOUT_MS),
    hasHappened: (later, target) => hasJoined(status, later.status, target),
    notes: [
      ...(keys === 0 ? [] : ["The node's log has the path of the backup of any replaced keys."]),
      ...wayBack(status),
    ],
  };
}

/** @param {number | undefined} keys */
function replacedKeys(keys) {
  if (keys === undefined) return "That cluster's keys replace its own, which are not counted yet.";
  if (keys === 0) return "It has no cluster-wide keys to replace.";
  const own = `${count(keys)} cluster-wide ${keys === 1 ? "key" : "keys"}`;
  return `That cluster's keys replace its ${own}, and the node keeps a backup.`;
}

/** @param {Status | null} before @param {Status | null} after @param {string} target */
function hasJoined(before, after, target) {
  const known = new Set(peers(before).map(({ name }) => name));
  const added = peers(after).filter(({ name }) => !known.has(name));
  const hasMoved = before?.cluster.id !== after?.cluster.id;
  return added.some(({ name, address }) => hasMoved || name === target || address === target);
}

/** @param {string} name @param {Facts} facts @returns {Command} */
export function leave(name, { status, node, refusals }) {
  const isUnheard = peers(status).length > 0 && !status?.cluster.quorum;
  const discovery = node?.discovery.enabled
    ? ["The leave disables discovery. After a return, run `convoke cluster discovery enable`."]
    : [];
  return {
    title: "Leave the cluster?",
    text:
      `${name} will continue as a single-node cluster, with discovery disabled. It stays out after a restart.` +
      (isUnheard
        ? " It has no quorum, so the others may not hear of the leave, and still count it as a voter."
        : ""),
    risks: { [`cluster ${status?.cluster.id}`]: true, unheard: isUnheard },
    obsolete: isAlone(status) && `${name} is already a single-node cluster.`,
    verb: "Leave",
    done: "Left the cluster.",
    destructive: true,
    ...(refusals.has("only-copy") && {
      assertion: { label: "Leave anyway: the cluster loses these writes", isRequired: false },
    }),
    refusals: {
      "only-copy":
        "This node has not left, because it may have the only copy of some writes: no other " +
        "member has confirmed them. Try again when it reaches a member's RPC port. After this " +
        "refusal, the open dialog offers to leave anyway.",
    },
    send: (token, _, isAsserted) => post(`v1/cluster/leave?force=${isAsserted}`, token, {}),
    hasHappened: (later) => isAlone(later.status),
    notes: [...wayBack(status), ...discovery],
  };
}

/** @param {Status | null} status */
function isAlone(status) {
  return status !== null && !canLeave(status);
}

/** Empty if the node has no members to return to. @param {Status | null} status */
function wayBack(status) {
  const others = peers(status);
  const target = (others.find(isRunning) ?? others[0])?.name ?? status?.absent_nodes?.[0];
  if (!target) return [];
  return [
    `To return to the former cluster, run \`convoke cluster join ${target}\` on this node. ` +
      "That cluster's keys then replace this node's.",
  ];
}

/** The other members that have not left. @param {Status | null} status */
function peers(status) {
  return (
    status?.members.filter(({ name, state }) => name !== status.local && state !== "left") ?? []
  );
}
