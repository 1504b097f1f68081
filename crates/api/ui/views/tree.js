// Tree: keys by `/`, and the search. Each open folder holds one page, so a million keys cost no more than a hundred.

import {get, withQuery} from "../lib/api.js";
import {h} from "../lib/dom.js";
import {count, visible} from "../lib/format.js";
import {follow, local, poll, redraw, refresh} from "../lib/live.js";
import {button, empty, loaded, note} from "../lib/parts.js";
import {here} from "../lib/route.js";
import {mayReadAll, readable} from "../state/rights.js";

const PAGE = 100;
/** Each open folder polls, so a selection opens only so many. */
const REVEALED_MAX = 12;
const TYPING_MS = 200;

/** @typedef {{kind: Kind, selected: string, open: Set<string>}} Tree */

/**
 * @param {Kind} kind
 * @param {string} selected A key or a prefix. The folders above it open when it is selected.
 */
export function tree(kind, selected) {
  const state = local(`tree ${kind}`, {open: new Set(), revealed: ""});
  const roots = readable();
  if (state.revealed !== selected) {
    state.revealed = selected;
    const names = selected.split("/").slice(0, -1).slice(0, REVEALED_MAX);
    names.forEach((_, depth) => state.open.add(`${names.slice(0, depth + 1).join("/")}/`));
  }
  /** @type {Tree} */
  const all = {kind, selected, open: state.open};
  return h("nav.tree", {"aria-label": "Keys", onkeydown}, roots ? rows(all, "", roots) : folder(all, ""));
}

/**
 * @param {Tree} all
 * @param {string} prefix
 * @returns {Content}
 */
function folder(all, prefix) {
  /** @type {string[]} */
  const cursors = local(`cursors ${all.kind} ${prefix}`, []);
  const cursor = cursors[cursors.length - 1];
  /** @type {Live<KeyList>} */
  const live = poll(withQuery(`/v1/${all.kind}:keys`, {prefix, separator: "/", limit: PAGE, cursor}), 3000);
  return loaded(live, list => {
    // The nodes keep their tags and their instances below `dui/`.
    const isEmpty = !cursor && !list.keys.length && list.prefixes.every(it => it === "dui/");
    const filling = `dui put app/greeting hello${all.kind === "consistent" ? " --consistent" : ""}`;
    return [
      rows(all, prefix, list),
      pager(cursors, list),
      isEmpty && (prefix ? note("No keys") : empty(`No ${all.kind} entries of yours`, "Write the first one:", filling)),
    ];
  });
}

/**
 * @param {Tree} all
 * @param {string} parent
 * @param {KeyList} list
 * @returns {Content}
 */
function rows(all, parent, {prefixes, keys}) {
  const folders = prefixes.map(prefix => {
    const isOpen = all.open.has(prefix);
    const onclick = () => {
      // The first click on an open folder selects it, and the second one closes it.
      if (isOpen && all.selected === prefix) all.open.delete(prefix);
      else all.open.add(prefix);
      redraw();
    };
    const href = here({prefix, key: "", create: ""});
    const state = {"aria-expanded": String(isOpen), "aria-current": all.selected === prefix && "true"};
    return h("li", {key: `folder ${prefix}`},
      h("a.folder", {href, onclick, ...state}, visible(prefix.slice(parent.length))),
      isOpen && folder(all, prefix));
  });
  return h("ul", {}, folders, keys.map(key => leaf(key, key.slice(parent.length), all.selected, "")));
}

/**
 * @param {string} key
 * @param {string} text
 * @param {string | undefined} selected
 * @param {string} prefix
 */
function leaf(key, text, selected, prefix) {
  const attributes = {href: here({key, prefix, create: ""}), "aria-current": key === selected && "true"};
  return h("li", {key}, h("a", attributes, text ? visible(text) : h("i", {}, "the key of this folder")));
}

/**
 * @param {string[]} cursors Of the pages after the first, up to the present one.
 * @param {KeyList} list
 */
function pager(cursors, {cursor}) {
  return (cursor || cursors.length > 0) && h("div.pager", {},
    h("span", {}, `Page ${cursors.length + 1}`),
    button("Previous", () => cursors.pop(), {disabled: !cursors.length}),
    button("Next", () => cursor && cursors.push(cursor), {disabled: !cursor}));
}

/**
 * The keys below `prefix` that contain a text.
 * @param {Kind} kind
 * @param {string} prefix
 * @param {string} contains
 * @param {string} [selected]
 */
export function search(kind, prefix, contains, selected) {
  const roots = readable();
  const scopes = roots && !mayReadAll(prefix) ? roots.prefixes : [prefix];
  return h("nav.tree", {"aria-label": "Keys", onkeydown}, scopes.map(scope => {
    const path = withQuery(`/v1/${kind}:keys`, {prefix: scope, contains, limit: PAGE});
    /** @type {string[]} */
    const cursors = local(`cursors ${path}`, []);
    return loaded(scan(path, cursors[cursors.length - 1]), list => [
      h("ul", {}, list.keys.map(key => leaf(key, key, selected, prefix))),
      isScanning(list) ? note("Searching… Select a folder to search only there.") : [
        note(count(list.keys.length, "match", "matches"), scopes.length > 1 && ` in ${visible(scope)}`, " ",
          button("Search again", () => refresh(path), {class: "quiet"})),
        pager(cursors, list),
      ],
    ]);
  }));
}

/** @param {KeyList} found */
const isScanning = found => found.cursor !== null && found.keys.length < PAGE;

/**
 * The node scans a part of the keys for each request. This goes on until a page is full.
 * @param {string} path
 * @param {string | undefined} from
 * @returns {Live<KeyList>}
 */
function scan(path, from) {
  return follow(`${path} ${from}`, async (publish, signal) => {
    await new Promise(resolve => setTimeout(resolve, TYPING_MS));
    /** @type {KeyList} */
    const found = {keys: [], prefixes: [], cursor: from || null};
    do {
      const list = await get(found.cursor ? `${path}&cursor=${encodeURIComponent(found.cursor)}` : path, signal);
      found.keys.push(...list.keys);
      found.cursor = list.cursor;
      publish(found);
    } while (isScanning(found));
    // A search is costly, so only the user, or a change by this page, repeats it soon.
    return 3600e3;
  });
}

/**
 * The arrow keys move through the rows.
 * @param {KeyboardEvent} event
 */
function onkeydown(event) {
  const step = event.key === "ArrowDown" ? 1 : event.key === "ArrowUp" ? -1 : 0;
  const links = [.../** @type {HTMLElement} */ (event.currentTarget).querySelectorAll("a")];
  const next = step && links[links.findIndex(it => it === event.target) + step];
  if (!next) return;
  event.preventDefault();
  next.focus();
}
