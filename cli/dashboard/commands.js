// The operator commands: what each asks before it runs, and the request that it sends.

import { get, post } from "./api.js";
import { html } from "./dom.js";

/**
 * @typedef {object} Command
 * @property {string} title
 * @property {string} text The consequences, shown for confirmation.
 * @property {string} verb The label of the confirming button.
 * @property {string} done Shown on success.
 * @property {boolean} [destructive]
 * @property {boolean} [asksForNode]
 * @property {boolean} [asksForAssertion] Offers the checkbox for a removal without quorum.
 * @property {(token: string, node: string, isAsserted: boolean) => ReturnType<typeof post>} send
 */

/**
 * Each takes the name of the node that it acts on, and whether the local node has quorum.
 * @type {Record<string, (name: string, hasQuorum: boolean) => Command>}
 */
export const COMMANDS = {
  join: (name) => ({
    title: "Join a cluster",
    text:
      `${name} will leave its current cluster and join the cluster of the node below, whose keys ` +
      "replace its own. A member with a seed in its own cluster adds a new, single node instead. " +
      "To add any other host, run the join on that host.",
    verb: "Join",
    done: "Joined the cluster.",
    asksForNode: true,
    send: (token, node) => post("v1/cluster/join", token, { node }),
  }),
  leave: (name) => ({
    title: "Leave the cluster?",
    text: `${name} will continue as a single-node cluster, with discovery disabled. It stays out after a restart.`,
    verb: "Leave",
    done: "Left the cluster.",
    destructive: true,
    send: (token) => post("v1/cluster/leave", token, {}),
  }),
  "force-leave": (name, hasQuorum) => ({
    title: `Remove ${name}?`,
    text: hasQuorum
      ? "It will be removed on every member, even if it is running, and will not rejoin by itself. " +
        "Remove a member that cannot be reached only if it is permanently gone."
      : "This node has no quorum, so no vote confirms the removal. Remove the member only if it is " +
        "permanently gone and the cluster runs nowhere else. If it is only cut off, both sides may " +
        "elect leaders. When the network returns, the removed nodes leave the cluster, even if " +
        "they are the majority. If the other voters could have quorum, you must check the box.",
    verb: "Remove",
    done: `Removed ${name}.`,
    destructive: true,
    asksForAssertion: !hasQuorum,
    send: (token, _, isAsserted) =>
      post(`v1/cluster/force-leave?without_quorum=${isAsserted}`, token, { node: name }),
  }),
  "enable-discovery": (name) =>
    discovery("Enable", `${name} will look for seeds periodically and join them.`),
  "disable-discovery": (name) =>
    discovery("Disable", `${name} will stay in its cluster but stop looking for seeds.`),
  "run-discovery": (name) => discovery("Run", `${name} will look for seeds now and join them.`),
  unlock: () => ({
    title: "Enter a token",
    text: "Run convoke dashboard on the node for a link with its token. The read-only token, http.read-token, is enough to view the cluster.",
    verb: "Unlock",
    done: "Token accepted.",
    send: (token) => get("v1/node", token),
  }),
};

/** @param {string} command @param {string} label @param {string} [name] Default: the local node. */
export function commandButton(command, label, name) {
  return html("button", { "data-command": command, "data-node": name }, label);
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
