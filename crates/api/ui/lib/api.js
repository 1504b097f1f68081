// API: requests to the node that served the page. The token travels in a header, and is kept only in
// this tab's session storage. No cookie carries it, so no other site can make the browser use it.

const TOKEN = "dui-token";
const TIMEOUT_MS = 20000;
/** A node begins each stream with a message. After this silence, something on the way holds it back. */
const OPENING_MS_MAX = 4000;

/** A request has failed. The status is 0 if the node has not answered. */
export class Problem extends Error {
  /**
   * @param {number} status
   * @param {string} code
   * @param {string} detail
   */
  constructor(status, code, detail) {
    super(detail);
    this.status = status;
    this.code = code;
  }
}

const unreachable = () => new Problem(0, "unreachable", "the node does not answer");
const heldBack = () => new Problem(504, "held_back", "the node answers, but its stream of events does not arrive. " +
  "If there is a proxy, turn off its buffering (in nginx: proxy_buffering off)");

/** The link of `dui ui` brings a token. It must not stay in the address. */
function takeLogin() {
  const token = /^#login=([\w-]+)$/.exec(location.hash)?.[1];
  if (token) {
    setToken(token);
    history.replaceState(null, "", location.pathname);
  }
  return token;
}
takeLogin();
addEventListener("hashchange", () => takeLogin() && location.reload());

export const hasToken = () => sessionStorage.getItem(TOKEN) !== null;

/** @param {string | null} token */
export function setToken(token) {
  if (token === null) sessionStorage.removeItem(TOKEN);
  else sessionStorage.setItem(TOKEN, token);
}

/**
 * A path with a query. Parameters without a value are left out.
 * @param {string} path
 * @param {Record<string, string | number | null | undefined>} parameters
 */
export function withQuery(path, parameters) {
  const pairs = Object.entries(parameters).filter(([, value]) => value || value === 0);
  const query = new URLSearchParams(pairs.map(([name, value]) => [name, String(value)])).toString();
  return query ? `${path}?${query.replace(/%2F/g, "/")}` : path;
}

/**
 * @typedef {object} Options
 * @property {AbortSignal} [signal]
 * @property {Record<string, string>} [headers]
 * @property {Uint8Array} [bytes] The body.
 * @property {unknown} [json] The body.
 * @property {number} [timeoutMs]
 */

/**
 * @param {string} method
 * @param {string} path
 * @param {Options} options
 */
async function send(method, path, {signal, headers, bytes, json}) {
  const token = sessionStorage.getItem(TOKEN);
  // The path is relative, so that a proxy can serve the node under a prefix.
  const response = await fetch(`..${path}`, {
    method,
    signal,
    cache: "no-store",
    headers: {
      ...(token && {authorization: `Bearer ${token}`}),
      ...(json !== undefined && {"content-type": "application/json"}),
      ...headers,
    },
    body: json === undefined ? bytes : JSON.stringify(json),
  });
  if (response.ok || response.status === 304) return response;
  // Etcd's routes call the detail `message`. A proxy's error is no JSON at all.
  const told = await response.json().catch(() => ({}));
  if (!told.code && [502, 504].includes(response.status)) throw new Error("the node has not answered the proxy");
  const detail = told.code === "no_leader" ? "there is no leader" :
    told.detail || told.message || `the answer has the status ${response.status}`;
  throw new Problem(response.status, String(told.code), detail.replace(/^etcdserver: /, ""));
}

/**
 * Sends a request. Returns its JSON, or its text if it is none, or `undefined` for "not modified".
 * @param {string} method
 * @param {string} path
 * @param {Options} options
 * @returns {Promise<any>}
 */
export async function request(method, path, options = {}) {
  const control = new AbortController();
  const abort = () => control.abort();
  const timer = setTimeout(abort, options.timeoutMs || TIMEOUT_MS);
  if (options.signal) options.signal.addEventListener("abort", abort);
  if (options.signal && options.signal.aborted) abort();
  try {
    const response = await send(method, path, {...options, signal: control.signal});
    const text = await response.text();
    if (response.status === 304) return undefined;
    return (response.headers.get("content-type") || "").includes("json") ? JSON.parse(text) : text;
  } catch (error) {
    if (error instanceof Problem) throw error;
    if (method === "GET") throw unreachable();
    throw new Problem(0, "unreachable", "the node has not answered, so the change may or may not be made");
  } finally {
    clearTimeout(timer);
    if (options.signal) options.signal.removeEventListener("abort", abort);
  }
}

/**
 * @param {string} path
 * @param {AbortSignal} [signal]
 */
export const get = (path, signal) => request("GET", path, {signal});

/**
 * Reads Server-Sent Events until the stream ends, which is an error. `EventSource` cannot send a token.
 * @param {string} path
 * @param {AbortSignal} signal Abort it after the error, to close the connection.
 * @param {(name: string, data: any) => void} handle The first event is `open`, without data.
 * @returns {Promise<never>}
 */
export async function watch(path, signal, handle) {
  /** @param {unknown} error */
  const fail = error => Promise.reject(error instanceof Problem ? error : unreachable());
  const response = await promptly(send("GET", path, {signal}), signal).catch(fail);
  const reader = /** @type {ReadableStream} */ (response.body).pipeThrough(new TextDecoderStream()).getReader();
  let [rest, isOpen] = ["", false];
  for (;;) {
    const {value} = await (isOpen ? reader.read() : promptly(reader.read(), signal)).catch(fail);
    if (value === undefined) throw unreachable();
    const messages = (rest + value).split("\n\n");
    rest = messages.pop() || "";
    for (const message of messages) {
      if (!isOpen) handle("open", null);
      isOpen = true;
      const lines = message.split("\n");
      const [name, data] = ["event:", "data:"].map(field => lines.find(line => line.startsWith(field)));
      if (name && data) handle(name.slice(6).trim(), JSON.parse(data.slice(5)));
    }
  }
}

/**
 * Waits for a part of a stream's opening. Fails if the part is late although the node answers a later request.
 * @template T
 * @param {Promise<T>} part
 * @param {AbortSignal} signal
 * @returns {Promise<T>}
 */
function promptly(part, signal) {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => get("/v1/status", signal).then(heldBack).then(reject, reject), OPENING_MS_MAX);
    part.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}
