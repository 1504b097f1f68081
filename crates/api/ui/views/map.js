// Map: the managers on an inner ring, joined to their leader, and the workers on rings around them.

import {h} from "../lib/dom.js";
import {toneOf} from "../lib/parts.js";
import {here, link, route} from "../lib/route.js";
import {cluster, isLeader, parts} from "../state/cluster.js";

const [WIDTH, HEIGHT] = [640, 340];
/** With more members, the workers have no labels. */
const LABELLED_MAX = 18;

/** @typedef {{member: Member, x: number, y: number, radius: number, hasLabel: boolean}} Place */

export function memberMap() {
  const all = [...cluster.members.values()].sort((a, b) => a.name.localeCompare(b.name) || (a.id < b.id ? -1 : 1));
  const [managers, workers] = ["manager", "worker"].map(role => all.filter(member => member.role === role));
  const inner = workers.length ? 0.42 : 0.72;
  const places = [
    ...ring(managers, managers.length > 1 ? inner : 0, managers.length > 9 ? 6 : 15, managers.length <= 9, 0),
    ...rings(workers, all.length <= LABELLED_MAX),
  ];
  const leader = places.find(place => isLeader(place.member.id));
  const raft = parts();
  const links = leader && places.filter(({member}) => ["voter", "learner"].includes(raft.get(member.id) || ""))
    .map(({member, x, y}) => h("line", {x1: leader.x, y1: leader.y, x2: x, y2: y, class: toneOf(member.state)}));
  const orbit = workers.length > 0 && all.length <= LABELLED_MAX && h("ellipse", {rx: WIDTH * 0.42, ry: HEIGHT * 0.39});
  // The table has the same links, for the keyboard and for screen readers.
  return h("svg.map", {viewBox: `${-WIDTH / 2} ${-HEIGHT / 2} ${WIDTH} ${HEIGHT}`, "aria-hidden": "true"},
    orbit, h("g", {}, links), places.map(dot));
}

/**
 * As many rings as the workers need, each with a share that fits its length.
 * @param {Member[]} workers
 * @param {boolean} hasLabels
 */
function rings(workers, hasLabels) {
  const amount = Math.ceil(Math.sqrt(workers.length / 22));
  const radius = hasLabels ? 10 : Math.min(8, 26 / amount);
  const scales = Array.from({length: amount}, (_, index) => (hasLabels ? 1 : 1.12) - 0.42 * index / amount);
  const total = scales.reduce((sum, scale) => sum + scale, 0);
  let share = 0;
  return scales.flatMap(scale => {
    const from = Math.round(workers.length * share / total);
    share += scale;
    return ring(workers.slice(from, Math.round(workers.length * share / total)), scale, radius, hasLabels, 0.5);
  });
}

/**
 * @param {Member[]} members
 * @param {number} scale
 * @param {number} radius Of each dot.
 * @param {boolean} hasLabel
 * @param {number} turn By how many places the ring is turned.
 * @returns {Place[]}
 */
function ring(members, scale, radius, hasLabel, turn) {
  return members.map((member, index) => {
    const angle = 2 * Math.PI * (index + turn) / members.length;
    const [x, y] = [Math.sin(angle) * scale * WIDTH * 0.42, -Math.cos(angle) * scale * HEIGHT * 0.39];
    return {member, x: Math.round(x), y: Math.round(y), radius, hasLabel};
  });
}

/** @param {Place} place */
function dot({member: {id, name, role, state}, x, y, radius, hasLabel}) {
  const {view, query} = route();
  const href = view === "members" ? here({id}) : link("members", {id});
  const arm = radius * 0.35;
  return h("a", {key: id, href, tabindex: -1, class: toneOf(state), transform: `translate(${x} ${y})`},
    h("title", {}, `${name}: ${isLeader(id) ? "leader" : role}, ${state}`),
    query.id === id && h("circle.chosen", {key: "chosen", r: radius + 6}),
    h("circle", {r: radius, class: isLeader(id) && "leader"}),
    isLeader(id) && radius > 10 && h("path.crown", {d: "M-7 5l-1-9 4.5 3.5 3.5-6.5 3.5 6.5 4.5-3.5-1 9z"}),
    state === "failed" && h("path.cross", {d: `M${-arm} ${-arm}L${arm} ${arm}M${-arm} ${arm}L${arm} ${-arm}`}),
    hasLabel && h("text", {y: y < -10 ? -radius - 8 : radius + 18}, name.length > 20 ? `${name.slice(0, 19)}…` : name));
}
