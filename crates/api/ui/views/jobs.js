// Jobs: the last runs under `dui lock --cooldown`, from the entries `NAME.runs`.

import {get, withQuery} from "../lib/api.js";
import {h} from "../lib/dom.js";
import {duration, matches, number, time, visible} from "../lib/format.js";
import {follow} from "../lib/live.js";
import {badge, card, empty, loaded, note, paged, table} from "../lib/parts.js";
import {liveRights, readable} from "../state/rights.js";

/**
 * @typedef {{host: string, token: number, start: string, state: string, duration_ms: unknown, exit_code: unknown}} Run
 * @typedef {{runs: Run[], last_success_ms: number}} Runs
 */

const SUFFIX = ".runs";
const JOBS_MAX = 1000;

/** @type {import("../lib/parts.js").Column<Run>[]} */
const COLUMNS = [
  {title: "Result", cell: result},
  {title: "Host", cell: it => visible(it.host)},
  {title: "Start", style: "number", cell: it => time(it.start)},
  {title: "Duration", style: "number minor",
    cell: ({duration_ms: ms}) => (typeof ms === "number" ? duration(ms) : "–")},
];

/** @param {string} q */
export function jobs(q) {
  return loaded(liveRights(), () => loaded(names(), all => {
    if (!all.length) {
      return card(null, null, empty("No job has run", "Run a command on only one of several hosts:",
        "dui lock nightly --cooldown 1h -- true"));
    }
    const shown = all.filter(name => matches(q, [name]));
    return [
      shown.length ? paged(`jobs ${q}`, shown, page => page.map(job), 10) : note("Nothing matches the filter."),
      all.length === JOBS_MAX && note(`These are the first ${number(JOBS_MAX)}. “dui locks NAME” shows any job.`),
    ];
  }));
}

/** @returns {Live<string[]>} */
function names() {
  const {prefixes} = readable() || {prefixes: [""]};
  return follow(`jobs ${JSON.stringify(prefixes)}`, async (publish, signal) => {
    const began = performance.now();
    const keys = [];
    for (const prefix of prefixes) {
      let cursor = null;
      do {
        const path = withQuery("/v1/consistent:keys", {prefix, contains: SUFFIX, limit: 1000, cursor});
        /** @type {KeyList} */
        const list = await get(path, signal);
        keys.push(...list.keys.filter(key => key.endsWith(SUFFIX)));
        cursor = list.cursor;
      } while (cursor && keys.length < JOBS_MAX);
    }
    publish(keys.slice(0, JOBS_MAX).map(key => key.slice(0, -SUFFIX.length)));
    // The search visits every key, so a large store is searched rarely.
    return Math.max(3000, 100 * (performance.now() - began));
  });
}

/** @param {string} name */
function job(name) {
  /** @type {Live<Runs | null>} */
  const live = follow(`job ${name}`, async (publish, signal) => {
    publish(await judged(name, signal));
    return 3000;
  });
  const {value} = live;
  const success = value && `Last success: ${value.last_success_ms ? time(value.last_success_ms) : "none"}`;
  return card(visible(name), h("small", {}, success), loaded(live, it => {
    if (!it) return note(`The entry ${visible(name)}${SUFFIX} is no record of runs.`);
    return h("div.even", {}, table(`runs ${name}`, COLUMNS, it.runs, run => ({key: String(it.runs.indexOf(run))})));
  }));
}

/**
 * The runs of a job. One is lost if it runs both before and after a moment at which it lacks the lock.
 * @param {string} name
 * @param {AbortSignal} signal
 */
async function judged(name, signal) {
  const before = await read(name, signal);
  const running = before ? before.runs.filter(it => it.state === "running").map(it => it.token) : [];
  if (!running.length) return before;
  /** @type {LockQueue} */
  const {holders, waiting} = await get(`/v1/locks/${encodeURIComponent(name)}`, signal);
  const gone = running.filter(token => ![...holders, ...waiting].some(it => it.token === token));
  const after = gone.length ? await read(name, signal) : before;
  for (const run of after ? after.runs : []) {
    if (run.state === "running" && gone.includes(run.token)) run.state = "lost";
  }
  return after;
}

/**
 * @param {string} name
 * @param {AbortSignal} signal
 * @returns {Promise<Runs | null>} `null` if another program has written the entry.
 */
async function read(name, signal) {
  const {value} = await get(withQuery("/v1/consistent", {key: name + SUFFIX}), signal);
  try {
    /** @type {Runs} */
    const record = JSON.parse(value);
    const hasTexts = record.runs.every(it => [it.host, it.start, it.state].every(text => typeof text === "string"));
    return hasTexts && typeof record.last_success_ms === "number" ? record : null;
  } catch (_) {
    return null;
  }
}

/** @param {Run} run */
function result({state, exit_code}) {
  if (typeof exit_code === "number") return badge(exit_code ? "failed" : "passing", `exit code ${exit_code}`);
  return badge(state === "running" ? "info" : "failed", visible(state));
}
