// The header, the member counts, the members that are not serving, the leaders, the checks and the footer.

import { commandButton } from "./commands.js";
import { html, render } from "./dom.js";
import { NOT_SERVING, REAPED, STATES, reasonMark } from "./fleet.js";
import { clock, count, icon, memberLink, printable } from "./format.js";

/** @import { Check, Leader, Mark, Member, NodeDetails, Status } from "./api.js" */
/** @import { Fleet } from "./fleet.js" */

/** Number of members named as not serving. The filter shows the rest. */
const NAMES_MAX = 8;
/** What the quorum card says about these conditions, which outlast the reaping of a member. */
const SHORTFALLS = new Map([
  ["members_missing", "Members are missing."],
  ["no_margin", "No margin."],
]);

/** @param {Status} status @param {NodeDetails} node */
export function renderIdentity({ cluster, local, lifecycle }, { version, discovery }) {
  render(
    "identity",
    html("h1", {}, printable(cluster.name)),
    html("p", { class: "muted" }, `as seen by ${local}`),
  );
  const automatic = discovery.strategy !== "manual";
  const disabled = automatic && !discovery.enabled;
  render(
    "node",
    html("span", {}, `Convoke ${version}`),
    // A node in the phase "ready" may still be unready, as its conditions say.
    lifecycle && lifecycle.phase !== "ready" && html("span", {}, `Phase: ${lifecycle.phase}`),
    html("span", {}, `Cluster ID ${cluster.id}`),
    html("span", {}, `Identity ${cluster.identity ?? "none yet"}`),
    html("span", {}, `Discovery: ${discovery.strategy}`, disabled && " (disabled)"),
    disabled && commandButton("enable-discovery", "Enable discovery…"),
    discovery.enabled && commandButton("disable-discovery", "Disable discovery…"),
    discovery.enabled && commandButton("run-discovery", "Run discovery…"),
  );
}

/** @param {Status} status @param {Fleet} fleet @param {string} filter The selected card. */
export function renderCounts(status, fleet, filter) {
  const { counts, notServing } = fleet;
  /** @param {string} key @param {string} label @param {Mark} mark @param {number} total */
  const card = (key, label, mark, total) =>
    html(
      "button",
      {
        class: "card",
        title: `Filter the members: ${label}`,
        "data-state": key,
        "aria-pressed": String(key === filter),
      },
      html("span", { class: "label" }, icon(mark), ` ${label} `),
      html("strong", { class: total > 0 && mark !== "alive" && mark }, count(total)),
    );
  const worst = notServing.length > 0 ? reasonMark(notServing[0]) : "not-serving";
  render(
    "counts",
    ...STATES.map((state) =>
      state === "failed" && counts.absent > 0
        ? card(state, "Failed or absent", state, counts.failed + counts.absent)
        : card(state, state[0].toUpperCase() + state.slice(1), state, counts[state]),
    ),
    card(NOT_SERVING, "Not serving", worst, notServing.length),
    quorumCard(status, fleet),
  );
}

/** @param {Status} status @param {Fleet} fleet */
function quorumCard({ cluster: { quorum, size, voting }, conditions }, fleet) {
  // A voter that was removed without quorum keeps its seat until the next vote, but no longer counts.
  const removed = voting.unreachable.filter((name) => !fleet.find(name));
  const voters = voting.voters - removed.length;
  // A node that has just restarted does not yet call the other voters unreachable.
  const reachable = Math.min(voting.voters - voting.unreachable.length, size);
  const shortfalls = [...SHORTFALLS]
    .filter(([id]) => conditions?.some((condition) => condition.id === id))
    .map(([, text]) => text);
  const withQuorum = shortfalls.length > 0 ? "suspect" : "alive";
  const mark = quorum ? withQuorum : "failed";
  return html(
    "div",
    { id: "quorum", class: "card" },
    html("span", { class: "label" }, icon(mark), " Quorum "),
    html("strong", { class: mark !== "alive" && mark }, quorum ? "Yes " : "No "),
    voters > 0 &&
      html("span", { class: "muted" }, `${count(reachable)} of ${count(voters)} voters reachable `),
    shortfalls.length > 0 && html("p", { class: "suspect" }, shortfalls.join(" ")),
  );
}

/** The panel is hidden while it is empty. @param {Member[]} members @param {string} filter */
export function renderNotServing(members, filter) {
  const entries = members
    .slice(0, NAMES_MAX)
    .map((member) =>
      html(
        "p",
        { "data-key": member.name },
        icon(reasonMark(member)),
        " ",
        memberLink(member.name),
        ` ${printable(member.not_serving ?? "")}`,
      ),
    );
  const more = members.length - entries.length;
  const toggle = {
    class: "link",
    "data-key": "more",
    "data-state": NOT_SERVING,
    "aria-pressed": String(filter === NOT_SERVING),
  };
  render(
    "not-serving-list",
    entries.length > 0 && html("h2", {}, "Not serving"),
    ...entries,
    more > 0 && html("button", toggle, `and ${count(more)} more`),
  );
}

/** The button that puts the reaped members on the map. @param {number} total @param {string} filter */
export function renderReaped(total, filter) {
  const isPressed = filter === REAPED;
  const toggle = { class: "link", "data-state": REAPED };
  render(
    "reaped-filter",
    (total > 0 || isPressed) &&
      html("button", toggle, isPressed ? "Show current members" : `Show ${count(total)} reaped`),
  );
}

/** The panel is hidden while it is empty. @param {Leader[]} leaders */
export function renderLeaders(leaders) {
  const entries = leaders.map(({ name, holder, token }) =>
    html(
      "p",
      { "data-key": name },
      html("b", {}, `${name} `),
      memberLink(holder),
      html("span", { class: "muted" }, ` token ${token}`),
    ),
  );
  render("leaders", entries.length > 0 && html("h2", {}, "Leaders"), ...entries);
}

/** The panel is hidden while it is empty. @param {Check[]} checks */
export function renderChecks(checks) {
  const entries = checks.map(checkLine);
  render("checks", entries.length > 0 && html("h2", {}, "Checks of this node"), ...entries);
}

/** @param {Check} check */
export function checkLine({ name, state, since, output, tags = {} }) {
  const pairs = Object.entries(tags).map(([key, value]) => `${key}=${value}`);
  return html(
    "p",
    {},
    icon(state === "passing" ? "alive" : "failed"),
    html("b", {}, ` ${printable(name)} `),
    `${printable(state)} since ${clock(since)} `,
    pairs.length > 0 && printable(`[${pairs.join(", ")}] `),
    html("span", { class: "muted" }, printable(output)),
  );
}
