// Keeps what the user works with in view, and out from under the panels that stick to the edges of the window.

import { byId } from "./dom.js";

/** Enough for a panel's header and its first lines. */
const START_PIXELS = 260;

/**
 * Scrolls a panel to the top of the window, unless its start is in view. Returns whether it did.
 * @param {HTMLElement} panel
 */
export function revealStart(panel) {
  const { top, height } = panel.getBoundingClientRect();
  const bottom = innerHeight - byId("results", HTMLElement).offsetHeight;
  const isInView =
    top >= byId("lost", HTMLElement).offsetHeight && top + Math.min(height, START_PIXELS) <= bottom;
  if (!isInView) panel.scrollIntoView({ block: "start" });
  return !isInView;
}

/**
 * Publishes a panel's height as the CSS property `--ID-height`, for the page's scroll padding.
 * @param {string} id
 */
export function reserveRoomFor(id) {
  const panel = byId(id, HTMLElement);
  new ResizeObserver(() => {
    document.documentElement.style.setProperty(`--${id}-height`, `${panel.offsetHeight}px`);
    const focused = document.querySelector(":is(main, .masthead) :is(button, input, select):focus");
    if (focused && !panel.contains(focused) && overlap(focused, panel)) {
      focused.scrollIntoView({ block: "nearest" });
    }
  }).observe(panel);
}

/** @param {Element} a @param {Element} b */
function overlap(a, b) {
  const [first, second] = [a, b].map((element) => element.getBoundingClientRect());
  return first.top < second.bottom && second.top < first.bottom;
}
