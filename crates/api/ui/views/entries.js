// Entries: both kinds, as a tree or as the result of a search, beside the selected key or folder.

import {withQuery} from "../lib/api.js";
import {complain} from "../lib/dialog.js";
import {h} from "../lib/dom.js";
import {count, visible} from "../lib/format.js";
import {poll} from "../lib/live.js";
import {button, card, closer, facts, filter, heading, loaded, note, split, tabs} from "../lib/parts.js";
import {here, link} from "../lib/route.js";
import {isOfNodes} from "../state/entries.js";
import {mayReadAll, mayWriteAll, mayWriteAny, readable} from "../state/rights.js";
import {creation} from "./editor.js";
import {entry} from "./entry.js";
import {historyOfPrefix} from "./history.js";
import {removeAll} from "./removal.js";
import {search, tree} from "./tree.js";

const EXPLANATIONS = {
  consistent: "A majority of the managers confirms each write. Keys have a history, and edits are conditional.",
  shared: "Every node takes writes, also without a leader. Of two writes to a key, the later one wins.",
};

/** @param {Route} at */
export function entries({tab, query: {key, prefix = "", q, create, history}}) {
  /** @type {Kind} */
  const kind = tab === "shared" ? "shared" : "consistent";
  const details = create ? creation(kind, prefix) : key ? entry(kind, key) :
    prefix ? folder(kind, prefix) : history && historyOfPrefix("");
  return [
    heading("Entries",
      tabs([
        ["Consistent", link("entries/consistent"), kind === "consistent"],
        ["Shared", link("entries/shared"), kind === "shared"],
      ]),
      kind === "consistent" && h("a.button", {href: link("entries/consistent", {history: "1"})}, "Last changes"),
      mayWriteAny() && h("a.button.primary", {href: here({create: "1", key: ""})}, "New entry")),
    note(EXPLANATIONS[kind]),
    split(
      card(null, null,
        h("div.padded", {}, filter(prefix ? `Search in ${visible(prefix)}` : "Search keys")),
        q ? search(kind, prefix, q, key) : tree(kind, key || prefix),
        !q && !readable() && total(kind)),
      details,
      // A phone keeps the tree while the user opens folders.
      key || create ? "browser" : "browser both"),
  ];
}

/**
 * @param {Kind} kind
 * @param {string} prefix
 * @returns {Live<{count: number}>}
 */
const counted = (kind, prefix) => poll(withQuery(`/v1/${kind}:count`, {prefix}), 15000);

/** @param {Kind} kind */
function total(kind) {
  const {value} = counted(kind, "");
  return value && value.count > 0 && h("div.pager", {}, h("span", {}, count(value.count, "key")));
}

/**
 * @param {Kind} kind
 * @param {string} prefix
 */
function folder(kind, prefix) {
  const remove = () => removeAll(kind, prefix).catch(complain);
  const isDeletable = mayWriteAll(prefix) && mayReadAll(prefix) && !isOfNodes(kind, prefix, true);
  const tools = [
    isDeletable && button("Delete all…", remove, {class: "danger"}),
    closer(here({prefix: ""})),
  ];
  return [
    card(h("code", {}, visible(prefix)), tools,
      loaded(counted(kind, prefix), all => facts([["With this prefix", count(all.count, "key")]]))),
    kind === "consistent" && historyOfPrefix(prefix),
  ];
}
