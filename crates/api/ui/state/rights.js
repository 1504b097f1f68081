// Rights: what the caller may do. The page only hides what would be refused; the node decides.

import {poll} from "../lib/live.js";
import {latin1, utf8} from "../lib/value.js";

/** @returns {Live<Rights>} */
export const liveRights = () => poll("/v1/rights", 10000);

/**
 * The last known rights. They come from a manager, so they can be unknown.
 * @returns {Rights | undefined}
 */
export const rights = () => liveRights().value;

/**
 * The bytes of a range's bound, which is percent-encoded.
 * @param {string} text
 */
const bound = text => latin1(utf8(text)).replace(/%(..)/g, (_, hex) => String.fromCharCode(parseInt(hex, 16)));

/**
 * @param {"read" | "write"} access
 * @param {string} key
 * @param {boolean} isPrefix Whether all keys with this prefix are meant.
 */
function may(access, key, isPrefix) {
  const known = rights();
  const first = latin1(utf8(key));
  // No key in UTF-8 has the byte 0xff.
  const last = isPrefix ? `${first}\xff` : first;
  return known !== undefined && known[access].some(({from, to}) => {
    return bound(from) <= first && (to === null || last < bound(to));
  });
}

/** @param {string} key */
export const mayWrite = key => may("write", key, false);

/** @param {string} prefix */
export const mayWriteAll = prefix => may("write", prefix, true);

/** @param {string} prefix */
export const mayReadAll = prefix => may("read", prefix, true);

/** @param {string} name */
export function mayChangeService(name) {
  const known = rights();
  const isNamed = known !== undefined && known.role === "write" && (known.services || []).includes(name);
  return isNamed || mayWriteAll(`dui/services/${name}/`);
}

export function mayWriteAny() {
  const known = rights();
  return known !== undefined && known.write.length > 0;
}

/**
 * The prefixes and single keys that a limited caller may read, or `null` if the page should try all.
 * @returns {KeyList | null}
 */
export function readable() {
  const known = rights();
  if (!known || !known.read.length || mayReadAll("")) return null;
  /** @param {string} encoded */
  const text = encoded => new TextDecoder().decode(Uint8Array.from(bound(encoded), it => it.charCodeAt(0)));
  return {
    prefixes: known.read.flatMap(({prefix}) => (prefix ? [text(prefix)] : [])),
    keys: known.read.filter(({from, to}) => to === `${from}%00`).map(({from}) => text(from)),
    cursor: null,
  };
}
