// The node's HTTP API: response types, requests and the event stream.

/**
 * @typedef {"alive" | "suspect" | "failed" | "left" | "absent" | "reaped"} State The page adds
 *   `absent`, for a node in `absent_nodes`, and `reaped`, for any other in the record of reaped members.
 *
 * @typedef {State | "maintenance" | "not-serving"} Mark A symbol, with its color.
 *
 * @typedef {object} Member
 * @property {string} name
 * @property {string} address
 * @property {State} state
 * @property {string} [not_serving] Why a running member is not serving. Later releases may add words.
 *   One that has failed or left keeps `maintenance`.
 * @property {string} [role] `voter`, `standby` or `worker`, if the node knows it.
 * @property {number} incarnation
 * @property {string} since
 * @property {number | null} rtt_ms
 * @property {string} version
 * @property {Record<string, string>} tags
 * @property {string[]} [leads] Its elections, which the page adds.
 *
 * @typedef {{name: string, incarnation: number, at: string, address?: string}} Reaped
 *
 * @typedef {{unreachable: string[]}} Partition
 *
 * @typedef {object} Cluster
 * @property {string} name
 * @property {string} id
 * @property {string} [identity]
 * @property {number} size
 * @property {boolean} quorum
 * @property {Partition | null} partition
 * @property {{voters: number, unreachable: string[]}} voting
 *
 * @typedef {object} Condition
 * @property {string} id
 * @property {string} severity
 * @property {string} title
 * @property {string} message
 * @property {string[]} [details]
 * @property {string} remedy
 *
 * @typedef {{name: string, holder: string, token: number}} Leader
 *
 * @typedef {{name: string, state: string, since: string, output: string, tags?: Record<string, string>}} Check
 *
 * @typedef {object} Status
 * @property {Cluster} cluster
 * @property {string} local
 * @property {Member[]} members
 * @property {string[]} [absent_nodes]
 * @property {{phase: string, uncertainty?: string | null}} [lifecycle]
 * @property {Report["maintenance"]} [maintenance]
 * @property {Leader[]} [leaders]
 * @property {Check[]} [checks]
 * @property {Condition[]} conditions
 *
 * @typedef {object} NodeDetails
 * @property {string} version
 * @property {{strategy: string, enabled: boolean}} discovery
 *
 * @typedef {object} ClusterEvent
 * @property {string} at
 * @property {string} event
 * @property {string} [node]
 * @property {boolean} [refused]
 * @property {string[]} [unreachable]
 * @property {number} [lasted_ms]
 * @property {number} [sides]
 * @property {string} [policy]
 * @property {number} [count]
 * @property {string} [name]
 * @property {number} [token]
 * @property {string} [reason] How a member's state of service has changed with its tags.
 * @property {string[]} [tags_set]
 * @property {string[]} [tags_removed]
 *
 * @typedef {object} Report
 * @property {Condition[]} conditions
 * @property {Check[]} checks
 * @property {{reason: string | null, since: string}} [maintenance]
 *
 * @typedef {object} Why
 * @property {Report} [report]
 * @property {string} [report_error]
 * @property {{name: string, error: string | null}[]} asked
 * @property {{at: string, node: string, finding: string, description: string}[]} findings
 *
 * @typedef {{killed: string[], cut_off: string[]}} DemoFaults
 */

const READ_TIMEOUT_MS = 8_000;
const COMMAND_TIMEOUT_MS = 120_000;
/** Three of the node's keep-alive intervals. */
const STREAM_TIMEOUT_MS = 45_000;

const NO_RESPONSE = "The node that serves this page did not respond.";
/** By kind. The node's own words for these are meant for its configuration and the command line. */
const TOKEN_PROBLEMS = new Map([
  ["missing-token", "Run `convoke dashboard` on the node for a link with its token."],
  ["wrong-token", "The token is wrong. Nothing has changed."],
  ["read-only-token", "This token is read-only. Nothing has changed. Enter the operator token."],
  ["service-token", "This token is for services. Nothing has changed. Enter the operator token."],
]);

/** The refusals of a command that has already taken effect. A browser may repeat a request by itself. */
const REPEATED = ["already-in-the-cluster", "not-in-a-cluster", "not-in-the-cluster"];

/** The last token that the node has accepted, but not as the operator's. */
let lesserToken = "";

/** An error response or, with the status 0, a command that got none. */
export class ApiError extends Error {
  /** @param {number} status @param {string} detail @param {string} kind The end of the problem's type. */
  constructor(status, detail, kind = "") {
    super(TOKEN_PROBLEMS.get(kind) ?? detail);
    this.status = status;
    this.kind = kind;
  }
}

/** Whether the request needs a token, or a different one. @param {unknown} error */
export function isDenied(error) {
  return error instanceof ApiError && (error.status === 401 || error.status === 403);
}

/** False if the token is missing, or known to allow no commands. @param {string} token */
export function mayOperate(token) {
  return token !== "" && token !== lesserToken;
}

/** Whether a command may have taken effect despite this error. @param {unknown} error */
export function isInconclusive(error) {
  if (!(error instanceof ApiError)) return false;
  // An error without a kind is that of a reverse proxy.
  return error.kind ? REPEATED.includes(error.kind) : error.status === 0 || error.status >= 500;
}

/** @param {unknown} error */
export function explain(error) {
  return error instanceof ApiError ? error.message : NO_RESPONSE;
}

/** @template T @param {string} path @param {string} token @returns {Promise<T>} */
export async function get(path, token) {
  const response = await send(path, token, { signal: AbortSignal.timeout(READ_TIMEOUT_MS) });
  return response.json();
}

/** @param {string} token @returns {Promise<Reaped[]>} */
export function listReaped(token) {
  return get("v1/members?forgotten=true", token);
}

/** The number of cluster-wide keys that the node has. @param {string} token */
export async function countKeys(token) {
  const options = { method: "HEAD", signal: AbortSignal.timeout(READ_TIMEOUT_MS) };
  const response = await send("v1/kv?owned=false&stale=true&limit=1", token, options);
  return Number(response.headers.get("X-Total-Count"));
}

/**
 * @param {string} path @param {string} token @param {object} body
 * @returns {Promise<{changed?: boolean, notes?: string[]}>}
 */
export async function post(path, token, body, timeoutMs = COMMAND_TIMEOUT_MS) {
  try {
    const response = await send(path, token, {
      method: "POST",
      headers: { "Content-Type": "application/json" },
      body: JSON.stringify(body),
      signal: AbortSignal.timeout(timeoutMs),
    });
    return await response.json();
  } catch (error) {
    if (error instanceof ApiError) throw error;
    throw new ApiError(0, `${NO_RESPONSE} The change may still happen.`);
  }
}

/**
 * Yields batches of events, starting with the node's history. `EventSource` cannot send a token.
 * @param {string} token
 * @param {AbortController} session Aborted if the stream falls silent.
 * @returns {AsyncGenerator<ClusterEvent[]>}
 */
export async function* events(token, session) {
  const options = { headers: { "Last-Event-ID": "0" }, signal: session.signal };
  const { body } = await send("v1/events?filter=membership,leader", token, options);
  if (!body) return;
  const reader = body.pipeThrough(new TextDecoderStream()).getReader();
  let partial = "";
  yield [];
  for (;;) {
    const watchdog = setTimeout(() => session.abort(), STREAM_TIMEOUT_MS);
    const { done, value } = await reader.read().finally(() => clearTimeout(watchdog));
    if (done) return;
    const lines = (partial + value).split("\n");
    partial = lines.pop() ?? "";
    const batch = lines.filter((line) => /^data: ?\{/.test(line));
    if (batch.length > 0) yield batch.map((line) => JSON.parse(line.slice("data:".length)));
  }
}

/** @param {string} path @param {string} token @param {RequestInit} options */
async function send(path, token, options) {
  const headers = new Headers(options.headers);
  // Shows the node that the request is same-origin, even if a proxy replaces the Host header.
  headers.set("X-Convoke-Dashboard", "1");
  if (token) headers.set("Authorization", `Bearer ${token}`);
  const response = await fetch(path, { ...options, headers, cache: "no-store" });
  if (token && response.headers.has("X-Convoke-Not-Operator")) lesserToken = token;
  if (response.ok) return response;
  // A reverse proxy's errors are not JSON.
  const problem = await response.json().catch(() => null);
  const detail = problem?.detail ?? `HTTP status ${response.status}.`;
  throw new ApiError(response.status, detail, problem?.type?.split(":").at(-1));
}
