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
 * @property {{mine: Value, theirs: Entry | null, cause: keyof typeof CONFLICTS}} [conflict]
 * @property {string} [error]
 * @property {boolean} [isBusy]
 */

/** A browser's text field needs seconds for more. */
export const EDIT_BYTES_MAX = 256 * 1024;

/** What each conflict says, and the button that saves anyway. */
const CONFLICTS = {
  changed: ["Somebody else has written the key meanwhile. Saving yours would change this:", "Overwrite with mine"],
  exists: ["This key exists already. Saving yours would change this:", "Overwrite with mine"],
  deleted: ["The entry was deleted meanwhile.", "Create it again"],
  // Without its lease, the key of a lock would block that lock for ever.
  ended: ["The entry is gone. It had a lease or a time to live, and a new one would never end.", ""],
};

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
  const shown = form === "base64" ? btoa(latin1(bytes)).replace(/.{76}/g, "$&\n") :
    (text || "").replace(/\r\n/g, "\n");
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
  return fields(kind, draft, warning, () => finish(draft), false);
}

/**
 * @param {Kind} kind
 * @param {string} prefix
 */
export function creation(kind, prefix) {
  const back = here({create: ""});
  if (!mayWriteAny()) return card(`New ${kind} entry`, closer(back), note("You may not write entries."));
  /** @type {Draft} */
  const draft = drafts.get(kind) || local(`new ${kind}`, {key: prefix, text: "", form: "text", base: null});
  if (draft.text) drafts.set(kind, draft);
  /** @param {{target: HTMLInputElement}} event */
  const oninput = event => {
    Object.assign(draft, {key: event.target.value, base: null, conflict: undefined});
    redraw();
  };
  const key = h("label", {key: "key"}, "Key",
    h("input.mono", {value: draft.key, oninput, required: true, autofocus: true, autocapitalize: "none"}));
  const cancel = () => {
    finish(draft);
    location.hash = back;
  };
  return card(`New ${kind} entry`, closer(back), fields(kind, draft, key, cancel, true));
}

/**
 * @param {Kind} kind
 * @param {Draft} draft
 * @param {Content} above
 * @param {() => unknown} close
 * @param {boolean} isNew
 */
function fields(kind, draft, above, close, isNew) {
  const {conflict} = draft;
  /** @param {SubmitEvent} event */
  const onsubmit = event => {
    event.preventDefault();
    if (verb && !draft.isBusy) save(kind, draft, isNew);
  };
  /** @param {{target: HTMLTextAreaElement}} event */
  const oninput = event => {
    draft.text = event.target.value;
    redraw();
  };
  const [explanation, verb] = conflict ? CONFLICTS[conflict.cause] : ["", "Save"];
  return h("form.editor", {key: isNew ? kind : `${kind} ${draft.key}`, onsubmit},
    above,
    h("label", {key: "value"}, draft.form === "base64" ? "Value, in base64" : "Value",
      h("textarea.mono", {value: draft.text, oninput, rows: 12, spellcheck: "false", autofocus: !isNew})),
    conflict && h("div.conflict", {key: "conflict", tabindex: -1, autofocus: true},
      notice("warn", h("strong", {}, "Conflict: nothing was saved. "), explanation),
      conflict.theirs && changes(conflict.theirs, conflict.mine)),
    draft.error && notice("bad", draft.error),
    kind === "shared" && note("Shared entries have no conditions: a write at the same moment can replace yours."),
    h("div.tools", {key: "tools"},
      // With another key it is a new button, so a second Enter on Save does not overwrite.
      verb && h("button.button", {key: verb, class: conflict ? "danger" : "primary", disabled: draft.isBusy}, verb),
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
 * @param {boolean} isNew
 */
async function save(kind, draft, isNew) {
  const {key, form, text, base} = draft;
  Object.assign(draft, {isBusy: true, error: ""});
  redraw();
  try {
    if (await replace(kind, key, bytesOf(draft), base)) {
      tell("good", `Saved ${visible(key)}.`);
      finish(draft);
      if (isNew) location.hash = link(`entries/${kind}`, {key});
    } else {
      const mine = form === "base64" ? {value_base64: text} : {value: new TextDecoder().decode(bytesOf(draft))};
      const theirs = (draft.base = await read(kind, key));
      const wasToEnd = base && ("lease" in base ? base.lease : base.ttl_ms) !== null;
      draft.conflict = {mine, theirs, cause: theirs ? (base ? "changed" : "exists") : wasToEnd ? "ended" : "deleted"};
    }
  } catch (error) {
    if (!(error instanceof Problem)) throw error;
    draft.error = sentence(error.message);
  }
  draft.isBusy = false;
  reload(kind);
  redraw();
}

/**
 * Drops a draft. Its form has the focus, which moves to the details around it.
 * @param {Draft} draft
 */
function finish(draft) {
  draft.text = "";
  for (const [name, it] of drafts) {
    if (it === draft) drafts.delete(name);
  }
  const details = document.querySelector(".details");
  if (details instanceof HTMLElement) details.focus();
}

addEventListener("beforeunload", event => drafts.size && event.preventDefault());
