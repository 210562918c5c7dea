// Measures the dashboard's input latency with a large cluster. See benches/docs/services.md.

import assert from "node:assert/strict";
import { parseArgs } from "node:util";
import { openPage } from "../../tests/browser/chromium.js";
import { generateMembers, serve } from "./server.mjs";

/** Lets the previous frame finish, as a user's pause would. */
const PAUSE_MS = 150;

function readOptions() {
  try {
    const { values } = parseArgs({
      options: { members: { type: "string" }, rounds: { type: "string" } },
    });
    const [size, rounds] = [Number(values.members ?? 10_000), Number(values.rounds ?? 30)];
    assert(
      Number.isInteger(size) && size >= 1000 && size <= 100_000,
      "--members must be 1000 to 100000",
    );
    assert(Number.isInteger(rounds) && rounds >= 1 && rounds <= 1000, "--rounds must be 1 to 1000");
    return { size, rounds };
  } catch (error) {
    console.error(
      `${error.message}\nusage: node benches/dashboard/run.mjs [--members N] [--rounds N]`,
    );
    process.exit(2);
  }
}

/** Runs in the page: times the next input, from its timestamp to the end of the frame after it. */
function timeNextInput(type) {
  window.inputLatency = new Promise((resolve) => {
    const afterFrame = ({ timeStamp }) =>
      requestAnimationFrame(() =>
        scheduler.postTask(() => resolve(performance.now() - timeStamp), {
          priority: "user-blocking",
        }),
      );
    addEventListener(type, afterFrame, { once: true, capture: true });
  });
}

/** Each has a name, an input, and the element and text that prove its effect. */
function interactions(page, members) {
  const key = (selector, name) => ({ type: "keydown", send: () => page.press(selector, name) });
  const click = (selector, position) => ({
    type: "click",
    send: () => page.click(selector, { position }),
  });
  const total = (test) => new RegExp(`^${members.filter(test).length.toLocaleString("en")}\\b`);
  return [
    [
      "Type in the search",
      key("#search", "w"),
      "#matches",
      total(({ tags }) => tags.role === "web"),
    ],
    ["Clear the search", key("#search", "Backspace"), "#matches", total(() => true)],
    [
      "Filter by state",
      click("[data-state=failed]"),
      "#matches",
      total(({ state }) => state === "failed"),
    ],
    ["Clear the filter", click("[data-state=failed]"), "#matches", total(() => true)],
    ["Group by role (2 values)", key("#group", "ArrowUp"), "#map", "role=db"],
    ["Group by rack (250 values)", key("#group", "ArrowUp"), "#map", "Other values"],
    ["Group by zone (6 values)", key("#group", "End"), "#map", "zone=f"],
    ["Open a member", click("[data-group='1']", { x: 4, y: 4 }), "#detail", members[1].name],
    ["Close the member", key("#detail", "Escape"), "#timeline", "joined"],
    ["Move the cursor", key("#map", "ArrowRight"), "#map-hint", members[7].name],
  ];
}

async function measure(page, members, rounds) {
  const times = new Map();
  for (let round = 0; round < rounds; round++) {
    for (const [name, input, selector, hasText] of interactions(page, members)) {
      await page.waitForTimeout(PAUSE_MS);
      await page.evaluate(timeNextInput, input.type);
      await input.send();
      times.set(name, [...(times.get(name) ?? []), await page.evaluate(() => window.inputLatency)]);
      await page.locator(selector, { hasText }).waitFor();
    }
  }
  return times.set("All", [...times.values()].flat());
}

function report(times) {
  console.log("| Interaction | Median (ms) | p95 (ms) | Maximum (ms) |\n|---|--:|--:|--:|");
  for (const [name, samples] of times) {
    const sorted = Float64Array.from(samples).sort();
    const cells = [0.5, 0.95, 1].map((share) =>
      sorted[Math.ceil(share * sorted.length) - 1].toFixed(0),
    );
    console.log(`| ${name} | ${cells.join(" | ")} |`);
  }
}

const options = readOptions();
const cluster = generateMembers(options.size);
const session = await openPage();
try {
  await session.page.goto(await serve(cluster));
  await session.page.locator("#timeline li").first().waitFor();
  console.log(
    `${options.size} members, ${options.rounds} rounds, Chromium ${session.browser.version()}\n`,
  );
  report(await measure(session.page, cluster, options.rounds));
  assert.deepEqual(session.problems, []);
} finally {
  await session.browser.close();
}
