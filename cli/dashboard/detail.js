// One member: its attributes, own report, round-trip time, history and failure detector decisions.

import { explain, get } from "./api.js";
import { commandButton } from "./commands.js";
import { demoMemberButton } from "./demo.js";
import { byId, html, onClick, render } from "./dom.js";
import { reasonMark, tags } from "./fleet.js";
import { clock, empty, icon, printable } from "./format.js";
import { memberLatency } from "./latency.js";
import { memberReport } from "./report.js";
import { token } from "./storage.js";
import { eventList, timeline } from "./timeline.js";

/** @import { Member, State, Why } from "./api.js" */
/** @import { Live } from "./live.js" */

/** The findings that each symbol stands for; the others show the member alive. @type {[State, string[]][]} */
const FINDINGS = [
  ["suspect", ["silent", "accused", "replaced"]],
  ["failed", ["convicted", "believed", "confirmed", "missed"]],
  ["left", ["left", "removed", "forgotten", "gave_way"]],
];

export class Detail {
  #element = byId("detail", HTMLElement);
  #live;
  #name = "";
  /** The member and state that `#why` was requested for. A request queries up to 16 nodes. */
  #requested = "";
  /** The response, or the text to show instead. @type {Why | string} */
  #why = "";

  /** @param {Live} live */
  constructor(live) {
    this.#live = live;
    onClick("data-refresh-why", () => this.#request());
  }

  /** Takes the place of the event list while `name` is not empty. @param {string} name */
  show(name) {
    this.#name = name;
    this.#element.hidden = !name;
    byId("events", HTMLElement).hidden = Boolean(name);
    const member = this.#live.fleet.members.find((candidate) => candidate.name === name);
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
    }
    if (name) this.#draw(member);
  }

  focus() {
    this.#element.scrollTop = 0;
    this.#element.focus();
  }

  async #request() {
    const subject = this.#requested;
    const why = await get(`v1/members/${encodeURIComponent(this.#name)}/why`, token.get()).catch(
      explain,
    );
    if (subject !== this.#requested) return;
    this.#why = why;
    this.show(this.#name);
  }

  /** @param {Member | undefined} member */
  #draw(member) {
    const name = this.#name;
    const { demo, events, samples, status } = this.#live;
    const why = this.#why;
    const refresh = () => html("button", { class: "link", "data-refresh-why": "" }, "Refresh");
    const isPeer = member && name !== status?.local;
    render(
      "detail",
      html("header", {}, html("h2", {}, name), html("button", { "data-member": "" }, "Close")),
      member ? attributes(member) : empty("Not in the cluster."),
      member &&
        html(
          "div",
          { id: "report" },
          html("h3", {}, "Its own report", refresh()),
          ...(typeof why === "string"
            ? [html("p", { class: "muted" }, printable(why))]
            : memberReport(why)),
        ),
      html(
        "div",
        { class: "actions" },
        isPeer && commandButton("force-leave", "Force leave…", name),
        isPeer && demo && demoMemberButton(demo, name),
      ),
      html("h3", {}, "Round-trip time"),
      memberLatency(samples, name),
      html("h3", {}, "History"),
      eventList(events.filter((event) => event.node === name)),
      html("h3", {}, "Why", refresh()),
      ...(typeof why === "string" ? [empty(printable(why))] : decisions(why)),
    );
  }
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
    ` ${description}`,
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
