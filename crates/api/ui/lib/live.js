// Live data: a view asks for what it needs each time it is drawn. The first request starts a task,
// and the first drawing that no longer asks ends it. So the page holds only what it shows.

import {Problem, get} from "./api.js";

/** @typedef {{state: any, isUsed: boolean, stop: () => void, wake: () => void}} Slot */

/** @type {Map<string, Slot>} */
const slots = new Map();
let draw = () => {};
let isDue = false;

/**
 * Sets the function that draws the page.
 * @param {() => void} drawPage
 */
export function drawWith(drawPage) {
  draw = drawPage;
  redraw();
}

/** Draws the page before the next frame. */
export function redraw() {
  if (isDue) return;
  isDue = true;
  requestAnimationFrame(() => {
    isDue = false;
    for (const slot of slots.values()) slot.isUsed = false;
    draw();
    for (const [key, slot] of slots) {
      if (slot.isUsed) continue;
      slot.stop();
      slots.delete(key);
    }
  });
}

/**
 * State that lives as long as each drawing asks for it.
 * @template T
 * @param {string} key
 * @param {T} initial
 * @returns {T}
 */
export function local(key, initial) {
  const slot = slots.get(key) || {state: initial, isUsed: true, stop() {}, wake() {}};
  slot.isUsed = true;
  slots.set(key, slot);
  return slot.state;
}

/**
 * Runs `task` again and again, while the page is visible and asks for `key`.
 * @template T
 * @param {string} key
 * @param {(publish: (value: T) => void, signal: AbortSignal, last: Live<T>) => Promise<number>} task
 *   Returns the pause before its next run, in milliseconds.
 * @returns {Live<T>}
 */
export function follow(key, task) {
  const isNew = !slots.has(key);
  /** @type {Live<T>} */
  const live = local(key, {});
  if (isNew) repeat(/** @type {Slot} */ (slots.get(key)), task);
  return live;
}

/**
 * @template T
 * @param {Slot} slot
 * @param {(publish: (value: T) => void, signal: AbortSignal, last: Live<T>) => Promise<number>} task
 */
async function repeat(slot, task) {
  const control = new AbortController();
  slot.stop = () => {
    control.abort();
    slot.wake();
  };
  /** @param {T} value */
  const publish = value => {
    Object.assign(slot.state, {value, error: undefined});
    redraw();
  };
  while (!control.signal.aborted) {
    let isWoken = false;
    slot.wake = () => void (isWoken = true);
    const pauseMs = await task(publish, control.signal, slot.state).catch(error => {
      if (control.signal.aborted) return 0;
      if (!(error instanceof Problem)) throw error;
      slot.state.error = error;
      redraw();
      // The node logs and counts each refusal.
      return error.status === 403 ? 60000 : 2000;
    });
    if (isWoken) continue;
    await new Promise(resolve => {
      const timer = setTimeout(() => document.hidden || resolve(null), pauseMs);
      slot.wake = () => resolve(clearTimeout(timer));
    });
  }
}

/**
 * The answer to a GET, repeated every `everyMs`. An answer that takes long is asked for less often.
 * @param {string} path
 * @param {number} everyMs
 * @returns {Live<any>}
 */
export function poll(path, everyMs = 2000) {
  return follow(path, async (publish, signal) => {
    const began = performance.now();
    publish(await get(path, signal));
    return Math.max(everyMs, 4 * (performance.now() - began));
  });
}

/**
 * Ends the pauses of the tasks whose keys begin with one of `prefixes`.
 * @param {string[]} prefixes
 */
export function refresh(...prefixes) {
  for (const [key, slot] of slots) {
    if (prefixes.some(prefix => key.startsWith(prefix))) slot.wake();
  }
}

/** Drops all that the page has loaded. */
export function forget() {
  for (const slot of slots.values()) slot.stop();
  slots.clear();
  redraw();
}

document.addEventListener("visibilitychange", () => document.hidden || refresh(""));
