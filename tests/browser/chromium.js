// Starts the system's Chromium for tests and benchmarks.

import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";
import { chromium } from "playwright-core";

const TIMEOUT_MS = 120_000;
// The headless shell starts with a quarter of the CPU time that the whole browser needs.
const PROGRAMS = ["chromium-headless-shell", "chromium"];

/** Opens a headless page. `problems` collects its exceptions and CSP violations. */
export async function openPage(options = {}) {
  const directories = process.env.PATH.split(delimiter);
  const candidates = PROGRAMS.flatMap((name) => directories.map((path) => join(path, name)));
  const executablePath = candidates.find(existsSync);
  if (!executablePath) throw new Error("Chromium is not on PATH: install chromium-headless-shell");
  const browser = await chromium.launch({
    executablePath,
    timeout: TIMEOUT_MS,
    // Playwright already disables first-run tasks, background networking and component updates.
    args: ["--disable-gpu", "--disable-quic", "--disable-sync", "--no-proxy-server"],
  });
  const page = await browser.newPage({ viewport: { width: 1440, height: 900 }, ...options });
  page.setDefaultTimeout(TIMEOUT_MS);
  const problems = [];
  page.on("pageerror", (error) => problems.push(error.stack));
  page.on("console", (message) => {
    if (/Content.Security.Policy/.test(message.text())) problems.push(message.text());
  });
  return { browser, page, problems };
}
