// Timeline: the joins, failures, elections and changes of instances that this node has seen, the newest first.

import {h} from "../lib/dom.js";
import {matches, time} from "../lib/format.js";
import {poll} from "../lib/live.js";
import {empty, loaded, note, paged, toneOf} from "../lib/parts.js";
import {link} from "../lib/route.js";
import {cluster} from "../state/cluster.js";

/** @type {Record<string, string>} */
const PHRASES = {
  joined: "joined",
  alive: "is alive again",
  suspect: "is suspected",
  failed: "failed",
  left: "left",
  forgotten: "is forgotten",
  leader: "became the leader",
  no_leader: "There is no leader",
  instance_passing: "has an instance that passes",
  instance_warning: "has an instance that warns",
  instance_critical: "has an instance that is critical",
  instance_removed: "has removed an instance",
};

/** @param {number} [newest] Show only so many. */
export function timeline(newest, filter = "") {
  /** @type {Live<{events: Moment[]}>} */
  const live = poll("/v1/timeline", 10000);
  return loaded(live, ({events}) => {
    if (!events.length) return empty("Nothing has happened yet", "Start another node, and it joins.", "dui run");
    const shown = events.filter(it => matches(filter, [it.kind, it.name || "", it.detail])).reverse().slice(0, newest);
    if (!shown.length) return note("Nothing matches the filter.");
    return paged(`timeline ${filter}`, shown, page => h("ol.timeline", {}, page.map(moment)));
  });
}

/** @param {Moment} event */
function moment({sequence, at, kind, id, name, detail}) {
  const who = id && cluster.members.has(id) ? h("a", {href: link("members", {id})}, name) : name;
  return h("li", {key: sequence, class: toneOf(kind.replace("instance_", ""))},
    h("time", {datetime: at, title: at}, time(at)),
    h("span", {}, who, who && " ", PHRASES[kind] || kind, detail && h("small", {}, detail)));
}
