// Overview: what is wrong and what to do, the quorum, the space, the load, and what has happened.

import {h} from "../lib/dom.js";
import {bytes, count, duration, number, rounded, sentence} from "../lib/format.js";
import {poll} from "../lib/live.js";
import {badge, card, heading, loaded, note} from "../lib/parts.js";
import {link} from "../lib/route.js";
import {cluster, parts} from "../state/cluster.js";
import {rates} from "../state/samples.js";
import {chart} from "./chart.js";
import {memberMap} from "./map.js";
import {timeline} from "./timeline.js";

/** @typedef {{severity: Condition["severity"], title: string, where: string, cause: Content, remedy: Content}} Issue */

const TONES = {healthy: "good", warning: "warn", critical: "bad"};

export function overview() {
  /** @type {Live<HealthReport>} */
  const health = poll("/v1/health");
  /** @param {number} seconds */
  const latency = seconds => duration(seconds * 1000);
  /** @param {number} rate */
  const perSecond = rate => `${rounded(rate)}/s`;
  return [
    heading("Overview"),
    verdict(health),
    h("div.tiles", {}, leaderTile(), quorumTile(), membersTile(), spaceTile(health.value)),
    h("div.tiles", {},
      chart("Requests to this node", rates("requests"), perSecond),
      chart("Writes at this node", rates("writes"), perSecond),
      chart("Mean time of a write", rates("writeSeconds", "writes"), latency),
      chart("Round trip to members", rates("tripSeconds", "trips"), latency)),
    h("div.pair", {},
      card("Members", h("a", {href: link("members")}, "All members"), memberMap()),
      card("Timeline", h("a", {href: link("events")}, "All events"), timeline(7))),
  ];
}

/** @param {Live<HealthReport>} health */
function verdict(health) {
  const issues = conditions(health.value);
  const problems = issues.filter(issue => issue.severity !== "info");
  const found = health.value && health.value.verdict;
  const isUnknown = !health.value || !cluster.leader || health.error || cluster.trouble;
  const [tone, title] =
    found && found !== "healthy" ? [TONES[found], count(problems.length, "problem")] :
    isUnknown ? ["idle", health.error || cluster.trouble ? "The health is unknown" : "Asking the voters…"] :
    ["good", "The cluster is healthy"];
  return h("section.card.verdict", {class: tone},
    h("h2", {"aria-live": "polite"}, title),
    health.error && loaded(health, () => null),
    tone === "good" && note("There is a leader, no member or service is down, and no member reports a problem."),
    issues.map(({severity, title: name, where, cause, remedy}) => h("div.issue", {key: name + where},
      h("h3", {}, badge(severity), name, h("small", {}, where)),
      h("p", {}, cause),
      remedy && h("div.remedy", {}, h("strong", {}, "What to do"), h("div", {}, remedy)))));
}

/**
 * @param {HealthReport | undefined} report
 * @returns {Issue[]}
 */
function conditions(report) {
  return (report ? report.conditions : []).map(({severity, name, node, for_ms, cause, remedy}) => ({
    severity,
    title: name,
    where: `at ${node}` + (for_ms >= 1000 ? `, for ${duration(for_ms)}` : ""),
    cause: sentence(cause),
    remedy: sentence(remedy),
  }));
}

/**
 * @param {string} title
 * @param {Content} figure
 * @param {Content} remark
 */
function tile(title, figure, remark, tone = "") {
  return h("section.card.tile", {"aria-label": title},
    h("h2", {}, title), h("p.figure", {class: tone}, figure), h("p.note", {}, remark));
}

function leaderTile() {
  const {leader} = cluster;
  if (!leader) return tile("Leader", "…", "");
  if (leader.id) {
    return tile("Leader", h("a", {href: link("members", {id: leader.id})}, leader.name), `term ${leader.term}`);
  }
  return tile("Leader", "None", leader.state === "unformed" ? "no cluster yet" : "an election needs a majority", "bad");
}

function quorumTile() {
  const voters = [...parts()].filter(([, part]) => part === "leader" || part === "voter");
  if (!voters.length) return tile("Quorum", "–", "no voters are known");
  const up = voters.filter(([id]) => ["alive", "suspect"].includes((cluster.members.get(id) || {state: ""}).state));
  const needed = Math.floor(voters.length / 2) + 1;
  const spare = up.length - needed;
  const remark = `${up.length} of ${count(voters.length, "voter")} up, ${needed} needed`;
  if (spare < 0) return tile("Quorum", "Lost", remark, "bad");
  return tile("Quorum", `Tolerates ${spare ? count(spare, "failure") : "no failure"}`, remark, spare ? "" : "warn");
}

function membersTile() {
  const all = [...cluster.members.values()];
  /** @param {string} state */
  const amount = state => all.filter(member => member.state === state).length;
  const others = ["failed", "suspect", "left"].filter(amount).map(state => `${amount(state)} ${state}`);
  const managers = all.filter(member => member.role === "manager").length;
  const roles = `${count(managers, "manager")}, ${count(all.length - managers, "worker")}`;
  return tile("Members", `${number(amount("alive"))} alive`, others.join(", ") || roles);
}

/** @param {HealthReport | undefined} report */
function spaceTile(report) {
  /** @type {(name: string, used: number, max: number) => Content} */
  const gauge = (name, used, max) => h("label.gauge", {},
    h("span", {}, name), h("span", {}, `${bytes(used)} of ${bytes(max)}`),
    h("meter", {value: used / Math.max(max, 1), low: 0.8, high: 0.95, optimum: 0}));
  const {node} = cluster;
  const free = node && (!node.disk ? "none: memory only" : node.disk.free_bytes === null ? "unknown" :
    `${bytes(node.disk.free_bytes)} free`);
  return h("section.card.tile", {"aria-label": "Space"},
    report && report.store && gauge("Quota", report.store.bytes, report.store.quota_bytes),
    node && gauge("Shared", node.shared.bytes, node.shared.bytes_max),
    node && h("p.gauge", {title: node.disk && node.disk.path}, h("span", {}, "Disk"), h("span", {}, free)),
    report && h("p.gauge", {}, h("span", {}, "Last backup"),
      h("span", {}, typeof report.backup_age_ms === "number" ? `${duration(report.backup_age_ms)} ago` : "none")));
}
