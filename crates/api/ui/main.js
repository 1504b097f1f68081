// The page: its frame, its navigation, its keys, and what it says when its node is gone.

import {hasToken} from "./lib/api.js";
import {h, patch} from "./lib/dom.js";
import {sentence, time} from "./lib/format.js";
import {drawWith, redraw} from "./lib/live.js";
import {button, heading, note} from "./lib/parts.js";
import {link, route} from "./lib/route.js";
import {cluster, dashboards, followCluster} from "./state/cluster.js";
import {rights} from "./state/rights.js";
import {samples} from "./state/samples.js";
import {access} from "./views/access.js";
import {entries} from "./views/entries.js";
import {events} from "./views/events.js";
import {locks} from "./views/locks.js";
import {logOut, login} from "./views/login.js";
import {members} from "./views/members.js";
import {overview} from "./views/overview.js";
import {services} from "./views/services.js";
import {top} from "./views/top.js";

const THEME = "dui-theme";

/** @type {{name: string, title: string, show: (at: Route) => Content, icon: string}[]} */
const VIEWS = [
  {name: "overview", title: "Overview", show: overview, icon: "M2 10h3.5l2.5-6 4 12 2.5-6h3.5"},
  {name: "members", title: "Members", show: members, icon: "M8 3h4v4h-4zM2 13h4v4h-4zM14 13h4v4h-4zM9 7l-4 6M11 7l4 6"},
  {name: "services", title: "Services", show: services, icon: "M10 2l7 4v8l-7 4-7-4v-8zM3 6l7 4 7-4M10 10v8"},
  {name: "entries", title: "Entries", show: entries, icon: "M3 4h9M5 4v12h3M5 10h3M11 10h6M11 16h6"},
  {name: "locks", title: "Locks", show: locks, icon: "M4 9h12v8h-12zM7 9v-3a3 3 0 0 1 6 0v3M10 12v2"},
  {name: "events", title: "Events", show: events, icon: "M11 2l-7 9h5l-1 7 8-10h-5z"},
  {name: "access", title: "Access", show: access, icon: "M9 11a3.5 3.5 0 1 0-5 5 3.5 3.5 0 0 0 5-5l8-8M14 6l3 3"},
  {name: "top", title: "Top", show: top, icon: "M3 5h14M3 10h9M3 15h4"},
];

function page() {
  const at = route();
  const {trouble, node} = cluster;
  if (at.view === "login" || (trouble && trouble.status === 401)) {
    document.title = "Log in · dui";
    return login(at);
  }
  followCluster();
  const view = VIEWS.find(({name}) => name === at.view);
  document.title = [view && view.title, node && node.name, "dui"].filter(Boolean).join(" · ");
  // Until the node has let us in, more requests would only be more refusals.
  const isAdmitted = cluster.members.size > 0;
  if (isAdmitted) samples();
  const content = isAdmitted && (view ? view.show(at) : [heading("Not found"), note("This page has no such view.")]);
  return h("div.frame", {},
    button("Skip to the content", () => element("main").focus(), {class: "skip"}),
    h("aside", {}, brand(), navigation(at), h("footer", {}, isAdmitted && account(), themeSwitch())),
    h("main", {tabindex: -1},
      banner() || leaderless(at), h("div.view", {key: at.view, class: trouble && "old"}, content)));
}

function brand() {
  const {node} = cluster;
  return h("a.brand", {href: link("overview"), title: node && `dui ${node.build}`},
    h("img", {src: "icon.svg", alt: "", width: 32, height: 32}),
    h("span", {}, h("strong", {}, node ? node.cluster : "dui"), node && h("small", {}, `at ${node.name}`)));
}

/** @param {Route} at */
function navigation(at) {
  const failed = [...cluster.members.values()].filter(member => member.state === "failed").length;
  const known = cluster.members.size > 0 && rights();
  const offered = VIEWS.filter(({name}) => name !== "access" || (known && known.role === "admin"));
  return h("nav", {"aria-label": "Views"}, offered.map(({name, title, icon}) => {
    return h("a", {href: link(name), "aria-current": name === at.view && "page"},
      h("svg", {viewBox: "0 0 20 20", "aria-hidden": "true"}, h("path", {d: icon})),
      h("span", {}, title),
      name === "members" && failed > 0 && h("b", {title: "failed members"}, failed));
  }));
}

function account() {
  const known = rights();
  const who = known && h("span.who", {}, known.name && h("strong", {}, known.name), h("small", {}, known.role));
  if (hasToken()) return [who, button("Log out", logOut, {class: "quiet"})];
  return known && known.role !== "admin" && [who, h("a.button.quiet", {href: link("login")}, "Log in")];
}

function themeSwitch() {
  const root = document.documentElement.dataset;
  const isDark = root.theme ? root.theme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
  const [other, text] = isDark ? ["light", "Light theme"] : ["dark", "Dark theme"];
  return button(text, () => localStorage.setItem(THEME, (root.theme = other)), {class: "quiet", key: "theme"});
}

function banner() {
  // The addresses must be here before the node goes away.
  const others = dashboards().slice(0, 5);
  const {trouble, heardAt, node} = cluster;
  if (!trouble) return null;
  const cause = trouble.status ? sentence(trouble.message) : `${node ? node.name : "The node"} does not answer.`;
  const hasData = cluster.members.size > 0;
  return h("div.notice.bad.banner", {role: "alert", key: "banner"},
    h("p", {}, hasData && h("strong", {}, `This data is old, from ${time(heardAt)}. `), cause, " Reconnecting…"),
    others.length > 0 && h("div.tools", {}, "Continue at", others.map(({name, host, base}) => {
      return h("a.button", {href: base + location.hash}, name, h("small", {}, host));
    })));
}

/**
 * A request for the managers' data waits for seconds before it fails. This says at once that the data may be old.
 * @param {Route} at
 */
function leaderless({view, tab}) {
  const needsLeader = view === "locks" || view === "access" || (view === "entries" && tab !== "shared");
  return needsLeader && cluster.leader && cluster.leader.state !== "led" && h("div.notice.warn.banner", {role: "alert"},
    h("p", {}, "There is no leader, so this view is not current. ", h("a", {href: link("overview")}, "See why.")));
}

/** @param {string} selector */
const element = selector => /** @type {HTMLElement} */ (document.querySelector(selector));

document.addEventListener("keydown", event => {
  const isTyping = event.target instanceof Element && event.target.closest("input, textarea, .issuing");
  if (isTyping || event.ctrlKey || event.metaKey || event.altKey || element("dialog")) return;
  const view = VIEWS[Number(event.key) - 1];
  if (view) location.hash = link(view.name);
  if (event.key === "Escape" && element("[data-escape]")) element("[data-escape]").click();
  if (event.key === "/" && element(".filter")) {
    event.preventDefault();
    element(".filter").focus();
  }
});
addEventListener("hashchange", ({oldURL, newURL}) => {
  if (oldURL.split("?")[0] !== newURL.split("?")[0]) scrollTo(0, 0);
  redraw();
});
document.documentElement.dataset.theme = localStorage.getItem(THEME) || "";
drawWith(() => patch(element("#page"), page()));
