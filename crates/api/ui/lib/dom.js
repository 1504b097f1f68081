// DOM: views describe the page, and `patch` changes only what differs. So focus, selection and
// scrolling survive a live update. Nothing here parses markup: a string can only become a text node.
// No string can reorder or hide the text around it either.

import {unhidden} from "./format.js";

/** The attributes that people read. */
const READ = ["title", "aria-label", "placeholder"];
const SVG = "http://www.w3.org/2000/svg";

/** What each element was last drawn from. @type {WeakMap<Node, Tag>} */
const drawn = new WeakMap();

/**
 * Describes an element. The attribute `key` is its identity among its siblings, `on…` are its
 * listeners, and `autofocus` moves the focus to it when it appears.
 * @param {string} selector The name of the element, and its classes: `a.button.primary`.
 * @param {Record<string, unknown>} attributes
 * @param {Content[]} children
 * @returns {Tag}
 */
export function h(selector, attributes = {}, ...children) {
  const [name, ...classes] = selector.split(".");
  const all = [...classes, attributes.class].filter(Boolean).join(" ");
  return {name, attributes: {...attributes, class: all || null}, children: flat(children)};
}

/**
 * @param {Content} content
 * @returns {(Tag | string)[]}
 */
function flat(content) {
  if (Array.isArray(content)) return content.flatMap(flat);
  if (typeof content === "number") return [String(content)];
  if (typeof content === "string") return content ? [unhidden(content)] : [];
  return content ? [content] : [];
}

/**
 * Makes the children of `parent` equal to `content`.
 * @param {Element} parent
 * @param {Content} content
 */
export function patch(parent, content) {
  /** @type {Map<string, ChildNode[]>} */
  const spare = new Map();
  for (const node of [...parent.childNodes].reverse()) {
    const identity = identify(drawn.get(node) || "");
    const alike = spare.get(identity) || [];
    alike.push(node);
    spare.set(identity, alike);
  }
  const wanted = flat(content);
  const reused = wanted.map(child => (spare.get(identify(child)) || []).pop());
  // Removing first lets the others stay in place. A node that moves loses the focus.
  for (const nodes of spare.values()) nodes.forEach(node => node.remove());
  let place = parent.firstChild;
  wanted.forEach((child, index) => {
    const node = reused[index] || create(parent, child);
    if (node === place) place = node.nextSibling;
    else parent.insertBefore(node, place);
    if (typeof child !== "string") update(/** @type {HTMLElement} */ (node), child);
    else if (node.nodeValue !== child) node.nodeValue = child;
  });
}

/** @param {Tag | string} child */
function identify(child) {
  return typeof child === "string" ? "" : `${child.name} ${child.attributes.key}`;
}

/**
 * @param {Element} parent
 * @param {Tag | string} child
 * @returns {ChildNode}
 */
function create(parent, child) {
  if (typeof child === "string") return document.createTextNode(child);
  const isDrawing = child.name === "svg" || parent.namespaceURI === SVG;
  return isDrawing ? document.createElementNS(SVG, child.name) : document.createElement(child.name);
}

/**
 * @param {HTMLElement} element
 * @param {Tag} tag
 */
function update(element, tag) {
  const before = drawn.get(element);
  const old = before ? before.attributes : {};
  for (const name of Object.keys({...old, ...tag.attributes})) {
    const value = tag.attributes[name];
    if (value === old[name] || name === "key" || name === "autofocus") continue;
    if (name.startsWith("on")) Reflect.set(element, name, value || null);
    else if (name === "value") Reflect.get(element, name) === value || Reflect.set(element, name, value);
    else if (value === null || value === undefined || value === false) element.removeAttribute(name);
    else if (READ.includes(name)) element.setAttribute(name, unhidden(String(value)));
    else element.setAttribute(name, value === true ? "" : String(value));
  }
  drawn.set(element, tag);
  patch(element, tag.children);
  if (!before && tag.attributes.autofocus) element.focus();
}
