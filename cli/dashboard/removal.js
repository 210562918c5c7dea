// The command that removes a member: `force-leave`.

import { post } from "./api.js";
import { isRunning } from "./fleet.js";

/** @import { Status } from "./api.js" */
/** @import { Command, Facts } from "./commands.js" */

const WITHOUT_VOTE =
  "This node has no quorum of the voters, so no vote confirms the removal. Remove the member " +
  "only if it is permanently gone and the cluster runs nowhere else. If it is only cut off, " +
  "both sides may elect leaders. When the network returns, the removed nodes leave the " +
  "cluster, even if they are the majority.";

/** @param {string} name @param {Facts} facts @returns {Command} */
export function forceLeave(name, facts) {
  const { status, opening, refusals } = facts;
  const isVoted = Boolean(status && canVote(status)) && !refusals.has("outvoted");
  const [before, now] = [opening, status].map((it) => it?.members.find((m) => m.name === name));
  const runs = Boolean(now && isRunning(now));
  const hasRecovered = runs && now?.state !== before?.state && before?.state !== "alive";
  const wayBack = `To bring ${name} back, run \`convoke cluster join ${status?.local}\` on it.`;
  return {
    title: `Remove ${name}?`,
    text: [
      hasRecovered && `${name} has recovered, and is running.`,
      !hasRecovered && isVoted && now?.state === "alive" && `${name} is running.`,
      isVoted ? consequences(runs) : WITHOUT_VOTE,
    ]
      .filter(Boolean)
      .join(" "),
    risks: {
      [`cluster ${status?.cluster.id}`]: true,
      [isVoted ? "vote" : "no vote"]: true,
      running: runs,
      recovered: hasRecovered,
    },
    obsolete: !isRemovable(name, facts) && `This node no longer lists ${name}.`,
    verb: "Remove",
    done: `Removed ${name}.`,
    destructive: true,
    readsReaped: true,
    assertion: assertion(isVoted, hasRecovered),
    refusals: {
      outvoted: "Nobody was removed, because this node has lost its quorum.",
      unconfirmed:
        "Nobody was removed, because a quorum of the voters did not confirm it. This node may be " +
        "cut off from them, or their disks may be failing.",
    },
    async send(token, _, isAsserted) {
      const path = `v1/cluster/force-leave?without_quorum=${isAsserted && !isVoted}`;
      const done = await post(path, token, { node: name });
      // A browser may repeat a request by itself, and the repetition finds the member removed.
      const lacksWayBack = runs && (!done.notes?.length || done.changed === false);
      return lacksWayBack ? { ...done, notes: [...(done.notes ?? []), wayBack] } : done;
    },
    // A node that has restarted does not list its members either, until it has quorum.
    hasHappened: (later) =>
      later.status?.cluster.id === status?.cluster.id &&
      Boolean(later.status?.cluster.quorum) &&
      !isRemovable(name, later),
    notes: runs ? [wayBack] : [],
  };
}

/** @param {boolean} runs */
function consequences(runs) {
  const effect = "It will be removed on every member, and will not rejoin by itself.";
  return runs
    ? `${effect} For a restart or repair, use \`convoke stop\` on its host instead.`
    : `${effect} Remove a member that cannot be reached only if it is permanently gone.`;
}

/** @param {boolean} isVoted @param {boolean} hasRecovered @returns {Command["assertion"]} */
function assertion(isVoted, hasRecovered) {
  if (isVoted && !hasRecovered) return undefined;
  const subject = hasRecovered ? "Remove the running member" : "Remove";
  const label = isVoted ? subject : `${subject} without quorum: the cluster runs nowhere else`;
  return { label, isRequired: true };
}

/** @param {string} name @param {Pick<Facts, "status" | "reaped">} facts */
function isRemovable(name, { status, reaped }) {
  /** @param {{name: string}} member */
  const isIt = (member) => member.name === name;
  return Boolean(
    status?.members.some(isIt) || status?.absent_nodes?.includes(name) || reaped.some(isIt),
  );
}

/** Under a rule other than `majority`, a minority of the voters can have quorum. @param {Status} status */
function canVote({ cluster: { quorum, voting } }) {
  return quorum && voting.unreachable.length * 2 <= voting.voters;
}
