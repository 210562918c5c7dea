// Checks of the layout. Each runs in the page within one task, so no live update can interfere.

/**
 * Focuses each control in the order of the Tab key.
 * @returns {string[]} Those that are then out of view or covered.
 */
export function hiddenWhenFocused() {
  window.scrollTo(0, 0);
  const controls = [...document.querySelectorAll("main :is(button, input, select, summary)")];
  const hidden = controls.filter((control) => {
    if (!control.checkVisibility() || !(control instanceof HTMLElement)) return false;
    control.focus();
    const { left, top, width, height } = control.getBoundingClientRect();
    return !control.contains(document.elementFromPoint(left + width / 2, top + height / 2));
  });
  return hidden.map((control) => control.outerHTML);
}

/**
 * @param {number} pixels
 * @returns {string[]} The controls that are less high or wide. A checkbox counts with its label.
 */
export function smallerThan(pixels) {
  const selector = "button, input:not([type=checkbox]), label, select, summary, [role=option]";
  return [...document.querySelectorAll(selector)]
    .filter((control) => {
      const { width, height } = control.getBoundingClientRect();
      return control.checkVisibility() && Math.min(width, height) < pixels - 0.5;
    })
    .map((control) => control.outerHTML);
}

/** @returns {Promise<number>} Once the page has reacted to its last change of size. */
export function laidOut() {
  return new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(resolve)));
}
