// The entry point: connects the live data, the user's input and the panels.

import { renderAlerts, renderConnection } from "./alerts.js";
import { COMMANDS } from "./commands.js";
import { demoCommand, renderDemo } from "./demo.js";
import { Detail } from "./detail.js";
import { CommandDialog } from "./dialog.js";
import { byId, html, onClick, render } from "./dom.js";
import { group } from "./fleet.js";
import { count, printable } from "./format.js";
import { renderLatency } from "./latency.js";
import { Live } from "./live.js";
import { ReportLookup } from "./lookup.js";
import { MemberMap } from "./map.js";
import { notices, theme, token } from "./storage.js";
import {
  renderChecks,
  renderCounts,
  renderIdentity,
  renderLeaders,
  renderNotServing,
} from "./summary.js";
import { eventList } from "./timeline.js";

/** Browsers limit how often a page may change its URL. */
const URL_DELAY_MS = 300;

const search = byId("search", HTMLInputElement);
const grouping = byId("group", HTMLSelectElement);
const themes = byId("theme", HTMLSelectElement);
const forgetToken = byId("forget-token", HTMLElement);

const live = new Live(renderAll);
const map = new MemberMap(select);
const lookup = new ReportLookup(renderView);
const detail = new Detail(live, lookup);
const dialog = new CommandDialog(live);

/** What the user is looking at. The URL's fragment mirrors it, so that it can be shared. */
let view = { search: "", state: "", group: "", member: "" };
let urlTimer = 0;

function renderAll() {
  renderConnection(live);
  forgetToken.hidden = !token.get();
  dialog.update();
  if (!live.status || !live.node) return;
  renderIdentity(live.status, live.node);
  renderAlerts(live.status, live.fleet.members);
  renderLeaders(live.status.leaders ?? []);
  renderChecks(live.status.checks ?? []);
  renderDemo(live.demo);
  renderLatency(live.samples);
  render("timeline", eventList(live.events));
  renderView();
}

/** Renders the panels that depend on `view`. */
function renderView() {
  const { fleet, status } = live;
  if (!status) return;
  const local = fleet.members.find(({ name }) => name === status.local);
  if (local) lookup.record(local, status);
  if (view.search.trim() && live.connection === "live") lookup.request(fleet);
  const matches = fleet.search(view.search, view.state, (member) => lookup.text(member));
  const total = fleet.members.length;
  render("matches", matches.length < total && `${count(matches.length)} of `, count(total));
  renderCounts(status, fleet, view.state);
  renderNotServing(fleet.notServing, view.state);
  renderGroupings();
  map.show(group(matches, grouping.value), status.local, view.member, fleet.hasWorkers);
  detail.show(view.member);
}

function renderGroupings() {
  const options = new Map([
    ["none", "No grouping"],
    ["state", "By state"],
    ["role", "By role"],
    ["version", "By version"],
  ]);
  for (const key of live.fleet.tagKeys) options.set(`tag:${key}`, `By tag: ${printable(key)}`);
  render("group", ...Array.from(options, ([value, label]) => html("option", { value }, label)));
  const wanted = options.has(view.group) ? view.group : live.fleet.defaultGrouping();
  if (grouping.value !== wanted) grouping.value = wanted;
}

/** @param {Partial<typeof view>} change */
function update(change) {
  view = { ...view, ...change };
  renderView();
  clearTimeout(urlTimer);
  urlTimer = setTimeout(writeUrl, URL_DELAY_MS);
}

/** Opens a member's details, or closes them if the name is empty. @param {string} member */
function select(member) {
  // The details have one entry in the history, so that Back closes them.
  if (member && !view.member && !history.state?.hasDetails) {
    writeUrl();
    history.pushState({ hasDetails: true }, "");
  }
  // The entry before has an older search, so the next details need a new one.
  if (!member) history.replaceState(null, "");
  update({ member });
  writeUrl();
  (member ? detail : map).focus();
}

function writeUrl() {
  clearTimeout(urlTimer);
  const url = new URL(location.href);
  url.hash = new URLSearchParams(Object.entries(view).filter(([, value]) => value)).toString();
  history.replaceState(history.state, "", url);
}

/** Also moves the token of a link from the address bar to the tab's storage. */
function openUrl() {
  const fragment = new URLSearchParams(location.hash.slice(1));
  /** @param {string} key */
  const read = (key) => fragment.get(key) ?? "";
  const hasToken = /^[ -~]+$/.test(read("token"));
  if (hasToken) token.set(read("token"));
  const closesDetails = view.member && !read("member");
  view = {
    search: read("search"),
    state: read("state"),
    group: read("group"),
    member: read("member"),
  };
  search.value = view.search;
  writeUrl();
  // A new connection would lose the events about leaders, which the node does not replay.
  if (hasToken || live.connection !== "live") live.connect();
  renderView();
  if (closesDetails) map.focus();
}

/** @param {KeyboardEvent} event */
function handleShortcut(event) {
  if (dialog.open || event.ctrlKey || event.metaKey) return;
  const searching = event.target === search;
  if (searching && (event.key === "Enter" || event.key === "ArrowDown")) map.focus();
  else if (!searching && event.key === "/") search.focus();
  else if (!searching && event.key === "Escape" && view.member) select("");
  else return;
  event.preventDefault();
}

function applyTheme() {
  themes.value = theme.get() || "system";
  document.documentElement.dataset.theme = themes.value;
}

onClick("data-member", select);
onClick("data-state", (state) => update({ state: state === view.state ? "" : state }));
onClick("data-demo", (action, button) =>
  dialog.run(demoCommand(action, button.getAttribute("data-node"))),
);
onClick("data-command", (command, button) => {
  const name = button.getAttribute("data-node") ?? live.status?.local ?? "This node";
  dialog.confirm((facts) => COMMANDS[command](name, facts));
});
search.addEventListener("input", () => update({ search: search.value }));
grouping.addEventListener("change", () => update({ group: grouping.value }));
themes.addEventListener("change", () => {
  theme.set(themes.value);
  applyTheme();
});
forgetToken.addEventListener("click", () => {
  token.set("");
  notices.set("");
  location.reload();
});
document.addEventListener("keydown", handleShortcut);
// `hashchange` comes in a later task, and a pending `writeUrl` could undo the navigation before it.
window.addEventListener("popstate", openUrl);

applyTheme();
openUrl();
