// Drives one page for the Rust tests in tests/tests/it/monitoring/dashboard.
//
// Each input line is a JSON array: an action and its arguments. Each output line is null for
// success, or a string that describes the failure. The browser closes when the input ends.

import assert from "node:assert/strict";
import { createInterface } from "node:readline";
import axe from "axe-core";
import { generateMembers } from "../../benches/dashboard/server.mjs";
import { openPage } from "./chromium.js";
import { hiddenWhenFocused, laidOut, smallerThan } from "./layout.js";

// Each test has a certificate authority of its own, which the browser does not know.
const { browser, page, problems } = await openPage({ ignoreHTTPSErrors: true });
let releaseCommands = () => {};

let networkChanged = false;
/** For the report of a failure. @type {string[]} */
const failedRequests = [];
page.on("requestfailed", (request) => {
  failedRequests.push(`Failed request: ${request.url()} ${request.failure().errorText}`);
  networkChanged ||= request.failure().errorText.includes("ERR_NETWORK_CHANGED");
});

/** The node's response. The node closes a connection that has been idle, and a late driver may still use it. */
async function fetchJson(route) {
  return (await route.fetch({ maxRetries: 3, timeout: 0 })).json();
}

/** Removes the conditions that depend on the machine's load. */
function withoutLoad(conditions) {
  return conditions.filter(({ id }) => !["timers_late", "overloaded"].includes(id));
}

/** Changes the node's further status responses. */
function editStatus(edit) {
  return page.route("**/v1/status", async (route) => {
    const status = await fetchJson(route);
    const conditions = withoutLoad(status.conditions);
    await route.fulfill({ json: { ...status, conditions, ...edit(status) } });
  });
}

/** Runs in the page. */
function liftRequestTimeouts() {
  AbortSignal.timeout = () => new AbortController().signal;
}

/** Runs in the page. Puts this text before that of the node's event stream. */
function openStreamWith(text) {
  const original = window.fetch;
  window.fetch = async (path, options) => {
    const response = await original(path, options);
    if (!response.ok || !path.startsWith("v1/events")) return response;
    const start = (stream) => stream.enqueue(new TextEncoder().encode(text));
    return new Response(response.body.pipeThrough(new TransformStream({ start })));
  };
}

/** Runs in the page. Resolves once it waits for a poll that never comes. */
function stopPolling() {
  return new Promise((resolve) => {
    window.setTimeout = (_, ms) => ms === 2000 && resolve();
  });
}

/** Runs in the page. Whether the URL has caught up with it, which can take a step in the history. */
function hasCurrentUrl() {
  if (!document.querySelector("#cluster")?.checkVisibility()) return true;
  const fragment = new URLSearchParams(location.hash.slice(1));
  return (
    fragment.has("member") === document.querySelector("#detail").checkVisibility() &&
    (fragment.get("search") ?? "") === document.querySelector("#search").value
  );
}

/**
 * Runs in the page. Taps a button, and taps again in the task in which the dialog asks, so that no load
 * can delay the second tap.
 * @param {HTMLElement} button
 * @returns {Promise<{confirms: boolean, ticks: boolean}>} What the second tap can do.
 */
async function tapTwice(button) {
  const confirm = document.querySelector("#dialog-confirm");
  const isAsking = () => confirm.textContent !== "Working…";
  button.focus();
  button.click();
  if (!isAsking()) {
    const { promise, resolve } = Promise.withResolvers();
    const observer = new MutationObserver(() => isAsking() && resolve());
    observer.observe(confirm, { childList: true });
    await promise;
    observer.disconnect();
  }
  const { x, y } = document.querySelector("#dialog-assertion").getBoundingClientRect();
  const ticks = Boolean(document.elementFromPoint(x + 5, y + 5)?.closest(".checkbox"));
  confirm.click();
  return { confirms: !isAsking(), ticks };
}

/** A navigation that overlaps the page's own would be cancelled. */
function urlSettled() {
  return page.waitForFunction(hasCurrentUrl);
}

/**
 * Chromium cancels its requests when a new namespace's IPv6 addresses come up, so a load may need repeating.
 * @param {() => Promise<unknown>} navigate
 */
async function load(navigate) {
  await urlSettled();
  do {
    networkChanged = false;
    await navigate().catch((error) => assert(networkChanged, error));
  } while (networkChanged);
}

const actions = {
  open: (url) => load(() => page.goto("about:blank").then(() => page.goto(url))),
  reload: () => load(() => page.reload()),
  back: () => urlSettled().then(() => page.goBack()),
  async entries(count) {
    await urlSettled();
    assert.equal(await page.evaluate(() => navigation.entries().length), Number(count));
  },
  focus: (selector) => page.locator(selector).first().focus(),
  value: async (selector, text) => assert.equal(await page.locator(selector).inputValue(), text),
  stopPolling: () => page.evaluate(stopPolling),
  streamOpening: (text) => page.addInitScript(openStreamWith, text),
  async delayCommands() {
    const released = new Promise((resolve) => (releaseCommands = resolve));
    await page.route("**/v1/cluster/*", (route) => released.then(() => route.continue()));
  },
  loseResponses: () =>
    page.route("**/v1/cluster/*", (route) => fetchJson(route).then(() => route.abort())),
  releaseCommands: () => releaseCommands(),
  click: (selector) => page.locator(selector).click(),
  doubleClick: (selector) => page.locator(selector).dblclick(),
  async doubleTap(selector) {
    const button = page.locator(selector);
    await button.click({ trial: true });
    assert.deepEqual(await button.evaluate(tapTwice), { confirms: false, ticks: false });
  },
  fill: (selector, text) => page.locator(selector).fill(text),
  choose: (selector, label) => page.locator(selector).selectOption({ label }),
  press: (key) => page.keyboard.press(key),
  sees: (selector, hasText) => page.locator(selector, { hasText }).first().waitFor(),
  lacks: (selector) => page.locator(selector).first().waitFor({ state: "hidden" }),
  url: (url) => page.waitForURL((current) => current.href === url),
  resize: (width, height) => page.setViewportSize({ width: Number(width), height: Number(height) }),
  async focusInView() {
    await page.evaluate(laidOut);
    assert.deepEqual(await page.evaluate(hiddenWhenFocused), []);
    const panel = await page.locator("#results").boundingBox();
    assert(panel.height <= page.viewportSize().height / 3, `the results take ${panel.height} px`);
  },
  fingers: async () => assert.deepEqual(await page.evaluate(smallerThan, 44), []),
  async unclipped(selector) {
    await page.locator(selector).first().waitFor();
    await page.waitForFunction(
      (all) =>
        [...document.querySelectorAll(all)].every((it) => it.scrollWidth <= it.clientWidth + 1),
      `html, ${selector}`,
    );
  },
  async onScreen(selector, hasText) {
    const element = page.locator(selector, { hasText }).first();
    await element.waitFor();
    const { y, height } = await element.boundingBox();
    assert(y >= 0 && y + height <= page.viewportSize().height, `it is at y = ${y}`);
  },
  scrollToTop: () => page.evaluate(() => window.scrollTo(0, 0)),
  conditions: (json) => editStatus(() => ({ conditions: JSON.parse(json) })),
  members: (size, json) =>
    editStatus(({ members }) => {
      const generated = generateMembers(Number(size) - members.length);
      return { members: [...members, ...generated.map((it) => ({ ...it, ...JSON.parse(json) }))] };
    }),
  // The page asks for a report only once, and the node waits only a second for the member.
  async reports() {
    await page.addInitScript(liftRequestTimeouts);
    await page.evaluate(liftRequestTimeouts);
    await page.route("**/why", async (route) => {
      let why;
      do why = await fetchJson(route);
      while (why.report_error);
      if (why.report) why.report.conditions = withoutLoad(why.report.conditions);
      await route.fulfill({ json: why });
    });
  },
  async audit() {
    await page.evaluate(axe.source);
    const { violations } = await page.evaluate(() =>
      window.axe.run({ runOnly: ["wcag2a", "wcag2aa"] }),
    );
    assert.deepEqual(
      violations.flatMap(({ help, nodes }) => nodes.map(({ html }) => `${help}: ${html}`)),
      [],
    );
  },
};

for await (const line of createInterface({ input: process.stdin })) {
  const [action, ...parameters] = JSON.parse(line);
  try {
    await actions[action](...parameters);
    assert.deepEqual(problems, []);
    console.log("null");
  } catch (error) {
    const text = await page.locator("body").innerText();
    const causes = [error.message, ...problems, ...failedRequests.slice(-5)];
    console.log(JSON.stringify([...causes, "The page shows:", text].join("\n")));
  }
}
await page.unrouteAll({ behavior: "ignoreErrors" });
await browser.close();
