// Locks, elections and leases, with their holders and waiters.

import {h} from "../lib/dom.js";
import {count, duration, matches, number, time, visible} from "../lib/format.js";
import {poll} from "../lib/live.js";
import {
  badge, card, closer, empty, facts, filter, heading, loaded, note, paged, split, table, tabs,
} from "../lib/parts.js";
import {here, link} from "../lib/route.js";
import {summary} from "../lib/value.js";
import {jobs} from "./jobs.js";

const QUEUES = {
  locks: {
    holder: "holder",
    empty: empty("No lock is held", "Run a command while it holds a lock:", "dui lock nightly -- sleep 60"),
  },
  elections: {
    holder: "leader",
    empty: empty("No elections", "Run a command while it leads:", "dui elect scheduler -- sleep 60"),
  },
};

/** @param {Route} at */
export function locks({tab, query: {id, q = ""}}) {
  const shown = tab === "jobs" || tab === "elections" || tab === "leases" ? tab : "locks";
  const titles = {locks: "Locks", jobs: "Jobs", elections: "Elections", leases: "Leases"};
  return [
    heading(titles[shown],
      tabs(Object.entries(titles).map(([name, title]) => [title, link(`locks/${name}`), name === shown])),
      filter(shown === "leases" ? "Filter by id" : "Filter by name")),
    shown === "jobs" ? jobs(q)
      : shown === "leases" ? split(card(null, null, leases(id, q)), id && lease(id)) : queues(shown, q),
  ];
}

/**
 * @param {"locks" | "elections"} kind
 * @param {string} q
 */
function queues(kind, q) {
  /** @type {Live<Record<string, LockQueue[]>>} */
  const live = poll(`/v1/${kind}`, 1000);
  return loaded(live, ({[kind]: all}) => {
    if (!all.length) return card(null, null, QUEUES[kind].empty);
    const shown = all.filter(it => matches(q, [it.name]));
    if (!shown.length) return note("Nothing matches the filter.");
    return paged(`${kind} ${q}`, shown, page => page.map(it => queue(it, QUEUES[kind].holder)), 20);
  });
}

/**
 * @param {LockQueue} it
 * @param {string} holder The word for who is first.
 */
function queue({name, holders, waiting, waiting_count}, holder) {
  /** Any key under NAME/ stands in the queue. That of a client ends with its lease, or its negative. */
  const isStray = (/** @type {LockPlace} */ it) => it.key.startsWith(`${name}/`) &&
    !it.key.startsWith(`${name}/-`) && it.key.slice(name.length + 1).padStart(16, "0") !== it.lease;
  const place = (/** @type {LockPlace} */ it) => holders.includes(it) ? holder : `waiter ${waiting.indexOf(it) + 1}`;
  /** @type {import("../lib/parts.js").Column<LockPlace>[]} */
  const columns = [
    {title: "Place", cell: it => badge(isStray(it) ? "blocks" : place(it))},
    {title: "Client", cell: it => isStray(it) ? `none: move the key ${visible(it.key)} elsewhere` : summary(it) || "–"},
    {title: "Fencing token", style: "number", cell: it => it.token},
    {title: "Since", style: "number minor", cell: it => time(it.since)},
    {title: "Lease", style: "mono minor", cell: it => h("a", {href: link("locks/leases", {id: it.lease})}, it.lease)},
  ];
  return card(visible(name), h("small", {}, `${number(waiting_count)} waiting`),
    h("div.even", {}, table(`queue ${name}`, columns, [...holders, ...waiting], it => ({key: it.key}), 10)));
}

/**
 * @param {string} id
 * @returns {Live<Lease>}
 */
const leaseOf = id => poll(`/v1/leases/${encodeURIComponent(id)}`, 3000);

/**
 * @param {string | undefined} selected
 * @param {string} q
 */
function leases(selected, q) {
  /** @type {Live<{leases: string[]}>} */
  const live = poll("/v1/leases");
  /** @type {(show: (it: Lease) => Content) => (id: string) => Content} */
  const detail = show => id => {
    const {value, error} = leaseOf(id);
    return value && !error && show(value);
  };
  /** @type {import("../lib/parts.js").Column<string>[]} */
  const columns = [
    {title: "Lease", style: "mono", cell: id => h("a.row", {href: here({id})}, id)},
    {title: "Ends in", cell: detail(remaining)},
    {title: "Keys", style: "number", cell: detail(it => number(it.key_count))},
    {title: "First key", style: "mono minor", cell: detail(it => visible(it.keys[0] || ""))},
  ];
  return loaded(live, all => {
    if (!all.leases.length) {
      return empty("No leases", "Keys on a lease vanish when nobody renews it:", "dui lease grant 10m");
    }
    // The node sorts by expiry, so each renewal would move a row.
    const ids = all.leases.filter(id => id.includes(q.trim())).sort();
    return table("leases", columns, ids, id => ({key: id, isSelected: id === selected}), 15);
  });
}

/** @param {Lease} it */
function remaining({remaining_ms, ttl_ms}) {
  return [h("meter", {value: remaining_ms / Math.max(ttl_ms, 1)}), `${duration(remaining_ms)} of ${duration(ttl_ms)}`];
}

/** @param {string} id */
function lease(id) {
  const live = leaseOf(id);
  const hasEnded = live.error && live.error.code === "unknown_lease";
  return card(h("code", {}, id), closer(here({id: ""})), hasEnded ? note("The lease has ended.") : loaded(live, it => [
    facts([["Ends in", remaining(it)], ["Holds", count(it.key_count, "key")]]),
    h("div.tree", {}, h("ul", {}, it.keys.map(key => {
      return h("li", {key}, h("a", {href: link("entries/consistent", {key})}, visible(key)));
    }))),
    it.key_count > it.keys.length && note(`These are the first ${it.keys.length}.`),
  ]));
}
