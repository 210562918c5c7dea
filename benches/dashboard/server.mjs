// Serves the dashboard's files with a generated cluster, larger than one machine could run.

import { once } from "node:events";
import { readFileSync, readdirSync } from "node:fs";
import { createServer } from "node:http";
import { extname } from "node:path";

const ASSETS = new URL("../../cli/dashboard/", import.meta.url);
const TYPES = {
  ".html": "text/html",
  ".css": "text/css",
  ".js": "text/javascript",
  ".svg": "image/svg+xml",
};
const EVENTS = 4096;
const CONNECTED_PEERS = 32;

/** About 1% of the members are failed and 0.5% suspect, in 6 zones and 250 racks. */
export function generateMembers(size) {
  const since = new Date().toISOString();
  return Array.from({ length: size }, (_, n) => {
    const host = `10.${n >> 16}.${(n >> 8) & 255}.${n & 255}`;
    return {
      name: `node${n}@${host}`,
      address: `${host}:4370`,
      state: (n % 97 === 50 && "failed") || (n % 211 === 70 && "suspect") || "alive",
      incarnation: 1,
      since,
      rtt_ms: n > 0 && n <= CONNECTED_PEERS ? 0.2 + n / 50 : null,
      version: "0.2.0",
      tags: { zone: "abcdef"[n % 6], rack: `r${n % 250}`, role: n % 5 ? "web" : "db" },
    };
  });
}

/** Listens on a free loopback port until the process exits, and returns the URL. */
export async function serve(members) {
  const files = new Map(readdirSync(ASSETS).map((name) => [`/dashboard/${name}`, name])).set(
    "/",
    "index.html",
  );
  const documents = apiDocuments(members);
  const server = createServer(({ url }, response) => {
    const [file, json] = [files.get(url), documents.get(url.split("/").at(-1))];
    const ok = (type) => response.writeHead(200, { "Content-Type": type });
    if (file) ok(TYPES[extname(file)]).end(readFileSync(new URL(file, ASSETS)));
    else if (json) ok("application/json").end(json);
    else if (url?.startsWith("/v1/events")) streamEvents(ok("text/event-stream"), members);
    else response.writeHead(404).end();
  });
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  return `http://127.0.0.1:${server.address().port}/`;
}

/** Response bodies by the last segment of their path. */
function apiDocuments(members) {
  const unreachable = members.filter(({ state }) => state === "failed").map(({ name }) => name);
  const voting = { voters: members.length, unreachable, reason: null };
  const documents = {
    status: {
      cluster: { name: "benchmark", id: "0", quorum: true, partition: null, down: null, voting },
      local: members[0].name,
      running_nodes: members.filter(({ state }) => state !== "failed").map(({ name }) => name),
      stopped_nodes: unreachable,
      members: [...members].sort((a, b) => (a.name < b.name ? -1 : 1)),
      conditions: [],
    },
    node: { version: "0.2.0", discovery: { strategy: "manual", enabled: false, failing: null } },
    why: { asked: [], findings: [] },
  };
  return new Map(Object.entries(documents).map(([name, body]) => [name, JSON.stringify(body)]));
}

/** A full history, then one event per second, which makes the page refresh at its highest rate. */
function streamEvents(response, members) {
  let seq = 0;
  const send = () => {
    const { name } = members[seq++ % members.length];
    const event = { at: new Date().toISOString(), seq, event: "member_joined", node: name };
    response.write(`data: ${JSON.stringify(event)}\n\n`);
  };
  while (seq < EVENTS) send();
  const timer = setInterval(send, 1000);
  response.on("close", () => clearInterval(timer));
}
