// Entry: one key with its value, its facts and its history.

import {complain} from "../lib/dialog.js";
import {h} from "../lib/dom.js";
import {bytes, duration, time, visible} from "../lib/format.js";
import {button, card, closer, facts, loaded, note} from "../lib/parts.js";
import {here, link} from "../lib/route.js";
import {decode} from "../lib/value.js";
import {nameOf} from "../state/cluster.js";
import {followEntry, isOfNodes} from "../state/entries.js";
import {mayWrite} from "../state/rights.js";
import {EDIT_BYTES_MAX, edit, editor} from "./editor.js";
import {historyOfKey} from "./history.js";
import {removeOne} from "./removal.js";
import {valueView} from "./value.js";

/**
 * @param {Kind} kind
 * @param {string} key
 */
export function entry(kind, key) {
  const live = followEntry(kind, key);
  const {value} = live;
  const editing = editor(kind, key, value);
  const isWritable = mayWrite(key) && !isOfNodes(kind, key);
  const isLarge = value && decode(value).bytes.length > EDIT_BYTES_MAX;
  const hint = isWritable && isLarge && note("To change a value of this size, use ", h("code", {}, "dui put --file"));
  const tools = value && !editing && isWritable && [
    !isLarge && button("Edit", () => edit(kind, value)),
    button("Delete…", () => removeOne(kind, value).catch(complain), {class: "danger"}),
  ];
  const missing = key.includes("\ufffd") ? "Read a key that is not UTF-8 with etcdctl." : "There is no such entry.";
  return [
    card(h("code", {}, visible(key)), [tools, closer(here({key: ""}))],
      editing || loaded(live, it => (it ? [about(it), valueView(key, it), hint] : note(missing)))),
    kind === "consistent" && value !== undefined && historyOfKey(key, value),
  ];
}

/** @param {Entry} it */
function about(it) {
  const size = bytes(decode(it).bytes.length);
  return h("div.inline", {}, facts("revision" in it ? [
    ["Size", size],
    ["Version", it.version],
    ["Revision", it.revision],
    ["First revision", it.create_revision],
    ["Lease", it.lease && h("a", {href: link("locks/leases", {id: it.lease})}, it.lease)],
  ] : [
    ["Size", size],
    ["Written", `${time(it.at)} by ${nameOf(it.updated_by)}`],
    ["Type", it.content_type],
    ["Expires in", it.ttl_ms !== null && duration(it.ttl_ms)],
  ]));
}
