// Routes: each view has a URL, `#/VIEW/TAB?QUERY`. Browsers do not send the part after `#`, so names
// and keys in it reach no proxy's log.

import {withQuery} from "./api.js";
import {redraw} from "./live.js";

/** @returns {Route} */
export function route() {
  const [path, ...query] = location.hash.slice(2).split("?");
  const [view, tab] = path.split("/");
  return {view: view || "overview", tab: tab || "", query: Object.fromEntries(new URLSearchParams(query.join("?")))};
}

/**
 * @param {string} path
 * @param {Route["query"]} query
 */
export const link = (path, query = {}) => withQuery(`#/${path}`, query);

/**
 * The present URL with some parameters changed.
 * @param {Route["query"]} changes
 */
export function here(changes) {
  const {view, tab, query} = route();
  return link(tab ? `${view}/${tab}` : view, {...query, ...changes});
}

/**
 * Changes parameters without a new step in the browser's history.
 * @param {Route["query"]} changes
 */
export function amend(changes) {
  history.replaceState(null, "", here(changes));
  redraw();
}
