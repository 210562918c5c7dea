// Builds and updates elements. Strings always become text nodes, never markup.

/**
 * @typedef {Node | string | false | null | undefined} Child
 * @typedef {Record<string, string | number | false | undefined>} Attributes
 */

/** The attributes that identify an element among its siblings. */
const KEYS = ["data-key", "data-member", "data-command", "id"];

/** @param {string} namespace */
function builder(namespace) {
  /** @param {string} tag @param {Attributes} attributes @param {Child[]} children */
  return (tag, attributes = {}, ...children) => {
    const element = document.createElementNS(namespace, tag);
    for (const [name, value] of Object.entries(attributes)) {
      if (value !== false && value !== undefined) element.setAttribute(name, String(value));
    }
    for (const child of children) if (child) element.append(child);
    return element;
  };
}

export const html = builder("http://www.w3.org/1999/xhtml");
export const svg = builder("http://www.w3.org/2000/svg");

/** @template {Element} T @param {string} id @param {new () => T} type @returns {T} */
export function byId(id, type) {
  const element = document.getElementById(id);
  if (!(element instanceof type)) throw new Error(`index.html has no ${type.name} #${id}`);
  return element;
}

/**
 * Sets an element's children, reusing the existing nodes so that focus, text selection and scroll
 * position survive live updates. A child with one of the `KEYS` is reused only for the same value,
 * and the others by position. Listeners are not copied: use `onClick`.
 * @param {string} id @param {Child[]} children
 */
export function render(id, ...children) {
  const restoreFocus = rememberFocus();
  patchChildren(byId(id, Element), html("div", {}, ...children));
  restoreFocus();
}

/** Returns a function that gives the focus back if it was lost: to its element, or else to that one's panel. */
export function rememberFocus() {
  const focused = document.activeElement;
  const panel = focused?.closest("section, footer, main, .masthead");
  return () => {
    if (!(focused instanceof HTMLElement) || !(panel instanceof HTMLElement)) return;
    const isGone = !focused.isConnected || focused.closest("[hidden]") !== null;
    // Moving an element takes the focus from it.
    if (!isGone && document.activeElement !== document.body) return;
    if (isGone) panel.tabIndex = -1;
    (isGone ? panel : focused).focus({ preventScroll: true });
  };
}

/** @param {Element} current @param {Element} wanted */
function patchChildren(current, wanted) {
  const unused = Map.groupBy(current.childNodes, keyOf);
  const children = [...wanted.childNodes].map((node) => {
    const old = unused.get(keyOf(node))?.shift();
    return old ? patch(old, node) : node;
  });
  for (const node of [...unused.values()].flat()) node.remove();
  let next = current.firstChild;
  for (const child of children) {
    if (child === next) next = child.nextSibling;
    else current.insertBefore(child, next);
  }
}

/** @param {ChildNode} node */
function keyOf(node) {
  if (!(node instanceof Element)) return "";
  const name = KEYS.find((candidate) => node.hasAttribute(candidate));
  return name ? `${name}=${node.getAttribute(name)}` : "";
}

/** Returns the node that is in the place of `current` afterwards. @param {ChildNode} current @param {ChildNode} wanted */
function patch(current, wanted) {
  if (current.isEqualNode(wanted)) return current;
  if (
    !(current instanceof Element && wanted instanceof Element) ||
    current.tagName !== wanted.tagName
  ) {
    current.replaceWith(wanted);
    return wanted;
  }
  for (const name of current.getAttributeNames()) {
    // The user owns the `open` of a <details>.
    if (!wanted.hasAttribute(name) && name !== "open") current.removeAttribute(name);
  }
  for (const { name, value } of wanted.attributes) {
    if (current.getAttribute(name) !== value) current.setAttribute(name, value);
  }
  patchChildren(current, wanted);
  return current;
}

/**
 * Handles clicks on all present and future enabled elements that have an attribute. A double click
 * counts once: its second click would repeat the action, or hit what the first has put in its place.
 * @param {string} attribute @param {(value: string, element: Element) => void} handler
 */
export function onClick(attribute, handler) {
  document.addEventListener("click", ({ target, detail: clicks }) => {
    const element =
      target instanceof Element && target.closest(`[${attribute}]:not([aria-disabled])`);
    if (element && clicks <= 1) handler(element.getAttribute(attribute) ?? "", element);
  });
}
