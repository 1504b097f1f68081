// Chart: one measure over the last minutes. Its axis begins at 0.

import {h} from "../lib/dom.js";
import {duration} from "../lib/format.js";
import {SPAN_MS} from "../state/samples.js";

const [WIDTH, HEIGHT] = [240, 56];
/** A young page shows a shorter time, so that its first samples are visible. */
const SPAN_MS_MIN = 20000;

/**
 * @param {string} title
 * @param {{at: number, value: number | null}[]} points
 * @param {(value: number) => string} format
 */
export function chart(title, points, format) {
  const last = points[points.length - 1];
  const peak = Math.max(0, ...points.map(point => point.value || 0));
  const span = Math.min(SPAN_MS, Math.max(SPAN_MS_MIN, last ? last.at - points[0].at : 0));
  // The line is broken where nothing was measured.
  /** @type {[x: number, y: number][][]} */
  const runs = [[]];
  for (const {at, value} of points) {
    if (value === null) runs.push([]);
    else runs[runs.length - 1].push([WIDTH * (1 - (last.at - at) / span), HEIGHT - (HEIGHT - 6) * value / (peak || 1)]);
  }
  const shapes = runs.filter(run => run.length).map(run => {
    const line = `M${run.map(point => point.map(it => it.toFixed(1))).join("L")}h0`;
    return [h("path.area", {d: `${line}V${HEIGHT}H${run[0][0].toFixed(1)}z`}), h("path.line", {d: line})];
  });
  return h("section.card.tile.chart", {"aria-label": title},
    h("h2", {}, title),
    h("p.figure", {}, last && last.value !== null ? format(last.value) : "–"),
    h("svg", {viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", "aria-hidden": "true"}, shapes),
    h("p.note", {}, h("span", {}, `last ${duration(span)}`), peak > 0 && h("span", {}, `peak ${format(peak)}`)));
}
