// Overview: what is wrong and what to do, the quorum, the space, the load, and what has happened.

import {h} from "../lib/dom.js";
import {bytes, count, duration, number, rounded, sentence, shellWord} from "../lib/format.js";
import {poll} from "../lib/live.js";
import {badge, card, command, heading, loaded, note} from "../lib/parts.js";
import {link} from "../lib/route.js";
import {cluster, parts} from "../state/cluster.js";
import {rates} from "../state/samples.js";
import {chart} from "./chart.js";
import {memberMap} from "./map.js";
import {timeline} from "./timeline.js";

/** @typedef {{severity: Condition["severity"], title: string, where: string, cause: Content, remedy: Content}} Issue */

const SEVERITIES = ["critical", "warning", "info"];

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
  const issues = [...leaderIssues(health.value), ...conditions(health.value), ...memberIssues(health.value)];
  issues.sort((a, b) => SEVERITIES.indexOf(a.severity) - SEVERITIES.indexOf(b.severity));
  const problems = issues.filter(issue => issue.severity !== "info");
  const isUnknown = !health.value || !cluster.leader || health.error || cluster.trouble;
  const [tone, title] =
    problems.length ? [problems[0].severity === "critical" ? "bad" : "warn", count(problems.length, "problem")] :
    isUnknown ? ["idle", health.error || cluster.trouble ? "The health is unknown" : "Asking the voters…"] :
    ["good", "The cluster is healthy"];
  return h("section.card.verdict", {class: tone},
    h("h2", {"aria-live": "polite"}, title),
    health.error && loaded(health, () => null),
    tone === "good" && note("There is a leader, no member or service is down, and no voter reports a problem."),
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
 * @param {HealthReport | undefined} report
 * @param {string[]} names
 */
const has = (report, ...names) => report && report.conditions.some(it => names.includes(it.name));

/**
 * The health model waits before it reports a missing leader. The page shows it at once.
 * @param {HealthReport | undefined} report
 * @returns {Issue[]}
 */
function leaderIssues(report) {
  const {leader} = cluster;
  if (!leader || leader.state === "led" || has(report, "no_leader", "no_quorum")) return [];
  const cause = "Consistent entries and locks wait for one. Members, services and shared entries still work.";
  return [{severity: "critical", title: "There is no leader", where: "", cause, remedy: null}];
}

/**
 * The failed members, except for the voters that a condition already names.
 * @param {HealthReport | undefined} report
 * @returns {Issue[]}
 */
function memberIssues(report) {
  const raft = parts();
  const hasVoters = has(report, "voter_down", "no_quorum");
  const failed = [...cluster.members.values()]
    .filter(({id, state}) => state === "failed" && !(hasVoters && raft.get(id) === "voter"));
  if (!failed.length) return [];
  const names = failed.slice(0, 12).map(({id, name}) => h("a.chip", {href: link("members", {id})}, name));
  return [{
    severity: "warning",
    title: `${count(failed.length, "member has", "members have")} failed`,
    where: "",
    cause: h("span.chips", {}, names, failed.length > names.length && `and ${failed.length - names.length} more`),
    remedy: ["Start it again. If it is gone for good:", command(`dui forget ${shellWord(failed[0].id.slice(0, 12))}`)],
  }];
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
    node && h("p.gauge", {title: node.disk && node.disk.path}, h("span", {}, "Disk"), h("span", {}, free)));
}
