// Access: the invitations and the tokens of the cluster, for an admin.

import {request} from "../lib/api.js";
import {ask, complain, tell} from "../lib/dialog.js";
import {h} from "../lib/dom.js";
import {count, matches, number, time, visible} from "../lib/format.js";
import {local, poll, redraw, refresh} from "../lib/live.js";
import {button, card, chips, empty, filter, heading, loaded, note, notice, table} from "../lib/parts.js";
import {link} from "../lib/route.js";
import {cluster, dashboards} from "../state/cluster.js";
import {liveRights} from "../state/rights.js";
import {INVITATION, TOKEN, issuing} from "./issuing.js";

const NAMES_MAX = 12;

/** @param {Route} at */
export function access({query: {q = ""}}) {
  const known = liveRights();
  if (!known.value) return [heading("Access"), loaded(known, () => null)];
  if (known.value.role !== "admin") {
    const logIn = h("a", {href: link("login")}, "Log in as one.");
    return [heading("Access"), note("Only an admin sees invitations and tokens. ", logIn)];
  }
  /** @type {Live<Protection>} */
  const protection = poll("/v1/protection", 60000);
  const [isWorker, ownName] = [roleOf(cluster.node && cluster.node.id) === "worker", known.value.name];
  return [
    heading("Access", filter("Filter by id, name or role")),
    loaded(protection, it => [isWorker && toManagers(it), invitations(it, isWorker, q), tokens(it, ownName, q)]),
  ];
}

/** @param {string | null} id */
const roleOf = id => (cluster.members.get(id || "") || {role: null}).role;

/** @param {Protection} protection */
function toManagers({ca}) {
  const managers = dashboards().filter(it => roleOf(it.id) === "manager").slice(0, 5);
  const links = managers.map(({name, base}) => h("a.button", {href: base + link("access")}, name));
  return notice("warn", h("div.tools", {},
    "This node is a worker, and sees the tokens that you use or create here.", ca && " Only a manager invites.",
    links.length > 0 && [" Continue at", links]));
}

/**
 * @param {Protection} protection
 * @param {boolean} isWorker
 * @param {string} q
 */
function invitations(protection, isWorker, q) {
  if (!protection.ca) {
    return card("Invitations", null, note("This cluster was not made by ", h("code", {}, "dui init"),
      ", so it has no invitations. A new node needs the same key files as the others."));
  }
  /** @type {Live<{invitations: Invitation[]}>} */
  const live = poll(INVITATION.path);
  /** @param {Invitation} it */
  const end = it => revoke(INVITATION, it.id, "No more hosts can join with it. Those that have joined stay.");
  /** @type {import("../lib/parts.js").Column<Invitation>[]} */
  const columns = [
    {title: "Id", style: "mono", cell: it => it.id},
    {title: "Role", cell: it => it.role},
    {title: "Used", style: "number roomy", cell: it => [number(it.used), it.uses && ` of ${number(it.uses)}`]},
    {title: "TLS names", style: "minor", cell: it => (it.tls_names.length ? chips(it.tls_names) : "–")},
    {title: "Created", style: "number minor", cell: it => time(it.created_at)},
    {title: "Ends", style: "number roomy", cell: it => time(it.expires_at)},
    {title: "", style: "action", cell: it => revoker(it.id, () => end(it))},
  ];
  const {opener, panel} = issuing(INVITATION, protection);
  return card("Invitations", !isWorker && opener, panel, loaded(live, ({invitations: all}) => {
    if (!all.length) return empty("No invitations", "A new host needs one. Run this on a manager:", "dui invite");
    return table("invitations", columns, all.filter(it => matches(q, [it.id, it.role])), it => ({key: it.id}), 10);
  }));
}

/**
 * @param {Protection} protection
 * @param {string | null} ownName
 * @param {string} q
 */
function tokens(protection, ownName, q) {
  /** @type {Live<{tokens: ApiToken[]}>} */
  const live = poll(TOKEN.path);
  /** @type {{name?: string, rollout?: Rollout}} */
  const revoked = local("revoked", {});
  /** @param {ApiToken} it */
  const end = async ({name}) => {
    const own = name === ownName ? " You are logged in with this token." : "";
    const rollout = await revoke(TOKEN, name, `The nodes refuse it, and end its open requests.${own}`);
    if (rollout) Object.assign(revoked, {name, rollout});
    redraw();
  };
  /** @type {import("../lib/parts.js").Column<ApiToken>[]} */
  const columns = [
    {title: "Name", style: "long", cell: it => h("strong", {}, it.name)},
    {title: "Role", cell: it => it.role},
    {title: "Limited to", style: "long roomy", cell: limits},
    {title: "Created", style: "number minor", cell: it => time(it.created_at)},
    {title: "Ends", style: "number roomy", cell: it => (it.expires_at ? time(it.expires_at) : "never")},
    {title: "", style: "action", cell: it => revoker(it.name, () => end(it))},
  ];
  const {opener, panel} = issuing(TOKEN, protection);
  return card("Tokens", opener, panel, lagging(revoked), loaded(live, ({tokens: all}) => {
    if (!all.length) {
      return empty("No tokens", "Those of token files are not listed. Create one for all nodes:",
        "dui token create --role read --name me");
    }
    return table("tokens", columns, all.filter(it => matches(q, [it.name, it.role])), it => ({key: it.name}), 25);
  }), !protection.tokens && note("This node also serves requests without a token."));
}

/** @param {ApiToken} it */
function limits({prefixes, services, read_prefixes: keys = [], read_services: names = []}) {
  const all = [
    ...prefixes.map(it => `keys ${visible(it)}`), ...services.map(it => `service ${it}`),
    ...keys.map(it => (it ? `read keys ${visible(it)}` : "read all keys")), ...names.map(it => `read service ${it}`),
  ];
  return all.length ? chips(all) : "–";
}

/** @type {(name: string, act: () => Promise<unknown>) => Content} */
const revoker = (name, act) => button("Revoke…", () => act().catch(complain), {
  class: "danger", "aria-label": `Revoke ${name}`,
});

/**
 * Asks, and then revokes. Returns the node's answer, or `null` if the user has declined.
 * @param {import("./issuing.js").Credential} kind
 * @param {string} name
 * @param {string} effect
 */
async function revoke({noun, path}, name, effect) {
  const body = [h("p", {}, h("code", {}, name)), h("p", {}, effect), h("p", {}, "This cannot be undone.")];
  if (!await ask(`Revoke this ${noun}?`, body, "Revoke")) return null;
  const answer = await request("DELETE", `${path}/${encodeURIComponent(name)}`).finally(() => refresh(path));
  tell("good", `Revoked the ${noun} ${name}.`);
  return answer;
}

/**
 * Names the nodes that have not confirmed the last revocation, until they all have.
 * @param {{name?: string, rollout?: Rollout}} revoked
 */
function lagging(revoked) {
  /** @param {Rollout} it */
  const names = it => [...it.waiting, ...it.absent.map(name => `${name} (down)`)];
  if (!revoked.rollout || !names(revoked.rollout).length) return null;
  const late = names(revoked.rollout = poll("/v1/rollout").value || revoked.rollout);
  return late.length > 0 && notice("warn", h("div.tools.lagging", {},
    `${count(late.length, "node")} may still accept the token "${revoked.name}":`,
    chips(late.slice(0, NAMES_MAX)), late.length > NAMES_MAX && "…"));
}
