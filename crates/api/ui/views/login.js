// Login: by a token, or by the name and password of a user, which the node exchanges for a token.

import {Problem, get, hasToken, request, setToken} from "../lib/api.js";
import {h} from "../lib/dom.js";
import {sentence} from "../lib/format.js";
import {forget, local, redraw} from "../lib/live.js";
import {button, command, note, notice} from "../lib/parts.js";
import {link} from "../lib/route.js";
import {forgetCluster} from "../state/cluster.js";
import {forgetDrafts} from "./editor.js";

/** @param {Route} at */
export function login(at) {
  const state = local("login", {
    isUser: false,
    isBusy: false,
    error: hasToken() && at.view !== "login" ? "The node no longer accepts your login." : "",
  });
  /** @param {SubmitEvent} event */
  const onsubmit = async event => {
    event.preventDefault();
    Object.assign(state, {isBusy: true, error: ""});
    redraw();
    try {
      await logIn(new FormData(/** @type {HTMLFormElement} */ (event.target)));
      if (at.view === "login") location.hash = link("overview");
      beginAnew();
    } catch (error) {
      setToken(null);
      if (!(error instanceof Problem)) throw error;
      Object.assign(state, {isBusy: false, error: sentence(error.message)});
      redraw();
    }
  };
  /** @type {(text: string, isUser: boolean) => Content} */
  const way = (text, isUser) => {
    const choose = () => Object.assign(state, {isUser, error: ""});
    return button(text, choose, {"aria-pressed": String(state.isUser === isUser)});
  };
  /** @type {(label: string, attributes: Record<string, unknown>) => Content} */
  const field = (label, attributes) => h("label", {key: label}, label, h("input", {required: true, ...attributes}));
  return h("main.login", {}, h("form.card", {onsubmit, method: "post"},
    h("h1", {}, h("img", {src: "icon.svg", alt: "", width: 32, height: 32}), "Log in to dui"),
    h("div.tabs", {}, way("With a token", false), way("As a user", true)),
    state.isUser ? [
      field("Name", {name: "name", autocomplete: "username", autocapitalize: "none", autofocus: true}),
      field("Password", {name: "password", type: "password", autocomplete: "current-password"}),
    ] : field("Token", {name: "token", type: "password", autocomplete: "off", autofocus: true}),
    state.error && notice("bad", state.error),
    !isSecureContext && notice("warn", "This connection has no TLS, so others on the network can read what you send."),
    h("button.button.primary", {disabled: state.isBusy}, "Log in"),
    !state.isUser && [
      note("No token yet? An admin creates one on a manager:"),
      command("dui token create --role read --name me"),
    ]));
}

/** @param {FormData} form */
async function logIn(form) {
  setToken(null);
  const json = {name: form.get("name"), password: form.get("password")};
  const token = json.name ? (await request("POST", "/v3/auth/authenticate", {json})).token : form.get("token");
  if (!/^\s*[!-~]+\s*$/.test(token)) throw new Problem(401, "wrong_token", "a token is one word of ASCII characters");
  setToken(token.trim());
  await get("/v1/status");
}

export function logOut() {
  setToken(null);
  forgetDrafts();
  beginAnew();
}

function beginAnew() {
  forgetCluster();
  forget();
}
