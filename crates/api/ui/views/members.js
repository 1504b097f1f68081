// Members: the table, the map, and why one member is in its state.

import {h} from "../lib/dom.js";
import {count, duration, matches, time} from "../lib/format.js";
import {poll} from "../lib/live.js";
import {
  badge, card, chips, closer, empty, facts, filter, heading, loaded, note, split, table, toneOf,
} from "../lib/parts.js";
import {here} from "../lib/route.js";
import {cluster, dashboards, isThisNode, nameOf, parts} from "../state/cluster.js";
import {memberMap} from "./map.js";
import {instancesOf} from "./services.js";

const STATES = ["failed", "suspect", "alive", "left"];

/** @param {Member} member */
const tags = member => Object.entries(member.tags).map(([key, value]) => `${key}=${value}`);

/** @param {Route} at */
export function members({query: {id, q = ""}}) {
  const raft = parts();
  /** @param {Member} member */
  const role = member => raft.get(member.id) || member.role;
  // Round trips change without an event.
  /** @type {Member[]} */
  const measured = (poll("/v1/members", 5000).value || {members: []}).members;
  const trips = new Map(measured.map(member => [member.id, member.rtt_ms]));
  /** @param {Member} member */
  const trip = member => (member.state === "alive" && trips.get(member.id)) || 0;
  const rows = [...cluster.members.values()]
    .filter(it => matches(q, [it.name, it.id, it.address, it.state, it.role, role(it), it.version, ...tags(it)]))
    .sort((a, b) => STATES.indexOf(a.state) - STATES.indexOf(b.state) || a.role.localeCompare(b.role) ||
      a.name.localeCompare(b.name));
  /** @type {import("../lib/parts.js").Column<Member>[]} */
  const columns = [
    {
      title: "Name",
      order: it => it.name,
      cell: it => [h("a.row", {href: here({id: it.id})}, it.name), isThisNode(it.id) && h("small", {}, "this node")],
    },
    {title: "State", order: it => STATES.indexOf(it.state), cell: it => badge(it.state)},
    {title: "Role", order: role, cell: it => (role(it) === "leader" ? badge("leader") : role(it))},
    {title: "Address", style: "mono roomy", order: it => it.address, cell: it => it.address},
    {title: "Version", style: "minor", order: it => it.version, cell: it => it.version},
    {title: "Round trip", style: "number minor", order: trip, cell: it => trip(it) > 0 && duration(trip(it))},
    {title: "Since", style: "number minor", order: it => it.since, cell: it => time(it.since)},
    {title: "Tags", style: "minor", cell: it => chips(tags(it))},
  ];
  const list = [
    card(null, null,
      table("members", columns, rows, it => ({key: it.id, isSelected: it.id === id})),
      cluster.members.size === 1 && empty("This node is alone", "Start another node, and it joins.", "dui run")),
    card(null, null, memberMap()),
  ];
  return [heading("Members", filter("Filter by name, state, role or tag")), split(list, id && details(id, role))];
}

/**
 * @param {string} id
 * @param {(member: Member) => string} role
 */
function details(id, role) {
  const member = cluster.members.get(id);
  const close = closer(here({id: ""}));
  if (!member) return card("Unknown member", close, note("This node does not list the member. It may be forgotten."));
  const [other] = member.state === "alive" ? dashboards(id) : [];
  /** @type {Live<Why>} */
  const why = poll(`/v1/members/${id}/why`);
  return [
    card(member.name, close, facts([
      ["State", [badge(member.state), ` since ${time(member.since)}`]],
      ["Role", member.role === role(member) ? member.role : `${member.role}, ${role(member)}`],
      ["Replication", ["voter", "learner"].includes(role(member)) && lag(id)],
      ["Address", h("code", {}, member.address)],
      ["Dashboard", other && h("a", {href: other.base}, other.host)],
      ["Version", member.version],
      ["Id", h("code", {}, id)],
      ["Tags", tags(member).length > 0 && chips(tags(member))],
    ])),
    card(`Why it is ${member.state}`, null, loaded(why, story)),
    instancesOf(id),
  ];
}

/** @param {string} id */
function lag(id) {
  /** @type {Live<{managers: {id: string, lag: number | null}[]}>} */
  const {value, error} = poll("/v1/managers:lag");
  if (!value && !error) return "…";
  const found = value && !error && value.managers.find(manager => manager.id === id);
  if (!found || found.lag === null) return "unknown";
  return found.lag ? `${count(found.lag, "record")} behind the leader` : "up to date";
}

/** @param {Why} why */
function story(why) {
  if (!why.story.length) return note("This node has seen no change of the member.");
  return h("ol.timeline", {}, [...why.story].reverse().map(({at, what, by, detail}) => h("li", {class: toneOf(what)},
    h("time", {datetime: at, title: at}, time(at)),
    h("span", {}, what.replace(/_/g, " "), by && `, says ${nameOf(by)}`, h("small.below", {}, detail)))));
}
