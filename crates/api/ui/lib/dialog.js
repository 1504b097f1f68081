// Dialogs: a question before a change, and the news of its outcome.

import {Problem} from "./api.js";
import {h, patch} from "./dom.js";
import {sentence} from "./format.js";
import {button, notice} from "./parts.js";

const news = document.body.appendChild(document.createElement("div"));
news.className = "news";
news.setAttribute("role", "status");
let fading = 0;

/**
 * Asks in a modal dialog. The focus begins on its first field, or on Cancel.
 * @param {string} title
 * @param {Content} body
 * @param {string} verb The text of the button that agrees.
 * @returns {Promise<FormData | null>} The fields of the body, or `null` if the user has declined.
 */
export function ask(title, body, verb, style = "danger") {
  const dialog = document.body.appendChild(document.createElement("dialog"));
  dialog.setAttribute("aria-label", title);
  return new Promise(resolve => {
    /** @param {SubmitEvent} event */
    const onsubmit = event => {
      event.preventDefault();
      resolve(new FormData(/** @type {HTMLFormElement} */ (event.target)));
      dialog.close();
    };
    const buttons = [button("Cancel", () => dialog.close()), h("button.button", {class: style}, verb)];
    patch(dialog, h("form", {onsubmit}, h("h2", {}, title), body, h("div.tools", {}, buttons)));
    dialog.onclose = () => {
      resolve(null);
      dialog.remove();
    };
    dialog.showModal();
  });
}

/**
 * Says what has happened. A failure stays until the user dismisses it.
 * @param {"good" | "bad"} tone
 * @param {string} text
 */
export function tell(tone, text) {
  const dismiss = () => patch(news, null);
  clearTimeout(fading);
  patch(news, notice(tone, h("span", {}, text), tone === "bad" && button("Dismiss", dismiss)));
  if (tone === "good") fading = setTimeout(dismiss, 5000);
}

/**
 * Tells the user why an action has failed.
 * @param {unknown} error
 */
export function complain(error) {
  if (!(error instanceof Problem)) throw error;
  tell("bad", sentence(error.message));
}
