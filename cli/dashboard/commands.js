// The operator commands: what each asks before it runs, and the request that it sends.

import { get, post } from "./api.js";
import { html } from "./dom.js";
import { count } from "./format.js";

/** @import { Status } from "./api.js" */

/**
 * @typedef {object} Facts What the consequences of a command depend on.
 * @property {Status | null} status
 * @property {number} [keys] The node's number of cluster-wide keys, once they are counted.
 * @property {Set<string>} refusals The kinds of problem that earlier attempts have met.
 *
 * @typedef {object} Command
 * @property {string} title
 * @property {string} text The consequences, shown for confirmation.
 * @property {string} [risk] Names the case that `text` describes. A confirmation holds only for that.
 * @property {string} verb The label of the confirming button.
 * @property {string} done Shown on success.
 * @property {boolean} [destructive]
 * @property {boolean} [asksForNode]
 * @property {boolean} [countsKeys]
 * @property {{label: string, isRequired: boolean}} [assertion] A checkbox that overrides a safeguard.
 * @property {Record<string, string>} [refusals] Replaces errors that name flags, by their kind.
 * @property {(token: string, node: string, isAsserted: boolean) => ReturnType<typeof post>} send
 */

/**
 * Each takes the name of the node that it acts on.
 * @type {Record<string, (name: string, facts: Facts) => Command>}
 */
export const COMMANDS = {
  join,
  leave,
  "force-leave": forceLeave,
  "enable-discovery": (name) =>
    discovery("Enable", `${name} will look for seeds periodically and join them.`),
  "disable-discovery": (name) =>
    discovery("Disable", `${name} will stay in its cluster but stop looking for seeds.`),
  "run-discovery": (name) => discovery("Run", `${name} will look for seeds now and join them.`),
  unlock: () => ({
    title: "Enter a token",
    text: "Run `convoke dashboard` on the node for a link with its token. The read-only token, http.read-token, is enough to view the cluster.",
    verb: "Unlock",
    done: "Token accepted.",
    send: (token) => get("v1/node", token),
  }),
};

/** @param {string} command @param {string} label @param {string} [name] Default: the local node. */
export function commandButton(command, label, name) {
  return html("button", { "data-command": command, "data-node": name }, label);
}

/** Whether the node has a cluster to leave. @param {Status} status */
export function canLeave({ cluster, conditions, lifecycle, local, members }) {
  if (members.some(({ name, state }) => name !== local && state !== "left")) return true;
  // A node that was removed, or has restarted, lists nobody while it waits for its cluster.
  const waits = !cluster.quorum || Boolean(lifecycle?.uncertainty);
  return waits && (cluster.voting.voters > 1 || conditions.some(({ id }) => id === "withdrawn"));
}

/** @param {string} name @param {Facts} facts @returns {Command} */
function join(name, { keys }) {
  return {
    title: "Join a cluster",
    text:
      `${name} will leave its current cluster and join the cluster of the node below. ` +
      `${replacedKeys(keys)} A member with a seed in its own cluster adds a new, single node ` +
      "instead. To add any other host, run the join on that host.",
    risk: keys ? "keys" : "no keys",
    verb: "Join",
    done: "Joined the cluster.",
    asksForNode: true,
    countsKeys: true,
    send: (token, node) => post("v1/cluster/join", token, { node }),
  };
}

/** @param {number | undefined} keys */
function replacedKeys(keys) {
  if (keys === undefined) return "That cluster's keys replace its own, which are not counted yet.";
  if (keys === 0) return "It has no cluster-wide keys to replace.";
  const own = `${count(keys)} cluster-wide ${keys === 1 ? "key" : "keys"}`;
  return `That cluster's keys replace its ${own}, and the node keeps a backup.`;
}

/** @param {string} name @param {Facts} facts @returns {Command} */
function leave(name, { status, refusals }) {
  const hasPeers = status?.members.some((it) => it.name !== name && it.state !== "left");
  const isUnheard = hasPeers && !status?.cluster.quorum;
  return {
    title: "Leave the cluster?",
    text:
      `${name} will continue as a single-node cluster, with discovery disabled. It stays out after a restart.` +
      (isUnheard
        ? " It has no quorum, so the others may not hear of the leave, and still count it as a voter."
        : ""),
    risk: isUnheard ? "unheard" : "heard",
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
  };
}

/** @param {string} name @param {Facts} facts @returns {Command} */
function forceLeave(name, { status, refusals }) {
  const isVoted = status && canVote(status) && !refusals.has("outvoted");
  return {
    title: `Remove ${name}?`,
    text: isVoted
      ? "It will be removed on every member, even if it is running, and will not rejoin by itself. " +
        "Remove a member that cannot be reached only if it is permanently gone."
      : "This node has no quorum of the voters, so no vote confirms the removal. Remove the member " +
        "only if it is permanently gone and the cluster runs nowhere else. If it is only cut off, " +
        "both sides may elect leaders. When the network returns, the removed nodes leave the " +
        "cluster, even if they are the majority.",
    risk: isVoted ? "vote" : "no vote",
    verb: "Remove",
    done: `Removed ${name}.`,
    destructive: true,
    ...(!isVoted && {
      assertion: {
        label: "Remove without quorum: the cluster runs nowhere else",
        isRequired: true,
      },
    }),
    refusals: {
      outvoted: "Nobody was removed, because this node has lost its quorum.",
      unconfirmed:
        "Nobody was removed, because a quorum of the voters did not confirm it. This node may be " +
        "cut off from them, or their disks may be failing.",
    },
    send: (token, _, isAsserted) =>
      post(`v1/cluster/force-leave?without_quorum=${isAsserted}`, token, { node: name }),
  };
}

/** Under a rule other than `majority`, a minority of the voters can have quorum. @param {Status} status */
function canVote({ cluster: { quorum, voting } }) {
  return quorum && voting.unreachable.length * 2 <= voting.voters;
}

/** @param {string} verb @param {string} text @returns {Command} */
function discovery(verb, text) {
  return {
    title: `${verb} discovery?`,
    text,
    verb,
    done: "Done.",
    send: (token) => post("v1/cluster/discovery", token, { action: verb.toLowerCase() }),
  };
}
