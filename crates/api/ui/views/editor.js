// Editor: changes or creates an entry. It writes only over the version that the user has seen.

import {Problem} from "../lib/api.js";
import {tell} from "../lib/dialog.js";
import {h} from "../lib/dom.js";
import {sentence, visible} from "../lib/format.js";
import {local, redraw} from "../lib/live.js";
import {button, card, closer, note, notice} from "../lib/parts.js";
import {here, link} from "../lib/route.js";
import {decode, fromBase64, latin1, utf8} from "../lib/value.js";
import {etagOf, read, reload, replace} from "../state/entries.js";
import {mayWriteAny} from "../state/rights.js";
import {changes} from "./value.js";

/**
 * @typedef {object} Draft
 * @property {string} key
 * @property {string} text
 * @property {"text" | "crlf" | "base64"} form A text field turns every line break into LF, so others need a form.
 * @property {Entry | null} base What a write replaces.
 * @property {{mine: Value, theirs: Entry | null}} [conflict]
 * @property {string} [error]
 * @property {boolean} [isBusy]
 */

/** Drafts outlive a visit to another view. @type {Map<string, Draft>} */
const drafts = new Map();

export const forgetDrafts = () => drafts.clear();

/**
 * Begins to edit an entry.
 * @param {Kind} kind
 * @param {Entry} base
 */
export function edit(kind, base) {
  const {bytes, text} = decode(base);
  const form = text === null ? "base64" : !text.includes("\r") ? "text" :
    /[\r\n]/.test(text.replace(/\r\n/g, "")) ? "base64" : "crlf";
  const shown = form === "base64" ? btoa(latin1(bytes)) : (text || "").replace(/\r\n/g, "\n");
  drafts.set(`${kind} ${base.key}`, {key: base.key, text: shown, form, base});
}

/**
 * The editor of an entry, if the user is editing it.
 * @param {Kind} kind
 * @param {string} key
 * @param {Entry | null | undefined} now
 */
export function editor(kind, key, now) {
  const draft = drafts.get(`${kind} ${key}`);
  if (!draft) return null;
  const isOutdated = now !== undefined && (now && etagOf(now)) !== (draft.base && etagOf(draft.base));
  const warning = isOutdated && !draft.conflict && !draft.isBusy &&
    notice("warn", "The entry has changed since you began. Saving shows the difference first.");
  return fields(kind, draft, warning, () => drafts.delete(`${kind} ${key}`));
}

/**
 * @param {Kind} kind
 * @param {string} prefix
 */
export function creation(kind, prefix) {
  const back = here({create: ""});
  if (!mayWriteAny()) return card(`New ${kind} entry`, closer(back), note("You may not write entries."));
  /** @type {Draft} */
  const draft = local(`new ${kind}`, {key: prefix, text: "", form: "text", base: null});
  /** @param {{target: HTMLInputElement}} event */
  const oninput = event => {
    Object.assign(draft, {key: event.target.value, base: null, conflict: undefined});
    redraw();
  };
  const key = h("label", {key: "key"}, "Key",
    h("input.mono", {value: draft.key, oninput, required: true, autofocus: true, autocapitalize: "none"}));
  return card(`New ${kind} entry`, closer(back), fields(kind, draft, key, () => (location.hash = back), false));
}

/**
 * @param {Kind} kind
 * @param {Draft} draft
 * @param {Content} above
 * @param {() => unknown} close
 */
function fields(kind, draft, above, close, autofocus = true) {
  const {conflict} = draft;
  /** @param {SubmitEvent} event */
  const onsubmit = event => {
    event.preventDefault();
    save(kind, draft);
  };
  /** @param {{target: HTMLTextAreaElement}} event */
  const oninput = event => (draft.text = event.target.value);
  const verb = !conflict ? "Save" : conflict.theirs ? "Overwrite with mine" : "Create it again";
  return h("form.editor", {onsubmit},
    above,
    h("label", {key: "value"}, draft.form === "base64" ? "Value, in base64" : "Value",
      h("textarea.mono", {value: draft.text, oninput, rows: 12, spellcheck: "false", autofocus})),
    conflict && h("div.conflict", {key: "conflict"},
      notice("warn", h("strong", {}, "Conflict: nothing was saved. "), conflict.theirs ?
        "The key has another value than the one you began with. Saving yours would change this:" :
        "The entry was deleted meanwhile."),
      conflict.theirs && changes(conflict.theirs, conflict.mine)),
    draft.error && notice("bad", draft.error),
    kind === "shared" && note("Shared entries have no conditions: a write at the same moment can replace yours."),
    h("div.tools", {key: "tools"},
      // With another key it is a new button, so a second Enter on Save does not overwrite.
      h("button.button", {key: verb, class: conflict ? "danger" : "primary", disabled: draft.isBusy}, verb),
      button(conflict ? "Discard mine" : "Cancel", close)));
}

/** @param {Draft} draft */
function bytesOf({form, text}) {
  if (form !== "base64") return utf8(form === "crlf" ? text.replace(/\n/g, "\r\n") : text);
  try {
    return fromBase64(text);
  } catch {
    throw new Problem(400, "bad_parameter", "the value is not base64");
  }
}

/**
 * @param {Kind} kind
 * @param {Draft} draft
 */
async function save(kind, draft) {
  const {key, form, text} = draft;
  Object.assign(draft, {isBusy: true, error: ""});
  redraw();
  try {
    if (await replace(kind, key, bytesOf(draft), draft.base)) {
      tell("good", `Saved ${visible(key)}.`);
      if (drafts.get(`${kind} ${key}`) === draft) drafts.delete(`${kind} ${key}`);
      else location.hash = link(`entries/${kind}`, {key});
    } else {
      const mine = form === "base64" ? {value_base64: text} : {value: new TextDecoder().decode(bytesOf(draft))};
      draft.base = await read(kind, key);
      draft.conflict = {mine, theirs: draft.base};
    }
  } catch (error) {
    if (!(error instanceof Problem)) throw error;
    draft.error = sentence(error.message);
  }
  draft.isBusy = false;
  reload(kind);
  redraw();
}

addEventListener("beforeunload", event => drafts.size && event.preventDefault());
