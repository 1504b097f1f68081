// Events: what has happened to the cluster, and what programs have published.

import {get, watch} from "../lib/api.js";
import {h} from "../lib/dom.js";
import {matches, time, visible} from "../lib/format.js";
import {follow} from "../lib/live.js";
import {card, empty, filter, heading, loaded, note, table, tabs} from "../lib/parts.js";
import {link} from "../lib/route.js";
import {summary} from "../lib/value.js";
import {nameOf} from "../state/cluster.js";
import {timeline} from "./timeline.js";

/** As many as a node keeps. */
const EVENTS_MAX = 1024;

/** @typedef {{version: string, at: string, origin: string, name: string, text: string}} Row */

/** @param {Route} at */
export function events({tab, query: {q = ""}}) {
  const isPublished = tab === "published";
  return [
    heading("Events",
      tabs([["Cluster", link("events"), !isPublished], ["Published", link("events/published"), isPublished]]),
      filter("Filter")),
    note(isPublished ? "The last events that programs have published." : "What this node has seen since it started."),
    card(null, null, isPublished ? published(q) : timeline(undefined, q)),
  ];
}

/** @param {string} q */
function published(q) {
  /** @type {import("../lib/parts.js").Column<Row>[]} */
  const columns = [
    {title: "Time", style: "number", cell: it => h("time", {datetime: it.at, title: it.at}, time(it.at))},
    {title: "Name", cell: it => h("strong", {}, visible(it.name))},
    {title: "From", style: "minor", cell: it => nameOf(it.origin)},
    {title: "Payload", style: "mono wide", cell: it => it.text},
  ];
  return loaded(follow("events", followEvents), all => {
    if (!all.size) return empty("No events yet", "An event reaches every node:", "dui event deploy v2");
    const rows = [...all.values()].filter(it => matches(q, [it.name, nameOf(it.origin), it.text]));
    return table("events", columns, rows.sort((a, b) => (a.version < b.version ? 1 : -1)), it => ({key: it.version}));
  });
}

/**
 * Opens the stream before it asks for the past events, so that none is missed.
 * @param {(rows: Map<string, Row>) => void} publish
 * @param {AbortSignal} signal
 * @returns {Promise<number>}
 */
async function followEvents(publish, signal) {
  /** @type {Map<string, Row>} */
  const rows = new Map();
  /** @param {UserEvent[]} all */
  const add = all => {
    for (const {version, at, origin, name, payload, payload_base64} of all) {
      rows.set(version, {version, at, origin, name, text: summary({value: payload, value_base64: payload_base64})});
      if (rows.size > EVENTS_MAX) rows.delete(rows.keys().next().value);
    }
    publish(rows);
  };
  const control = new AbortController();
  const end = () => control.abort();
  signal.onabort = end;
  document.addEventListener("visibilitychange", end);
  try {
    return await new Promise((_, reject) => watch("/v1/watch?events=", control.signal, (name, data) => {
      if (name === "user_event") add([data]);
      if (name === "open" || name === "reset") get("/v1/events", signal).then(list => add(list.events), reject);
    }).catch(reject));
  } finally {
    end();
    document.removeEventListener("visibilitychange", end);
  }
}
