// Services: their instances, the checks of each, and maintenance.

import {request, withQuery} from "../lib/api.js";
import {ask, complain, tell} from "../lib/dialog.js";
import {h} from "../lib/dom.js";
import {count, matches, sentence, shellWord} from "../lib/format.js";
import {follow} from "../lib/live.js";
import {
  badge, button, card, chips, closer, command, empty, facts, filter, heading, loaded, note, notice, split, table,
  toneOf,
} from "../lib/parts.js";
import {here, link} from "../lib/route.js";
import {dashboards, isThisNode} from "../state/cluster.js";
import {mayChangeService} from "../state/rights.js";

const STATES = ["critical", "warning", "maintenance", "passing"];

/** @typedef {{name: string, instances: Instance[]}} Service */

/** @param {Instance} it */
const stateOf = it => (it.maintenance === null ? it.status : "maintenance");
/** @param {Instance} it */
const keyOf = it => `${it.node_id}/${it.id}`;
/** @param {Instance} it */
const addressOf = it => (it.address.includes(":") ? `[${it.address}]` : it.address) + (it.port ? `:${it.port}` : "");

/** @param {Route} at */
export function services({query: {name, instance, q = ""}}) {
  if (!name) {
    return [
      heading("Services", filter("Filter by name or tag")),
      card(null, null, loaded(instances("/v1/services"), all => catalog(all.instances, q))),
    ];
  }
  return [
    h("a.back", {href: link("services")}, "All services"),
    heading(name, filter("Filter by id, node, state or tag")),
    loaded(instances(`/v1/services/${encodeURIComponent(name)}`), all => service(name, all.instances, instance, q)),
  ];
}

/**
 * The card with the instances of one member.
 * @param {string} id
 */
export function instancesOf(id) {
  /** @type {import("../lib/parts.js").Column<Instance>[]} */
  const columns = [
    {title: "Instance", cell: it => h("a", {href: link("services", {name: it.name, instance: keyOf(it)})}, it.id)},
    {title: "Service", cell: it => it.name},
    {title: "State", cell: it => badge(stateOf(it))},
  ];
  return card("Instances", null, loaded(instances("/v1/services"), all => {
    const own = all.instances.filter(it => it.node_id === id);
    return own.length ? table("instances of a member", columns, own, it => ({key: keyOf(it)})) : note("It has none.");
  }));
}

/**
 * Follows a list with blocking requests.
 * @param {string} path
 * @returns {Live<{instances: Instance[], index: number}>}
 */
function instances(path) {
  return follow(path, async (publish, signal, {value, error}) => {
    const index = value && !error ? value.index : null;
    const list = await request("GET", withQuery(path, {index, wait: "30s"}), {signal, timeoutMs: 50000});
    publish(list);
    // A large catalog changes all the time, and each answer has all of it.
    return 50 + list.instances.length / 4;
  });
}

/**
 * @param {Instance[]} all
 * @param {string} q
 */
function catalog(all, q) {
  if (!all.length) {
    return empty("No services yet", "Run a program as an instance. Every node then finds it by DNS.",
      "dui service run web --port 8080 -- python3 -m http.server 8080");
  }
  /** @type {Map<string, Service>} */
  const byName = new Map();
  for (const it of all) {
    const found = byName.get(it.name.toLowerCase()) || {name: it.name, instances: []};
    found.instances.push(it);
    byName.set(it.name.toLowerCase(), found);
  }
  /** @param {Service} it */
  const tags = it => [...new Set(it.instances.flatMap(instance => instance.tags))].sort();
  /** @param {Service} it */
  const serving = it => it.instances.filter(instance => instance.status !== "critical").length;
  /** @param {Service} it */
  const opener = ({name}) => h("a.row", {href: link("services", {name})}, name);
  /** @type {import("../lib/parts.js").Column<Service>[]} */
  const columns = [
    {title: "Service", order: it => it.name, cell: opener},
    {title: "Instances", order: it => it.instances.length, cell: it => h("span.chips", {}, tally(it.instances))},
    {
      title: "Serving",
      style: "minor",
      order: it => serving(it) / it.instances.length,
      cell: it => [bar(it.instances), `${serving(it)} of ${it.instances.length}`],
    },
    {title: "Tags", style: "minor", cell: it => chips(tags(it).slice(0, 8))},
  ];
  const rows = [...byName.values()].filter(it => !q || matches(q, [it.name, ...tags(it)]));
  return table("services", columns, rows, it => ({key: it.name}));
}

/**
 * @param {Instance[]} all
 * @returns {[state: string, amount: number][]}
 */
const amounts = all => STATES.map(state => [state, all.filter(it => stateOf(it) === state).length]);

/** @param {Instance[]} all */
const tally = all => amounts(all).map(([state, amount]) => amount > 0 && badge(state, `${amount} ${state}`));

/** @param {Instance[]} all */
function bar(all) {
  let x = 0;
  return h("svg.bar", {viewBox: `0 0 ${all.length} 1`, preserveAspectRatio: "none", "aria-hidden": "true"},
    amounts(all).reverse().map(([state, width]) => {
      x += width;
      return h("rect", {x: x - width, width, height: 1, class: toneOf(state)});
    }));
}

/**
 * @param {string} name
 * @param {Instance[]} all
 * @param {string | undefined} selected
 * @param {string} q
 */
function service(name, all, selected, q) {
  if (!all.length) {
    const filling = `dui service register ${shellWord(name)} --port 8080`;
    return card(null, null, empty("No instances", "No node has an instance of this service.", filling));
  }
  /** @type {import("../lib/parts.js").Column<Instance>[]} */
  const columns = [
    {title: "Instance", order: it => it.id, cell: it => h("a.row", {href: here({instance: keyOf(it)})}, it.id)},
    {title: "State", order: it => STATES.indexOf(stateOf(it)), cell: it => badge(stateOf(it))},
    {title: "Node", order: it => it.node, cell: it => it.node},
    {title: "Address", style: "mono roomy", order: addressOf, cell: addressOf},
    {title: "Why", style: "minor", cell: it => it.why},
    {title: "Tags", style: "minor", cell: it => chips(it.tags)},
  ];
  const rows = all.filter(it => matches(q, [it.id, it.node, addressOf(it), stateOf(it), ...it.tags]))
    .sort((a, b) => STATES.indexOf(stateOf(a)) - STATES.indexOf(stateOf(b)) || a.node.localeCompare(b.node));
  const chosen = all.find(it => keyOf(it) === selected);
  const list = table("instances", columns, rows, it => ({key: keyOf(it), isSelected: it === chosen}));
  return split(card(count(all.length, "instance"), tally(all), list), chosen && details(chosen));
}

/** @param {Instance} it */
function details(it) {
  const meta = Object.entries(it.meta).map(([key, value]) => `${key}=${value}`);
  return [
    card(it.id, closer(here({instance: ""})),
      it.why && notice(toneOf(stateOf(it)), sentence(it.why)),
      facts([
        ["State", badge(stateOf(it))],
        ["Node", h("a", {href: link("members", {id: it.node_id})}, it.node)],
        ["Address", h("code", {}, addressOf(it))],
        ["Weight", it.weight],
        ["Tags", it.tags.length > 0 && chips(it.tags)],
        ["Metadata", meta.length > 0 && chips(meta)],
      ])),
    card("Checks", null,
      !it.checks.length && note("Without a check, the instance is healthy while its node is up."),
      it.checks.map(({id, kind, status, reason}) => h("div.issue", {key: id},
        h("h3", {}, badge(status), id, h("small", {}, kind)), reason && h("p", {}, reason)))),
    mayChangeService(it.name.toLowerCase()) && card("Maintenance", null, maintenance(it)),
  ];
}

/** @param {Instance} it */
function maintenance(it) {
  if (!isThisNode(it.node_id)) {
    const [other] = dashboards(it.node_id);
    return [
      note("Only its own node can change an instance. ",
        other && h("a", {href: other.base + location.hash}, `Open it at ${other.name}`), other ? ", or run" : "Run",
        " there:"),
      command(`dui service maintenance ${shellWord(it.id)}${it.maintenance === null ? "" : " --off"}`),
    ];
  }
  const path = `/v1/instances/${encodeURIComponent(it.id)}/maintenance`;
  const begin = async () => {
    const form = await ask(`Begin the maintenance of ${it.id}?`, [
      h("p", {}, "The instance leaves all answers by DNS, and gets no new requests."),
      h("label", {}, "Reason", h("input", {name: "reason", maxlength: 200})),
    ], "Begin maintenance", "primary");
    if (!form) return;
    await request("PUT", withQuery(path, {reason: String(form.get("reason"))}));
    tell("good", `${it.id} is in maintenance.`);
  };
  const end = async () => {
    const {maintenance: ofNode} = await request("DELETE", path);
    if (ofNode === null) tell("good", `The maintenance of ${it.id} has ended.`);
    else tell("bad", `${it.id} stays in maintenance, because its whole node is.`);
  };
  const [text, act] = it.maintenance === null ? ["Begin maintenance…", begin] : ["End maintenance", end];
  return h("div.tools.padded", {}, button(text, () => act().catch(complain), {key: "maintenance"}));
}
