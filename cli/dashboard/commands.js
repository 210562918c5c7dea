// The operator commands: what each asks before it runs, and the request that it sends.

import { get, post } from "./api.js";
import { html } from "./dom.js";
import { join, leave } from "./moves.js";
import { forceLeave } from "./removal.js";

/** @import { NodeDetails, Reaped, Status } from "./api.js" */

/**
 * @typedef {object} Situation What the page knows of the node and its cluster.
 * @property {Status | null} status
 * @property {NodeDetails | null} node
 * @property {Reaped[]} reaped
 *
 * @typedef {object} Attempt
 * @property {Status | null} opening The status when the dialog was opened.
 * @property {number} [keys] The node's number of cluster-wide keys, once they are counted.
 * @property {Set<string>} refusals The kinds of problem that earlier requests have met.
 *
 * @typedef {Situation & Attempt} Facts What the consequences of a command depend on.
 *
 * @typedef {object} Command
 * @property {string} title
 * @property {string} text The consequences, shown for confirmation.
 * @property {Record<string, boolean>} [risks] Which risks hold. A confirmation does not cover a new one.
 * @property {string | false} [obsolete] Why the command no longer applies.
 * @property {string} verb The label of the confirming button.
 * @property {string} done Shown on success.
 * @property {boolean} [destructive]
 * @property {boolean} [onlyReads] Any token is enough.
 * @property {boolean} [asksForNode]
 * @property {boolean} [countsKeys]
 * @property {boolean} [readsReaped]
 * @property {{label: string, isRequired: boolean}} [assertion] A checkbox that overrides a safeguard.
 * @property {Record<string, string>} [refusals] Replaces errors that name flags, by their kind.
 * @property {(token: string, node: string, isAsserted: boolean) => ReturnType<typeof post>} send
 * @property {(later: Situation, node: string) => boolean} [hasHappened] Recognizes the command's effect.
 * @property {string[]} [notes] Stand in for the node's instructions if its response is lost.
 */

/**
 * Each takes the name of the node that it acts on.
 * @type {Record<string, (name: string, facts: Facts) => Command>}
 */
export const COMMANDS = {
  join,
  leave,
  "force-leave": forceLeave,
  "enable-discovery": (name, facts) => ({
    ...discovery("Enable", `${name} will look for seeds periodically and join them.`, facts),
    done: "Discovery is enabled.",
    obsolete: discovers(facts) && "Discovery is already enabled.",
    hasHappened: discovers,
  }),
  "disable-discovery": (name, facts) => ({
    ...discovery("Disable", `${name} will stay in its cluster but stop looking for seeds.`, facts),
    done: "Discovery is disabled.",
    obsolete: !discovers(facts) && "Discovery is already disabled.",
    hasHappened: (later) => !discovers(later),
  }),
  "run-discovery": (name, facts) => ({
    ...discovery("Run", `${name} will look for seeds now and join them.`, facts),
    done: "Done.",
    obsolete: !discovers(facts) && "Discovery is disabled.",
  }),
  unlock: () => ({
    title: "Enter a token",
    text: "Run `convoke dashboard` on the node for a link with its token. The read-only token, http.read-token, is enough to view the cluster.",
    verb: "Unlock",
    done: "Token accepted.",
    onlyReads: true,
    send: (token) => get("v1/node", token),
  }),
};

/** @param {string} command @param {string} label @param {string} [name] Default: the local node. */
export function commandButton(command, label, name) {
  return html("button", { "data-command": command, "data-node": name }, label);
}

/** @param {string} verb @param {string} text @param {Facts} facts @returns {Omit<Command, "done">} */
function discovery(verb, text, { status }) {
  return {
    title: `${verb} discovery?`,
    text,
    risks: { [`cluster ${status?.cluster.id}`]: true },
    verb,
    send: (token) => post("v1/cluster/discovery", token, { action: verb.toLowerCase() }),
  };
}

/** @param {Situation} situation */
function discovers({ node }) {
  return Boolean(node?.discovery.enabled);
}
