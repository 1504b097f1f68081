// Parts: the pieces from which the views are built.

import {h} from "./dom.js";
import {number, sentence} from "./format.js";
import {local, redraw} from "./live.js";
import {amend, route} from "./route.js";

/** @type {Record<string, Tone>} */
const TONES = {
  alive: "good", joined: "good", passing: "good",
  suspect: "warn", warning: "warn",
  failed: "bad", critical: "bad", no_leader: "bad",
  leader: "accent", holder: "accent", info: "accent",
};

/** @param {string} state */
export const toneOf = state => TONES[state] || "idle";

/**
 * A state in its colour. The word is always there, so the colour is never the only sign.
 * @param {string} state
 */
export const badge = (state, text = state) => h("span.badge", {class: toneOf(state)}, text);

/** @param {string[]} texts */
export const chips = texts => h("span.chips", {}, texts.map(text => h("span.chip", {}, text)));

/**
 * @param {string} title
 * @param {Content[]} tools
 */
export const heading = (title, ...tools) => h("header.heading", {}, h("h1", {}, title), tools);

/**
 * @param {Content} title
 * @param {Content} tools
 * @param {Content[]} body
 */
export function card(title, tools, ...body) {
  return h("section.card", {}, title && h("header", {}, h("h2", {}, title), h("div.tools", {}, tools)), body);
}

/**
 * A list, and beside it the details of its selected item. On a phone, the details replace the list.
 * @param {Content} list
 * @param {Content} details
 */
export function split(list, details, style = "") {
  const classes = `${style} ${details ? "open" : ""}`;
  return h("div.split", {class: classes},
    h("div.list", {}, list), details && h("div.details", {tabindex: -1}, details));
}

/**
 * @param {string} text
 * @param {() => unknown} act
 * @param {Record<string, unknown>} attributes
 */
export function button(text, act, attributes = {}) {
  const onclick = () => {
    act();
    redraw();
  };
  return h("button.button", {type: "button", key: text, onclick, ...attributes}, text);
}

/** @param {string} href */
export const closer = href => h("a.button.quiet", {href, "data-escape": true}, "Close");

/**
 * Links of which one is the current one.
 * @param {[text: string, href: string, isCurrent: boolean][]} all
 */
export function tabs(all) {
  return h("nav.tabs", {}, all.map(([text, href, is]) => h("a", {href, "aria-current": is && "page"}, text)));
}

/**
 * A field that keeps its text in the parameter `q` of the URL.
 * @param {string} label
 */
export function filter(label) {
  /** @param {{target: HTMLInputElement}} event */
  const oninput = event => amend({q: event.target.value});
  const value = route().query.q || "";
  return h("input.filter", {type: "search", placeholder: label, "aria-label": label, value, oninput, maxlength: 256});
}

/**
 * Pairs of a name and a value. Pairs without a value are left out.
 * @param {[string, Content][]} pairs
 */
export function facts(pairs) {
  const known = pairs.filter(([, value]) => value || value === 0);
  return h("dl.facts", {}, known.map(([name, value]) => [h("dt", {}, name), h("dd", {}, value)]));
}

/** @param {string} text */
export const command = text => h("pre.command", {tabindex: 0}, text);

/**
 * What an empty view shows: the command that fills it.
 * @param {string} title
 * @param {string} explanation
 * @param {string} filling
 */
export function empty(title, explanation, filling) {
  return h("div.empty", {}, h("h3", {}, title), h("p", {}, explanation), command(filling));
}

/** @param {Content[]} text */
export const note = (...text) => h("p.note", {}, text);

/**
 * @param {Tone} tone
 * @param {Content[]} body
 */
export const notice = (tone, ...body) => h("div.notice", {class: tone, role: "alert"}, body);

/**
 * Shows live data, or why it is missing or old. The frame speaks for a node that does not answer.
 * @template T
 * @param {Live<T>} live
 * @param {(value: T) => Content} show
 * @returns {Content}
 */
export function loaded({value, error}, show) {
  if (value === undefined) return error ? notice("bad", sentence(error.message)) : h("p.note.loading", {}, "Loading…");
  return [error && error.status > 0 && notice("warn", "This may be old. ", sentence(error.message)), show(value)];
}

/**
 * Shows a long list one page at a time.
 * @template T
 * @param {string} key Another key begins at the first page again.
 * @param {T[]} all
 * @param {(page: T[]) => Content} show
 * @returns {Content}
 */
export function paged(key, all, show, size = 50) {
  const state = local(`page ${key}`, {page: 0});
  const page = Math.max(0, Math.min(state.page, Math.ceil(all.length / size) - 1));
  const [from, to] = [page * size, Math.min(all.length, (page + 1) * size)];
  return [
    show(all.slice(from, to)),
    all.length > size && h("div.pager", {},
      h("span", {}, `${number(from + 1)}–${number(to)} of ${number(all.length)}`),
      button("Previous", () => (state.page = page - 1), {disabled: page === 0}),
      button("Next", () => (state.page = page + 1), {disabled: to === all.length})),
  ];
}

/**
 * @template T
 * @typedef {object} Column
 * @property {string} title
 * @property {(row: T) => Content} cell
 * @property {(row: T) => string | number} [order] Makes the column sortable.
 * @property {string} [style] Classes. A narrow table drops the columns that are `minor`, then those that are `roomy`.
 */

const COLLATOR = new Intl.Collator("en", {numeric: true});

/**
 * A table. The parameter `sort` of the URL is the title of a column, with `-` for the reverse.
 * @template T
 * @param {string} key
 * @param {Column<T>[]} columns
 * @param {T[]} rows
 * @param {(row: T) => {key: string, isSelected?: boolean}} identify
 */
export function table(key, columns, rows, identify, pageSize = 50) {
  const {sort = "", q = ""} = route().query;
  const [by, sign] = sort.startsWith("-") ? [sort.slice(1), -1] : [sort, 1];
  const {order} = columns.find(column => column.title === by) || {order: undefined};
  const sorted = !order ? rows : [...rows].sort((one, other) => {
    const [a, b] = [order(one), order(other)];
    return sign * (typeof a === "string" ? COLLATOR.compare(a, String(b)) : a - Number(b));
  });
  const head = columns.map(({title, style, order: isSortable}) => {
    const onclick = () => amend({sort: sort === title ? `-${title}` : title});
    const direction = title === by && (sign > 0 ? "ascending" : "descending");
    return h("th", {class: style, "aria-sort": direction}, isSortable ? h("button", {onclick}, title) : title);
  });
  /** @param {T} row */
  const line = row => {
    const identity = identify(row);
    const cells = columns.map(({style, cell}) => h("td", {class: style}, cell(row)));
    return h("tr", {key: identity.key, class: identity.isSelected && "selected"}, cells);
  };
  if (!rows.length) return note("Nothing matches the filter.");
  return paged(`${key} ${sort} ${q}`, sorted, page => {
    return h("div.table", {}, h("table", {}, h("thead", {}, h("tr", {}, head)), h("tbody", {}, page.map(line))));
  }, pageSize);
}
