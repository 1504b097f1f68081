// History: who has changed a key or a prefix, and when. A version of a key can be put back.

import {Problem, get, request, withQuery} from "../lib/api.js";
import {ask, complain, tell} from "../lib/dialog.js";
import {h} from "../lib/dom.js";
import {time, visible} from "../lib/format.js";
import {follow, local, poll} from "../lib/live.js";
import {button, card, closer, loaded, note, table} from "../lib/parts.js";
import {here} from "../lib/route.js";
import {decode, latin1, utf8} from "../lib/value.js";
import {etagOf, reload, replace} from "../state/entries.js";
import {mayWrite} from "../state/rights.js";
import {changes, valueView} from "./value.js";

const ROUTE = "/v1/consistent:history";
const VERSIONS = 10;

/** @param {PastVersion} it */
const when = it => (it.at ? time(it.at) : "unknown");

/** @param {PastVersion} it */
function who({by, cause}) {
  if (cause === "lease_expired") return "its lease expired";
  return visible(by || "unknown") + (cause === "lease_revoked" ? " (lease revoked)" : "");
}

/** @param {PastVersion} it */
const what = it => (it.version ? `v${it.version}` : "deleted");

/** @param {string} prefix */
export function historyOfPrefix(prefix) {
  const cursors = local(`changes ${prefix}`, /** @type {string[]} */ ([]));
  /** @type {Live<HistoryPage>} */
  const live = poll(withQuery(ROUTE, {prefix, cursor: cursors[cursors.length - 1]}), 15000);
  /** @type {import("../lib/parts.js").Column<PastVersion>[]} */
  const columns = [
    {title: "Key", cell: it => h("a", {href: here({key: it.key})}, visible(it.key))},
    {title: "Change", cell: what},
    {title: "Revision", cell: it => String(it.revision)},
    {title: "When", cell: when},
    {title: "Who", cell: who},
  ];
  return card("History", !prefix && closer(here({history: ""})), loaded(live, ({versions, cursor}) => [
    !versions.length ? note("No change is known.") :
      table("changes", columns, versions, it => ({key: String(versions.indexOf(it))})),
    (cursor || cursors.length > 0) && h("div.pager", {},
      cursors.length > 0 && button("Newer", () => cursors.pop()),
      cursor && button("Older", () => cursors.push(cursor))),
  ]));
}

/**
 * A page of versions. If more follow, `next` is the first of them, to compare the last one with.
 * @param {string} key
 * @param {string | undefined} cursor
 * @param {AbortSignal} signal
 * @returns {Promise<HistoryPage & {next?: PastVersion}>}
 */
async function load(key, cursor, signal) {
  const page = await get(withQuery(ROUTE, {key, limit: VERSIONS, cursor}), signal).catch(error => {
    // An older leader knows neither who nor when.
    if (error.code !== "not_done") throw error;
    return get(withQuery("/v1/consistent:versions", {key}), signal);
  });
  const more = page.cursor && await get(withQuery(ROUTE, {key, limit: 1, cursor: page.cursor}), signal);
  return {...page, next: more && more.versions[0]};
}

/**
 * @param {string} key
 * @param {Entry | null} now
 */
export function historyOfKey(key, now) {
  /** @type {{cursors: string[], chosen: string, etag: string}} */
  const state = local(`history ${key}`, {cursors: [], chosen: "", etag: ""});
  state.etag = now ? etagOf(now) : "";
  const start = state.cursors[state.cursors.length - 1];
  /** @type {Live<HistoryPage & {next?: PastVersion, etag: string}>} */
  const live = follow(`${ROUTE} ${start} ${key}`, async (publish, signal, {value}) => {
    // Versions never change, so only a new one is worth a request.
    const {etag} = state;
    if (!value || (!start && value.etag !== etag)) publish({...await load(key, start, signal), etag});
    return 300;
  });
  return card("History", null, loaded(live, ({versions, cursor, next, oldest_revision}) => {
    const newer = state.cursors.length > 0 && button("Newer", () => state.cursors.pop());
    const compacted = oldest_revision > 1 && ` Changes before revision ${oldest_revision} are compacted.`;
    if (!versions.length) return note("No change is known.", compacted, newer);
    /** @param {PastVersion} it */
    const nameOf = it => `${it.revision} ${it.version}`;
    const index = Math.max(0, versions.findIndex(it => nameOf(it) === state.chosen));
    const [chosen, older] = [versions[index], versions[index + 1] || next];
    const isPresent = etagOf(chosen) === state.etag;
    const wanted = chosen.version ? !isPresent && chosen : older;
    return [
      h("div.tabs.versions", {},
        newer,
        versions.map(it => button(what(it), () => (state.chosen = nameOf(it)), {
          "aria-pressed": String(it === chosen),
        })),
        cursor && button("Older", () => state.cursors.push(cursor))),
      note(`Revision ${chosen.revision} · ${when(chosen)} · ${who(chosen)}.`, !older && compacted),
      older && older.version ? [note(`What revision ${chosen.revision} changed:`), changes(older, chosen)] : [
        chosen.version === 1 && !older && note("This is the first version of the key."),
        wanted === chosen && valueView(`${key} ${chosen.revision}`, chosen),
      ],
      wanted && wanted.held === false && mayWrite(key) &&
        h("div.padded", {}, button(`Put ${what(wanted)} back…`, () => putBack(wanted).catch(complain))),
    ];
  }));
}

/**
 * Writes a version again, but only over the one that the question has shown.
 * @param {PastVersion} wanted
 */
async function putBack(wanted) {
  const {key, flags} = wanted;
  /** @type {PastVersion | null} */
  const now = (await get(withQuery(ROUTE, {key, at: "0"}))).versions[0] || null;
  if (now && now.held) throw new Problem(409, "held", "a program holds this key with a lease or a lock");
  const difference = changes(now || {value: ""}, {...wanted});
  if (!await ask(`Put ${visible(key)} back as at revision ${wanted.revision}?`, difference, "Put back")) return;
  const keepsFlags = !flags || flags === (now ? now.flags : "0");
  const isDone = await (keepsFlags ? replace("consistent", key, decode(wanted).bytes, now) : withFlags(wanted, now));
  reload("consistent");
  if (isDone) tell("good", `Put ${visible(key)} back.`);
  else tell("bad", "Somebody else has written the key meanwhile, so nothing was changed.");
}

/**
 * Only Consul's API sets flags. They have too many digits for a number of JavaScript.
 * @param {PastVersion} wanted
 * @param {PastVersion | null} now
 */
function withFlags(wanted, now) {
  const Value = btoa(latin1(decode(wanted).bytes));
  const rest = JSON.stringify({Verb: "cas", Key: wanted.key, Index: now ? now.revision : 0, Value});
  const bytes = utf8(`[{"KV":{"Flags":${wanted.flags},${rest.slice(1)}}]`);
  return request("PUT", "/v1/txn", {bytes}).then(() => true, error => {
    if (error.status !== 409) throw error;
    return false;
  });
}
