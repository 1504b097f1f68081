// Samples: the last minutes of a few metrics of this node.

import {get} from "../lib/api.js";
import {follow} from "../lib/live.js";

export const SPAN_MS = 120000;
const EVERY_MS = 2000;

/** @typedef {{at: number, counters: Record<keyof typeof COUNTERS, number>}} Sample */

/** Each counter is the sum of the series whose lines begin with this text. */
const COUNTERS = {
  requests: "dui_http_requests_total",
  writes: 'dui_http_request_seconds_count{kind="write"}',
  writeSeconds: 'dui_http_request_seconds_sum{kind="write"}',
  trips: "dui_round_trip_seconds_count",
  tripSeconds: "dui_round_trip_seconds_sum",
};

/** @returns {Sample[]} The oldest first. */
export function samples() {
  /** @type {Live<Sample[]>} */
  const live = follow("samples", async (publish, signal, last) => {
    /** @type {string[]} */
    const lines = (await get("/metrics", signal)).split("\n");
    const sums = Object.entries(COUNTERS).map(([name, start]) => {
      const series = lines.filter(line => line.startsWith(start));
      return [name, series.reduce((sum, line) => sum + Number(line.slice(line.lastIndexOf(" "))), 0)];
    });
    const at = performance.now();
    const kept = (last.value || []).filter(sample => at - sample.at <= SPAN_MS + EVERY_MS);
    publish([...kept, {at, counters: Object.fromEntries(sums)}]);
    return EVERY_MS;
  });
  return live.value || [];
}

/**
 * How much one counter has grown between samples, divided by the growth of another or by the seconds.
 * @param {keyof typeof COUNTERS} counter
 * @param {keyof typeof COUNTERS} [divisor]
 * @returns {{at: number, value: number | null}[]} `null` if nothing was measured.
 */
export function rates(counter, divisor) {
  const all = samples();
  return all.slice(1).map((sample, index) => {
    const before = all[index];
    const growth = sample.counters[counter] - before.counters[counter];
    const per = divisor ? sample.counters[divisor] - before.counters[divisor] : (sample.at - before.at) / 1000;
    // Counters begin at 0 again when the node restarts.
    return {at: sample.at, value: growth >= 0 && per > 0 ? growth / per : null};
  });
}
