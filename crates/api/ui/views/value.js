// Value: shows one value as JSON, text or bytes, and the changes between two.

import {diff} from "../lib/diff.js";
import {h} from "../lib/dom.js";
import {bytes as size, count} from "../lib/format.js";
import {local} from "../lib/live.js";
import {button, note} from "../lib/parts.js";
import {comparable, decode, hexDump} from "../lib/value.js";

const TEXT_CHARS_MAX = 128 * 1024;
const HEX_BYTES_MAX = 16 * 1024;
/** JSON with more tokens has no colours. */
const TOKENS_MAX = 5000;
const DIFF_LINES_MAX = 1000;

/**
 * @param {string} name Also the name of the downloaded file.
 * @param {Value} value
 */
export function valueView(name, value) {
  const {bytes, text, json} = decode(value);
  if (!bytes.length) return note("The value is empty.");
  const forms = [...(json ? ["JSON"] : []), ...(text === null ? [] : ["Text"]), "Hex"];
  const state = local(`form ${name}`, {form: ""});
  const form = forms.includes(state.form) ? state.form : forms[0];
  const isCut = form === "Hex" ? bytes.length > HEX_BYTES_MAX : (text || "").length > TEXT_CHARS_MAX;
  const shown =
    form === "Hex" ? hexDump(bytes.subarray(0, HEX_BYTES_MAX)) :
    form === "Text" || !json ? (text || "").slice(0, TEXT_CHARS_MAX) :
    json.length > TOKENS_MAX ? comparable(value) :
    json.map(token => (token.kind === "mark" ? token.text : h("span", {class: token.kind}, token.text)));
  return [
    h("div.tools.padded", {},
      h("div.tabs", {}, forms.map(it => button(it, () => (state.form = it), {"aria-pressed": String(it === form)}))),
      button("Download", () => download(name, bytes), {class: "quiet"})),
    h("pre.value", {key: form, tabindex: 0, class: form === "Hex" && "hex"}, shown),
    isCut && note(`This is the beginning of ${size(bytes.length)}. The download has all of it.`),
  ];
}

/**
 * @param {string} name
 * @param {Uint8Array} bytes
 */
function download(name, bytes) {
  const href = URL.createObjectURL(new Blob([bytes], {type: "application/octet-stream"}));
  Object.assign(document.createElement("a"), {href, download: name.split("/").pop() || "value"}).click();
  URL.revokeObjectURL(href);
}

/** The last comparison of each value. @type {WeakMap<Value, {before: Value, content: Content}>} */
const compared = new WeakMap();

/**
 * @param {Value} before
 * @param {Value} after
 * @returns {Content}
 */
export function changes(before, after) {
  const known = compared.get(after);
  if (known && known.before === before) return known.content;
  // Indented JSON hides a change of white space, so then the texts themselves are compared.
  const indented = diff(comparable(before), comparable(after));
  const lines = indented.length ? indented : diff(before.value || "", after.value || "");
  const content = !lines.length ? note("The values are equal.") : [
    h("pre.value.diff", {tabindex: 0}, lines.slice(0, DIFF_LINES_MAX).map(({kind, text}) => {
      return h(kind === "added" ? "ins" : kind === "removed" ? "del" : "span", {class: kind}, text);
    })),
    lines.length > DIFF_LINES_MAX && note(`${count(lines.length - DIFF_LINES_MAX, "more line")} not shown.`),
  ];
  compared.set(after, {before, content});
  return content;
}
