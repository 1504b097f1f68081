// Entry: one key with its value, its facts and its history.

import {get, withQuery} from "../lib/api.js";
import {complain} from "../lib/dialog.js";
import {h} from "../lib/dom.js";
import {bytes, duration, time, visible} from "../lib/format.js";
import {follow, local} from "../lib/live.js";
import {button, card, closer, facts, loaded, note} from "../lib/parts.js";
import {here, link} from "../lib/route.js";
import {decode} from "../lib/value.js";
import {nameOf} from "../state/cluster.js";
import {followEntry, isOfNodes} from "../state/entries.js";
import {mayWrite} from "../state/rights.js";
import {EDIT_BYTES_MAX, edit, editor} from "./editor.js";
import {removeOne} from "./removal.js";
import {changes, valueView} from "./value.js";

const VERSIONS = 10;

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
    value && "revision" in value && history(value),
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

/** @param {ConsistentEntry} newest */
function history({key, revision, version, create_revision}) {
  if (version === 1) return card("History", null, note("This is the first version of the key."));
  /** @type {{befores: number[], chosen: number, newest: number}} */
  const state = local(`history ${create_revision} ${key}`, {befores: [], chosen: 0, newest: 0});
  state.newest = revision;
  const before = state.befores[state.befores.length - 1];
  const path = withQuery("/v1/consistent:versions", {key, limit: VERSIONS + 1, before});
  /** @type {Live<Versions>} */
  const live = follow(`${path} ${create_revision}`, async (publish, signal, {value}) => {
    // Versions never change, so only a new one is worth a request.
    if (!value || (!before && value.versions[0].revision < state.newest)) publish(await get(path, signal));
    return 300;
  });
  return card("History", null, loaded(live, ({versions, more, compacted}) => {
    // The last version of a page is there to be compared with. The next page begins with it.
    const listed = more && versions.length > 1 ? versions.slice(0, -1) : versions;
    if (!listed.length) return note("These versions are compacted. ", button("Newer", () => state.befores.pop()));
    const index = Math.max(0, listed.findIndex(it => it.revision === state.chosen));
    const [chosen, older] = [versions[index], versions[index + 1]];
    return [
      h("div.tabs.versions", {},
        state.befores.length > 0 && button("Newer", () => state.befores.pop()),
        listed.map(it => button(`v${it.version}`, () => (state.chosen = it.revision), {
          "aria-pressed": String(it === chosen),
        })),
        more && button("Older", () => state.befores.push(listed[listed.length - 1].revision))),
      older ? [
        note(`What revision ${chosen.revision} changed, from version ${older.version} to ${chosen.version}:`),
        changes(older, chosen),
      ] : [
        note(`Version ${chosen.version}, at revision ${chosen.revision}.`, compacted && " Older ones are compacted."),
        valueView(`${key} v${chosen.version}`, chosen),
      ],
    ];
  }));
}
