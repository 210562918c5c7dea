// The header, the member counts, the leaders, the checks and the footer.

import { commandButton } from "./commands.js";
import { html, render } from "./dom.js";
import { STATES } from "./fleet.js";
import { clock, count, icon, memberLink, printable } from "./format.js";

/** @import { Check, Cluster, Leader, NodeDetails, State, Status } from "./api.js" */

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
    lifecycle && html("span", {}, `Phase: ${lifecycle.phase}`),
    html("span", {}, `Cluster ID ${cluster.id}`),
    html("span", {}, `Discovery: ${discovery.strategy}`, disabled && " (disabled)"),
    disabled && commandButton("enable-discovery", "Enable discovery…"),
    discovery.enabled && commandButton("disable-discovery", "Disable discovery…"),
    discovery.enabled && commandButton("run-discovery", "Run discovery…"),
  );
}

/** @param {Cluster} cluster @param {Record<State, number>} counts @param {string} filter The selected state. */
export function renderCounts({ quorum, voting }, counts, filter) {
  const cards = STATES.map((state) =>
    html(
      "button",
      {
        class: "card",
        title: `Show only ${state} members`,
        "data-state": state,
        "aria-pressed": String(state === filter),
      },
      html("span", { class: "label" }, icon(state), ` ${state} `),
      html(
        "strong",
        { class: counts[state] > 0 && state !== "alive" && state },
        count(counts[state]),
      ),
    ),
  );
  const reachable = voting.voters - voting.unreachable.length;
  const quorumCard = html(
    "div",
    { id: "quorum", class: "card" },
    html("span", { class: "label" }, icon(quorum ? "alive" : "failed"), " Quorum "),
    html("strong", { class: !quorum && "failed" }, quorum ? "Yes " : "No "),
    voting.voters > 0 &&
      html(
        "span",
        { class: "muted" },
        `${count(reachable)} of ${count(voting.voters)} voters reachable`,
      ),
  );
  render("counts", ...cards, quorumCard);
}

/** The panel is hidden while it is empty. @param {Leader[]} leaders */
export function renderLeaders(leaders) {
  const entries = leaders.map(({ name, holder, token }) =>
    html(
      "p",
      {},
      html("b", {}, `${name} `),
      memberLink(holder),
      html("span", { class: "muted" }, ` token ${token}`),
    ),
  );
  render("leaders", entries.length > 0 && html("h2", {}, "Leaders"), ...entries);
}

/** The panel is hidden while it is empty. @param {Check[]} checks */
export function renderChecks(checks) {
  const entries = checks.map(({ name, state, since, output, tags }) => {
    const pairs = Object.entries(tags).map(([key, value]) => `${key}=${value}`);
    return html(
      "p",
      {},
      icon(state === "passing" ? "alive" : "failed"),
      html("b", {}, ` ${printable(name)} `),
      `${state} since ${clock(since)} `,
      pairs.length > 0 && printable(`[${pairs.join(", ")}] `),
      html("span", { class: "muted" }, printable(output)),
    );
  });
  render("checks", entries.length > 0 && html("h2", {}, "Checks of this node"), ...entries);
}
