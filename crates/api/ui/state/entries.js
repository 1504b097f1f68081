// Entries: reads and writes one entry of either kind.

import {Problem, request, withQuery} from "../lib/api.js";
import {follow, refresh} from "../lib/live.js";

/**
 * @param {Kind} kind
 * @param {string} key
 * @param {Record<string, string | null>} more
 */
const pathOf = (kind, key, more = {}) => withQuery(`/v1/${kind}`, {key, ...more});

/**
 * Whether the nodes keep their tags or instances under this key, or under some keys with this prefix.
 * @param {Kind} kind
 * @param {string} key
 */
export function isOfNodes(kind, key, isPrefix = false) {
  return kind === "shared" && (key.startsWith("dui/") || (isPrefix && "dui/".startsWith(key)));
}

/** @param {Entry} entry */
export const etagOf = entry => `"${"revision" in entry ? entry.revision : entry.version}"`;

/**
 * @param {Kind} kind
 * @param {string} key
 * @param {import("../lib/api.js").Options} options
 * @returns {Promise<Entry | null>} `null` if there is none.
 */
export function read(kind, key, options = {}) {
  return request("GET", pathOf(kind, key), options).catch(error => {
    if (error instanceof Problem && error.code === "unknown_key") return null;
    throw error;
  });
}

/**
 * Follows an entry. An unchanged value is not sent again.
 * @param {Kind} kind
 * @param {string} key
 * @returns {Live<Entry | null>}
 */
export function followEntry(kind, key) {
  return follow(pathOf(kind, key), async (publish, signal, {value}) => {
    // The time to live changes while the version does not.
    const known = value && !("ttl_ms" in value && value.ttl_ms) ? value : null;
    const entry = await read(kind, key, {signal, headers: known ? {"if-none-match": etagOf(known)} : {}});
    publish(entry === undefined ? known : entry);
    return 1000;
  });
}

/**
 * Replaces `base`, or creates the entry if that is `null`. The lease, the time to live and the content type stay.
 * @param {Kind} kind
 * @param {string} key
 * @param {Uint8Array} bytes
 * @param {Entry | null} base
 * @returns {Promise<boolean>} False if the entry is no longer `base`. Then nothing is written.
 */
export async function replace(kind, key, bytes, base) {
  if (kind === "consistent") {
    const path = pathOf(kind, key, {lease: base && "lease" in base ? base.lease : null});
    return conditional(request("PUT", path, {bytes, headers: unchanged(base)}));
  }
  // Shared entries have no conditions. Looking first finds most conflicts, but not a simultaneous write.
  const now = /** @type {SharedEntry | null} */ (await read(kind, key));
  if ((now && etagOf(now)) !== (base && etagOf(base))) return false;
  const ttl = now && now.ttl_ms !== null ? `${Math.max(1, now.ttl_ms)}ms` : null;
  const headers = now && now.content_type ? {"content-type": now.content_type} : undefined;
  await request("PUT", pathOf(kind, key, {ttl}), {bytes, headers});
  return true;
}

/**
 * @param {Kind} kind
 * @param {Entry} entry
 * @returns {Promise<boolean>} False if the entry has changed. Then it is not deleted.
 */
export async function remove(kind, entry) {
  const now = kind === "shared" ? await read(kind, entry.key) : entry;
  if (!now || etagOf(now) !== etagOf(entry)) return false;
  const headers = kind === "consistent" ? unchanged(entry) : {};
  return conditional(request("DELETE", pathOf(kind, entry.key), {headers}));
}

/**
 * Reloads all that the page shows of these entries.
 * @param {Kind} kind
 */
export const reload = kind => refresh(`/v1/${kind}`);

/**
 * @param {Entry | null} base
 * @returns {Record<string, string>}
 */
const unchanged = base => (base ? {"if-match": etagOf(base)} : {"if-none-match": "*"});

/** @param {Promise<unknown>} write */
function conditional(write) {
  return write.then(() => true, error => {
    if (error instanceof Problem && error.code === "condition_failed") return false;
    throw error;
  });
}
