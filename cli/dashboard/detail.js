// One member: its attributes, own report, round-trip time, history and failure detector decisions.

import { explain, get } from "./api.js";
import { commandButton } from "./commands.js";
import { demoMemberButton } from "./demo.js";
import { byId, html, onClick, render } from "./dom.js";
import { isNotServing, reasonMark, tags } from "./fleet.js";
import { clock, empty, icon, printable, withCode } from "./format.js";
import { revealStart } from "./insets.js";
import { memberLatency } from "./latency.js";
import { memberReport } from "./report.js";
import { token } from "./storage.js";
import { eventList, timeline } from "./timeline.js";

/** @import { ClusterEvent, Member, State, Why } from "./api.js" */
/** @import { Live } from "./live.js" */
/** @import { ReportLookup } from "./lookup.js" */

const ABSENT =
  "This node still misses it, but does not list it: it was reaped, or has not been seen since a restart.";

/** The reason of a maintenance and the failing checks can change without a sign in the member list. */
const NOT_SERVING_REPEAT_MS = 5_000;

/** The findings that each symbol stands for; the others show the member alive. @type {[State, string[]][]} */
const FINDINGS = [
  ["suspect", ["silent", "accused", "replaced"]],
  ["failed", ["convicted", "believed", "confirmed", "missed"]],
  ["left", ["left", "removed", "forgotten", "gave_way"]],
];

export class Detail {
  #element = byId("detail", HTMLElement);
  #live;
  #lookup;
  #name = "";
  /** The member and state that `#why` was requested for. A request queries up to 16 nodes. */
  #requested = "";
  /** The response, or the text to show instead. @type {Why | string} */
  #why = "";
  /** Infinite while a request is in flight. */
  #answeredAt = Infinity;

  /** @param {Live} live @param {ReportLookup} lookup */
  constructor(live, lookup) {
    this.#live = live;
    this.#lookup = lookup;
    onClick("data-refresh-why", () => this.#request());
  }

  /** Takes the place of the event list while `name` is not empty. @param {string} name */
  show(name) {
    this.#name = name;
    this.#element.hidden = !name;
    byId("events", HTMLElement).hidden = Boolean(name);
    const member = this.#live.fleet.find(name);
    const { state, incarnation, not_serving } = member ?? {};
    // The token decides whether the report has the output of checks.
    const subject = [
      name,
      state,
      incarnation,
      not_serving,
      this.#live.connection,
      token.get(),
    ].join();
    if (subject !== this.#requested) {
      this.#requested = subject;
      this.#why = "Querying the member and its observers…";
      if (name) this.#request();
    } else if (member && isNotServing(member)) {
      if (performance.now() - this.#answeredAt >= NOT_SERVING_REPEAT_MS) this.#request();
    }
    if (name) this.#draw(member);
  }

  focus() {
    this.#element.scrollTop = 0;
    // The browser would center details that are higher than the window.
    this.#element.focus({ preventScroll: true });
    revealStart(this.#element);
  }

  async #request() {
    const subject = this.#requested;
    this.#answeredAt = Infinity;
    const path = `v1/members/${encodeURIComponent(this.#name)}/why`;
    // An error is about the node that the page asks, and says nothing about the member.
    /** @type {Why | string} */
    const why = await get(path, token.get()).catch((error) =>
      error.status === 404
        ? "No queried node has a record of it."
        : `This page could not ask the member. ${explain(error)}`,
    );
    if (subject !== this.#requested) return;
    this.#why = why;
    this.#answeredAt = performance.now();
    const member = this.#live.fleet.find(this.#name);
    if (member && typeof why !== "string" && why.report) this.#lookup.record(member, why.report);
    this.show(this.#name);
  }

  /** @param {Member | undefined} member */
  #draw(member) {
    const name = this.#name;
    const { demo, events, samples, status } = this.#live;
    const why = this.#why;
    const refresh = () => html("button", { class: "link", "data-refresh-why": "" }, "Refresh");
    const history = events.filter((event) => event.node === name);
    const removal = member ? undefined : findRemoval(history, why);
    if (removal && !history.includes(removal)) history.push({ ...removal, node: name });
    const isListed = member && member.state !== "absent" && member.state !== "reaped";
    const isPeer = member && name !== status?.local;
    render(
      "detail",
      html(
        "header",
        {},
        html("h2", {}, printable(name)),
        html("button", { "data-member": "" }, "Close"),
      ),
      isListed ? attributes(member) : empty(absence(member, removal)),
      isListed &&
        html(
          "div",
          { id: "report" },
          html("h3", {}, "Its own report", refresh()),
          ...(typeof why === "string"
            ? [html("p", { class: "muted" }, ...withCode(why))]
            : memberReport(why)),
        ),
      html(
        "div",
        { class: "actions", "data-key": "actions" },
        isPeer && commandButton("force-leave", "Force leave…", name),
        isPeer && demo && demoMemberButton(demo, name),
      ),
      html("h3", {}, "Round-trip time"),
      memberLatency(samples, name),
      html("h3", {}, "History"),
      eventList(history),
      html("h3", {}, "Why", refresh()),
      ...(typeof why === "string"
        ? [html("p", { class: "empty" }, ...withCode(why))]
        : decisions(why)),
    );
  }
}

/** Why the node does not list a member. @param {Member | undefined} member @param {ClusterEvent} [removal] */
function absence(member, removal) {
  if (removal) return `Not in the cluster: it was removed at ${clock(removal.at)}.`;
  if (!member) return "Not in the cluster.";
  if (member.state === "absent") return ABSENT;
  const address = member.address && ` Its last address was ${member.address}.`;
  return `Reaped at ${clock(member.since)}, after it had failed or left. It can still return.${address}`;
}

/**
 * The removal that a member has not returned from. That of a reaped member has no event, so the
 * decision logs supply it.
 * @param {ClusterEvent[]} history @param {Why | string} why @returns {ClusterEvent | undefined}
 */
function findRemoval(history, why) {
  const event = history.findLast((it) => ["member_joined", "member_removed"].includes(it.event));
  if (event?.event === "member_removed") return event;
  const findings = typeof why === "string" ? [] : why.findings;
  const found = findings.findLast((it) => ["admitted", "removed"].includes(it.finding));
  return found?.finding === "removed" ? { at: found.at, event: "member_removed" } : undefined;
}

/** @param {Member} member */
function attributes(member) {
  const chips = tags(member).map((tag) => html("code", { class: "tag" }, printable(tag)));
  const rows = Object.entries({
    State: [icon(member.state), html("b", {}, ` ${member.state}`), ` since ${clock(member.since)}`],
    ...(member.not_serving && {
      "Not serving": [icon(reasonMark(member)), html("b", {}, ` ${printable(member.not_serving)}`)],
    }),
    ...(member.role && { Role: [printable(member.role)] }),
    ...(member.leads && { Leads: [printable(member.leads.join(", "))] }),
    Address: [member.address],
    Version: [printable(member.version) || "unknown"],
    Incarnation: [String(member.incarnation)],
    Tags: chips.length > 0 ? chips : ["none"],
  });
  return html(
    "dl",
    {},
    ...rows.flatMap(([term, value]) => [html("dt", {}, term), html("dd", {}, ...value)]),
  );
}

/** @param {Why} why */
function decisions({ asked, findings }) {
  const list = timeline(findings, ({ node, finding, description }) => [
    FINDINGS.find(([, kinds]) => kinds.includes(finding))?.[0] ?? "alive",
    html("b", {}, node),
    ` ${printable(description)}`,
  ]);
  const silent = asked.filter(({ error }) => error).map(({ name }) => name);
  return [
    findings.length > 0 ? list : empty("No recent failure detector decisions."),
    html(
      "p",
      { class: "muted" },
      `Nodes queried: ${asked.length}.`,
      silent.length > 0 && ` No response from ${silent.join(", ")}.`,
    ),
  ];
}
