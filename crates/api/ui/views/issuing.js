// Issuing: the form for a new invitation or token, and then its secret. Only the state of the open
// view holds a secret, so it reaches no storage and no URL.

import {Problem, request} from "../lib/api.js";
import {tell} from "../lib/dialog.js";
import {h} from "../lib/dom.js";
import {sentence} from "../lib/format.js";
import {local, redraw, refresh} from "../lib/live.js";
import {button, notice} from "../lib/parts.js";
import {cluster} from "../state/cluster.js";

/**
 * @typedef {object} Credential
 * @property {string} noun
 * @property {string} path
 * @property {Content} fields
 * @property {(typed: Record<string, string>) => unknown} json The request.
 * @property {(made: any, protection: Protection) => Content} secrets
 */

/** @type {(label: string, name: string, attributes: Record<string, unknown>, tag?: string) => Content} */
const field = (label, name, attributes, tag = "input") => h("label", {}, label,
  h(tag, {name, autocomplete: "off", autocapitalize: "none", spellcheck: "false", ...attributes}));

/** @type {(roles: string[], autofocus: boolean) => Content} */
const role = (roles, autofocus) => h("label", {}, "Role",
  h("select", {name: "role", autofocus}, roles.map(it => h("option", {}, it))));

/** @param {string} text */
const words = text => text.split(/[\s,]+/).filter(Boolean);

/** @type {Credential} */
export const INVITATION = {
  noun: "invitation",
  path: "/v1/invitations",
  fields: [
    role(["worker", "manager"], true),
    field("Lasts", "ttl", {placeholder: "24h"}),
    field("Hosts", "uses", {type: "number", min: 1, max: 2 ** 32 - 1, placeholder: "any number"}),
    field("More names in their certificates", "names", {placeholder: "none"}),
  ],
  json: it => ({role: it.role, ttl: it.ttl.trim() || null, uses: Number(it.uses) || null, tls_names: words(it.names)}),
  secrets: made => copyable("line", `dui join ${made.token}`,
    `To add a ${made.role}, run this on its host. With the Debian package, add --systemd:`),
};

/** @type {Credential} */
export const TOKEN = {
  noun: "token",
  path: "/v1/tokens",
  fields: [
    field("Name", "name", {required: true, maxlength: 64, autofocus: true}),
    role(["read", "write", "admin"], false),
    field("Lasts", "ttl", {placeholder: "until revoked, or such as 90d"}),
    field("Key prefixes, one on each line", "prefixes", {rows: 2, placeholder: "optional"}, "textarea"),
    field("Services", "services", {rows: 2, placeholder: "optional"}, "textarea"),
  ],
  json: it => ({
    name: it.name.trim(), role: it.role, ttl: it.ttl.trim() || null, services: words(it.services),
    // A prefix keeps its spaces and commas. Without them, it would cover more keys.
    prefixes: it.prefixes.split(/[\r\n]/).filter(Boolean),
  }),
  secrets(made, {tls, ca}) {
    const name = cluster.node && /^[a-z\d][\w.-]*$/i.test(cluster.node.cluster) ? cluster.node.cluster : "dui";
    const line = `dui context add ${name} ${made.context}${tls && !ca ? " --ca-file ca.pem" : ""}`;
    return [
      copyable("token", made.token, `The token ${made.name}, for programs and for this page:`),
      copyable("line", line, "To use it with the commands of another machine, run there:"),
    ];
  },
};

/**
 * The button that opens the form, or else the panel with the form or with its result.
 * @param {Credential} kind
 * @param {Protection} protection
 * @returns {{opener?: Content, panel?: Content}}
 */
export function issuing({noun, path, fields, json, secrets}, protection) {
  const state = local(`new ${noun}`, {isOpen: false, isBusy: false, error: "", made: null});
  if (!state.isOpen) return {opener: button(`New ${noun}`, () => (state.isOpen = true), {class: "primary"})};
  const close = () => Object.assign(state, {isOpen: false, error: "", made: null});
  if (state.made) {
    return {panel: h("div.editor.issuing", {key: "secret", tabindex: -1, autofocus: true},
      notice("good", "Copy this secret now. It is shown only once."),
      secrets(state.made, protection), h("div.tools", {}, button("Done", close)))};
  }
  /** @param {SubmitEvent} event */
  const onsubmit = async event => {
    event.preventDefault();
    if (state.isBusy) return;
    const typed = Object.fromEntries(new FormData(/** @type {HTMLFormElement} */ (event.target)));
    Object.assign(state, {isBusy: true, error: ""});
    redraw();
    try {
      state.made = await request("POST", path, {json: json(/** @type {Record<string, string>} */ (typed))});
    } catch (error) {
      if (!(error instanceof Problem)) throw error;
      state.error = sentence(error.message);
    }
    state.isBusy = false;
    refresh(path);
    redraw();
  };
  const disabled = state.isBusy;
  return {panel: h("form.editor.issuing", {onsubmit},
    h("div.fields", {key: "fields"}, fields),
    state.error && notice("bad", state.error),
    h("div.tools", {key: "tools"},
      h("button.button.primary", {disabled}, `Create ${noun}`), button("Cancel", close, {disabled})))};
}

/**
 * @param {"token" | "line"} what
 * @param {string} text
 * @param {string} explanation
 */
function copyable(what, text, explanation) {
  /** @param {{target: HTMLElement}} event */
  const onclick = ({target}) => {
    /** @type {Selection} */ (getSelection()).selectAllChildren(/** @type {Node} */ (target.previousSibling));
    // A page without TLS has no `navigator.clipboard`.
    if (document.execCommand("copy")) tell("good", `Copied the ${what}.`);
    else tell("bad", `The browser refuses to copy. The ${what} is selected, so copy it with the keyboard.`);
  };
  return h("div.copyable", {}, h("p", {}, explanation), h("pre.command", {class: what, tabindex: 0}, text),
    h("button.button", {onclick, "aria-label": `Copy the ${what}`}, "Copy"));
}
