// Removal: deletes a key or a prefix, after it has said how many keys that is.

import {get, request, withQuery} from "../lib/api.js";
import {ask, tell} from "../lib/dialog.js";
import {h} from "../lib/dom.js";
import {count, visible} from "../lib/format.js";
import {here} from "../lib/route.js";
import {reload, remove} from "../state/entries.js";

/**
 * @param {number} amount
 * @param {Content[]} which
 */
function confirm(amount, ...which) {
  const body = [h("p", {}, which), h("p", {}, "This cannot be undone.")];
  return ask(`Delete ${count(amount, "key")}?`, body, `Delete ${count(amount, "key")}`);
}

/**
 * @param {Kind} kind
 * @param {Entry} entry
 */
export async function removeOne(kind, entry) {
  if (!await confirm(1, h("code", {}, visible(entry.key)))) return;
  if (await remove(kind, entry)) {
    tell("good", "Deleted 1 key.");
    location.hash = here({key: ""});
  } else {
    tell("bad", "The entry has changed meanwhile, so it was not deleted.");
  }
  reload(kind);
}

/**
 * @param {Kind} kind
 * @param {string} prefix
 */
export async function removeAll(kind, prefix) {
  /** @returns {Promise<number>} */
  const amount = async () => (await get(withQuery(`/v1/${kind}:count`, {prefix}))).count;
  // The dialog can be open for long. If there are more keys by then, the user is asked again.
  let agreed = 0;
  for (let now = await amount(); now > agreed; now = await amount()) {
    const change = agreed > 0 && "There are more keys now. ";
    if (!await confirm(now, change, "All keys that begin with ", h("code", {}, visible(prefix)))) return;
    agreed = now;
  }
  if (!agreed) {
    tell("good", "There are no such keys.");
    return;
  }
  try {
    const {deleted, refusal} = await (kind === "shared" ? removeShared(prefix, agreed) : removeConsistent(prefix));
    tell(refusal ? "bad" : "good", `Deleted ${count(deleted, "key")}.${refusal && ` Others remain: ${refusal}`}`);
    if (!refusal) location.hash = here({prefix: ""});
  } finally {
    reload(kind);
  }
}

/** @param {string} prefix */
async function removeConsistent(prefix) {
  const json = {success: [{op: "delete", key: prefix, prefix: true}]};
  return {deleted: (await request("POST", "/v1/consistent:txn", {json})).results[0].deleted, refusal: ""};
}

/**
 * Shared entries are deleted in batches, and never more than the user has agreed to.
 * @param {string} prefix
 * @param {number} agreed
 */
async function removeShared(prefix, agreed) {
  let deleted = 0;
  for (;;) {
    /** @type {KeyList} */
    const {keys} = await get(withQuery("/v1/shared:keys", {prefix, limit: 500}));
    if (!keys.length) return {deleted, refusal: ""};
    if (deleted >= agreed) return {deleted, refusal: "they were written meanwhile."};
    const operations = keys.slice(0, agreed - deleted).map(key => ({op: "delete", key}));
    /** @type {{results: {problem?: {detail: string}}[]}} */
    const {results} = await request("POST", "/v1/batch", {json: {operations}});
    const [refusal = ""] = results.flatMap(({problem}) => (problem ? [problem.detail] : []));
    deleted += results.filter(({problem}) => !problem).length;
    if (refusal) return {deleted, refusal};
  }
}
