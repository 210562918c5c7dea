// The entry point: connects the live data, the user's input and the panels.

import { Address } from "./address.js";
import { renderAlerts, renderConnection } from "./alerts.js";
import { COMMANDS } from "./commands.js";
import { demoCommand, renderDemo } from "./demo.js";
import { Detail } from "./detail.js";
import { CommandDialog } from "./dialog.js";
import { byId, html, onClick, render } from "./dom.js";
import { group } from "./fleet.js";
import { count, printable } from "./format.js";
import { reserveRoomFor, revealStart } from "./insets.js";
import { renderLatency } from "./latency.js";
import { Live } from "./live.js";
import { ReportLookup } from "./lookup.js";
import { MemberMap } from "./map.js";
import { theme, token } from "./storage.js";
import {
  renderChecks,
  renderCounts,
  renderIdentity,
  renderLeaders,
  renderNotServing,
  renderReaped,
} from "./summary.js";
import { eventList } from "./timeline.js";

/** @import { View } from "./address.js" */

const search = byId("search", HTMLInputElement);
const grouping = byId("group", HTMLSelectElement);
const themes = byId("theme", HTMLSelectElement);
const forgetToken = byId("forget-token", HTMLElement);

const live = new Live(renderAll);
const map = new MemberMap(select);
const lookup = new ReportLookup(renderView);
const detail = new Detail(live, lookup);
const dialog = new CommandDialog(live);
const address = new Address(handleNavigation);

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

/** Renders the panels that depend on what the user is looking at. */
function renderView() {
  const { fleet, status } = live;
  if (!status) return;
  const { view } = address;
  const local = fleet.find(status.local);
  if (local) lookup.record(local, status);
  if (view.search.trim() && live.connection === "live") lookup.request(fleet);
  const matches = fleet.search(view.search, view.state, (member) => lookup.text(member));
  const total = fleet.searched(view.search, view.state);
  render("matches", matches.length < total && `${count(matches.length)} of `, count(total));
  renderCounts(status, fleet, view.state);
  renderNotServing(fleet.notServing, view.state);
  renderReaped(fleet.reaped.length, view.state);
  renderGroupings(view.group);
  map.show(group(matches, grouping.value), status.local, view.member, fleet.hasWorkers);
  detail.show(view.member);
}

/** @param {string} chosen */
function renderGroupings(chosen) {
  const options = new Map([
    ["none", "No grouping"],
    ["state", "By state"],
    ["role", "By role"],
    ["version", "By version"],
  ]);
  for (const key of live.fleet.tagKeys) options.set(`tag:${key}`, `By tag: ${printable(key)}`);
  render("group", ...Array.from(options, ([value, label]) => html("option", { value }, label)));
  const wanted = options.has(chosen) ? chosen : live.fleet.defaultGrouping();
  if (grouping.value !== wanted) grouping.value = wanted;
}

/** @param {Partial<Omit<View, "member">>} change */
function update(change) {
  address.update(change);
  renderView();
}

/** Sets a filter, or clears it if it is set. On a phone, the map is far below the counts. @param {string} state */
function toggleFilter(state) {
  const isSet = state === address.view.state;
  update({ state: isSet ? "" : state });
  if (!isSet && revealStart(byId("members", HTMLElement))) map.focus();
}

/** Opens a member's details, or closes them if the name is empty. @param {string} member */
function select(member) {
  address.select(member);
  renderView();
  (member ? detail : map).focus();
}

/** @param {View} before @param {boolean} hasToken */
function handleNavigation(before, hasToken) {
  dialog.close();
  search.value = address.view.search;
  if (hasToken || live.connection !== "live") live.connect();
  renderView();
  if (before.member && !address.view.member) map.focus();
}

/** @param {KeyboardEvent} event */
function handleShortcut(event) {
  if (dialog.open || event.ctrlKey || event.metaKey) return;
  const searching = event.target === search;
  if (searching && (event.key === "Enter" || event.key === "ArrowDown")) map.focus();
  else if (!searching && event.key === "/") search.focus();
  else if (!searching && event.key === "Escape" && address.view.member) select("");
  else return;
  event.preventDefault();
}

function applyTheme() {
  themes.value = theme.get() || "system";
  document.documentElement.dataset.theme = themes.value;
}

onClick("data-member", select);
onClick("data-state", toggleFilter);
onClick("data-demo", (action, button) =>
  dialog.run(demoCommand(action, button.getAttribute("data-node"), live)),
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
  location.reload();
});
document.addEventListener("keydown", handleShortcut);
reserveRoomFor("results");
reserveRoomFor("lost");

applyTheme();
address.read();
