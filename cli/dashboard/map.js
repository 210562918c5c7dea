// The member map: labelled tiles for a small cluster, and a grid of symbols for a large one.
//
// A grid is one pattern-filled path per symbol, so its element count does not grow with the cluster.
// In both forms the map is a single list box whose cursor moves with the arrow keys.

import { byId, html, render, svg } from "./dom.js";
import { MARKS, describe, leadership, markOf, reasonMark } from "./fleet.js";
import { count, empty, icon, milliseconds, printable } from "./format.js";

/** @import { Mark, Member } from "./api.js" */
/** @import { Group } from "./fleet.js" */

/** Above this many members, symbols replace tiles. */
const TILES_MAX = 128;
/** Above this many members, symbols are small. */
const LARGE_CELLS_MAX = 1500;
const PIXELS = { group: 270, gap: 20, tile: 130, character: 8, largeCell: 16, smallCell: 8 };
const HINT = "Select a member for its details. Arrow keys move, Enter opens, Esc closes.";

export class MemberMap {
  #element = byId("map", HTMLElement);
  /** @type {Group[]} */
  #groups = [];
  /** In display order. @type {Member[]} */
  #members = [];
  #local = "";
  #selected = "";
  #cursor = "";
  #marksVoters = false;
  #width = 0;
  #columns = 1;
  #cell = PIXELS.largeCell;

  /** @param {(name: string) => void} onOpen */
  constructor(onOpen) {
    const map = this.#element;
    map.addEventListener("keydown", (event) => this.#handleKey(event, onOpen));
    map.addEventListener("mousemove", (event) => hint(this.#cellAt(event)));
    map.addEventListener("mouseleave", () => hint());
    map.addEventListener("click", (event) => {
      const member = this.#cellAt(event);
      if (member) onOpen(member.name);
    });
    new ResizeObserver(() => {
      if (this.#width === map.clientWidth) return;
      this.#width = map.clientWidth;
      requestAnimationFrame(() => this.#draw());
    }).observe(map);
    hint();
  }

  /** @param {Group[]} groups @param {string} local @param {string} selected @param {boolean} marksVoters */
  show(groups, local, selected, marksVoters) {
    if (selected && selected !== this.#selected) this.#cursor = selected;
    this.#groups = groups;
    this.#members = groups.flatMap((group) => group.members);
    this.#local = local;
    this.#marksVoters = marksVoters;
    this.#selected = selected;
    this.#width ||= this.#element.clientWidth;
    if (!this.#members.some(({ name }) => name === this.#cursor))
      this.#cursor = this.#members[0]?.name ?? "";
    this.#draw();
  }

  focus() {
    this.#element.focus();
  }

  #draw() {
    const dense = this.#members.length > TILES_MAX;
    this.#layOut(dense);
    const groups = this.#groups.map(({ title, members }, index) =>
      html(
        "div",
        { role: "group", "aria-label": printable(title) },
        heading(title, members),
        dense
          ? this.#cells(members, index)
          : html("div", { class: "tiles" }, ...members.map(this.#tile, this)),
      ),
    );
    render("patterns", ...MARKS.map((mark) => pattern(mark, this.#cell)));
    render("map", ...groups, groups.length === 0 && empty("No members match."));
    this.#element.setAttribute("aria-activedescendant", this.#cursor && optionId(this.#cursor));
  }

  /** @param {boolean} dense */
  #layOut(dense) {
    const across = Math.max(
      1,
      Math.min(this.#groups.length, Math.floor(this.#width / PIXELS.group)),
    );
    const groupWidth = (this.#width - PIXELS.gap * (across - 1)) / across;
    this.#cell = this.#members.length > LARGE_CELLS_MAX ? PIXELS.smallCell : PIXELS.largeCell;
    const itemWidth = dense ? this.#cell : tileWidth(this.#members);
    this.#columns = Math.max(1, Math.floor(groupWidth / itemWidth));
    const { style } = this.#element;
    style.setProperty("--groups", String(across));
    style.setProperty("--columns", String(this.#columns));
    style.setProperty("--gap", `${PIXELS.gap}px`);
  }

  /** @param {Member} member */
  #option(member) {
    return {
      id: optionId(member.name),
      role: "option",
      "aria-label": label(member),
      "aria-selected": String(member.name === this.#selected),
      "data-cursor": member.name === this.#cursor && "",
    };
  }

  /** @param {Member} member */
  #isMarkedVoter(member) {
    return this.#marksVoters && member.role === "voter";
  }

  /** @param {Member} member */
  #tile(member) {
    const { name, state, rtt_ms, not_serving } = member;
    const [short, host] = name.split("@");
    const rtt = state === "alive" && rtt_ms !== null && milliseconds(rtt_ms);
    const note = name === this.#local ? "this node" : rtt;
    return html(
      "div",
      {
        class: `tile ${markOf(member)}`,
        title: name,
        "data-member": name,
        ...this.#option(member),
      },
      // A long name wraps, because any part of it may be what tells it from the others.
      html(
        "div",
        {},
        html("b", {}, short),
        html("wbr"),
        html("span", { class: "muted" }, `@${host}`),
      ),
      html("div", { class: "muted truncated" }, icon(state), ` ${state}`, note && ` · ${note}`),
      this.#isMarkedVoter(member) && html("span", { class: "voter" }, "voter"),
      member.leads && html("div", { class: "leads" }, printable(leadership(member))),
      not_serving &&
        html("div", { class: "reason" }, icon(reasonMark(member)), ` ${printable(not_serving)}`),
    );
  }

  /** @param {Member[]} members @param {number} group */
  #cells(members, group) {
    const [size, columns] = [this.#cell, this.#columns];
    const paths = Object.fromEntries(MARKS.map((mark) => [mark, ""]));
    const symbols = members.map(markOf);
    /** @type {Element[]} */
    const outlines = [];
    let rings = "";
    let run = 0;
    members.forEach((member, index) => {
      const [x, y] = [(index % columns) * size, Math.floor(index / columns) * size];
      if (member.name === this.#cursor || member.name === this.#selected) {
        outlines.push(svg("rect", { x, y, width: size, height: size, ...this.#option(member) }));
      }
      if (this.#isMarkedVoter(member)) rings += ring(x, y, size);
      // Adjacent members with the same symbol share one rectangle.
      run += size;
      if ((index + 1) % columns !== 0 && symbols[index + 1] === symbols[index]) return;
      paths[symbols[index]] += `M${x + size} ${y}v${size}h-${run}v-${size}z`;
      run = 0;
    });
    const height = Math.ceil(members.length / columns) * size;
    return svg(
      "svg",
      { class: "cells", role: "none", width: columns * size, height, "data-group": group },
      ...MARKS.map((mark) => svg("path", { d: paths[mark], fill: `url(#${mark}-cells)` })),
      svg("path", { class: "voters", d: rings }),
      ...outlines,
    );
  }

  /** @param {MouseEvent} event @returns {Member | undefined} */
  #cellAt({ target, clientX, clientY }) {
    const grid = target instanceof Element && target.closest(".cells");
    if (!grid) return undefined;
    const { left, top } = grid.getBoundingClientRect();
    const [column, row] = [clientX - left, clientY - top].map((offset) =>
      Math.floor(offset / this.#cell),
    );
    return this.#groups[Number(grid.getAttribute("data-group"))].members[
      row * this.#columns + column
    ];
  }

  /** @param {KeyboardEvent} event @param {(name: string) => void} onOpen */
  #handleKey(event, onOpen) {
    if (!this.#cursor || event.altKey || event.ctrlKey || event.metaKey) return;
    const row = this.#columns;
    const step = {
      ArrowLeft: -1,
      ArrowRight: 1,
      ArrowUp: -row,
      ArrowDown: row,
      Home: -Infinity,
      End: Infinity,
    }[event.key];
    if (step) this.#move(step);
    else if (event.key === "Enter" || event.key === " ") onOpen(this.#cursor);
    else return;
    event.preventDefault();
  }

  /** @param {number} step */
  #move(step) {
    const index = this.#members.findIndex(({ name }) => name === this.#cursor) + step;
    const member = this.#members[Math.max(0, Math.min(index, this.#members.length - 1))];
    this.#cursor = member.name;
    this.#draw();
    hint(member);
    byId(optionId(member.name), Element).scrollIntoView({ block: "nearest" });
  }
}

/** Fits the longest name, plus padding. @param {Member[]} members */
function tileWidth(members) {
  const longest = Math.max(0, ...members.map(({ name }) => name.length));
  return Math.max(PIXELS.tile, Math.min(PIXELS.group, (longest + 4) * PIXELS.character));
}

/** @param {string} title @param {Member[]} members */
function heading(title, members) {
  const byMark = Map.groupBy(members, markOf);
  const totals = MARKS.map((mark) => {
    const total = byMark.get(mark)?.length ?? 0;
    return (
      total > 0 && html("span", { class: "muted", title: mark }, icon(mark), ` ${count(total)}`)
    );
  });
  const name = html("strong", { class: "truncated", title: printable(title) }, printable(title));
  return html("div", { class: "group-title", "aria-hidden": "true" }, name, ...totals);
}

/** The path of a circle inside a cell. @param {number} x @param {number} y @param {number} size */
function ring(x, y, size) {
  return `M${x + 0.5} ${y + size / 2}a1 1 0 0 0 ${size - 1} 0a1 1 0 0 0 ${1 - size} 0`;
}

/** @param {Mark} mark @param {number} size */
function pattern(mark, size) {
  const box = { width: size, height: size };
  const shape = svg("use", { href: `#${mark}`, class: mark, ...box });
  return svg("pattern", { id: `${mark}-cells`, patternUnits: "userSpaceOnUse", ...box }, shape);
}

/** @param {string} name */
function optionId(name) {
  return `member-${name}`;
}

/** @param {Member} member */
function label(member) {
  const parts = [member.name, describe(member), member.role, leadership(member)];
  return printable(parts.filter(Boolean).join(", "));
}

/** Names the member under the pointer or cursor. @param {Member} [member] */
function hint(member) {
  render("map-hint", member ? label(member) : HINT);
}
