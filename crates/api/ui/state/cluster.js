// Cluster: the members and the leader, from one stream of events, and whether that stream works.

import {Problem, request, watch, withQuery} from "../lib/api.js";
import {follow, poll, redraw, refresh} from "../lib/live.js";

/** A node that needs longer for its status counts as gone. Its stream alone could be silent for 15 s. */
const STATUS_MS_MAX = 5000;
/** In a larger cluster, only the managers are asked for their addresses. */
const SMALL_CLUSTER = 16;

/**
 * @typedef {object} Cluster
 * @property {Map<string, Member>} members
 * @property {Leader | null} leader
 * @property {NodeStatus | null} node The node that serves the page.
 * @property {Problem | null} trouble Why the data is old, if it is.
 * @property {number} heardAt When the data was last known to be current.
 */

/** @type {Cluster} */
export const cluster = {members: new Map(), leader: null, node: null, trouble: null, heardAt: 0};

let stream = new AbortController();

/** Keeps `cluster` up to date while each drawing calls it. */
export function followCluster() {
  follow("stream", async (_, signal) => {
    // A browser has six connections to a node, for all its tabs. So a hidden tab has no stream.
    if (document.hidden) return 0;
    const control = (stream = new AbortController());
    signal.onabort = () => control.abort();
    await watch("/v1/watch?members=true&leader=true", control.signal, handle).catch(error => {
      if (!(error instanceof Problem)) throw error;
      if (!signal.aborted && !document.hidden) cluster.trouble = error;
    });
    control.abort();
    redraw();
    return 500;
  });
  follow("status", async (publish, signal) => {
    try {
      cluster.node = await request("GET", "/v1/status", {signal, timeoutMs: STATUS_MS_MAX});
    } catch (error) {
      if (!signal.aborted) stream.abort();
      throw error;
    }
    if (!cluster.trouble) cluster.heardAt = Date.now();
    publish(null);
    return 2000;
  });
}

/** Drops what the last user of this tab has seen. */
export function forgetCluster() {
  Object.assign(cluster, {members: new Map(), leader: null, node: null, trouble: null});
}

/**
 * @param {string} name
 * @param {any} data
 */
function handle(name, data) {
  cluster.heardAt = Date.now();
  if (name === "reset") {
    cluster.members = new Map(data.members.map((/** @type {Member} */ member) => [member.id, member]));
    if (cluster.trouble) refresh("");
    cluster.trouble = null;
  } else if (name === "member_forgotten") {
    cluster.members.delete(data.id);
  } else if (name.startsWith("member_")) {
    cluster.members.set(data.id, data);
  } else if (name === "leader_changed") {
    cluster.leader = data;
  }
  redraw();
  refreshSoon();
}

let isRefreshDue = false;

/** Reloads what depends on the members. A hundred events at once cause one reload. */
function refreshSoon() {
  if (isRefreshDue) return;
  isRefreshDue = true;
  setTimeout(() => {
    isRefreshDue = false;
    refresh("/v1/timeline", "/v1/health", "/v1/managers", "/v1/members", "/v1/endpoints");
  }, 100);
}

/**
 * The Raft part of each manager, by its id.
 * @returns {Map<string, Manager["part"]>}
 */
export function parts() {
  /** @type {Manager[]} */
  const managers = (poll("/v1/managers").value || {managers: []}).managers;
  // The stream knows a new leader before the list does.
  return new Map(managers.map(({id, part}) => [id, isLeader(id) ? "leader" : part === "leader" ? "voter" : part]));
}

/** @param {string} id */
export const isLeader = id => cluster.leader !== null && cluster.leader.id === id;

/** @param {string} id */
export const isThisNode = id => cluster.node !== null && cluster.node.id === id;

/** @param {string} id */
export const nameOf = id => (cluster.members.get(id) || {name: id.slice(0, 8)}).name;

/**
 * The dashboards of other nodes: of one member, or of a few that can stand in for this node.
 * @param {string} [member]
 * @returns {{id: string, name: string, host: string, base: string}[]}
 */
export function dashboards(member) {
  if (!cluster.members.size) return [];
  const role = !member && cluster.members.size > SMALL_CLUSTER ? "manager" : null;
  /** @type {Endpoint[]} */
  const all = (poll(withQuery("/v1/endpoints", {member, role}), 60000).value || {endpoints: []}).endpoints;
  return all.flatMap(({id, name, url}) => {
    // Another node has chosen this text, so only a plain address may become a link.
    const [, origin, host] = /^(https?:\/\/([\w.:[\]-]+))\/?$/.exec(url) || [];
    return origin && !isThisNode(id) ? [{id, name, host, base: `${origin}/ui/`}] : [];
  });
}

document.addEventListener("visibilitychange", () => {
  if (!document.hidden) return;
  // When the tab returns, it claims no leader and no health until the new stream has spoken.
  cluster.leader = null;
  stream.abort();
  redraw();
});
