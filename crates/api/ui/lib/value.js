// Values: bytes as text, JSON, hexadecimal and base64. No conversion here loses a byte.

/** A token of JSON: a string, with its colon if it is a name, an empty container, a mark or a literal. */
const JSON_TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"(?:\s*:)?|\{\s*\}|\[\s*\]|[{}[\],]|[^\s{}[\],]+/g;
/** Larger JSON is shown as it is. */
const JSON_CHARS_MAX = 128 * 1024;
const INDENT_MAX = 24;

/** @param {string} text */
export const utf8 = text => new TextEncoder().encode(text);

/** @param {string} base64 */
export const fromBase64 = base64 => Uint8Array.from(atob(base64), it => it.charCodeAt(0));

/**
 * A string with one character for each byte. Such strings sort as the bytes do.
 * @param {Uint8Array} bytes
 */
export const latin1 = bytes => Array.from(bytes, it => String.fromCharCode(it)).join("");

/** @typedef {{bytes: Uint8Array, text: string | null, json: Token[] | null}} Decoded */
/** @typedef {{kind: "name" | "string" | "literal" | "mark", text: string}} Token */

/** @type {WeakMap<Value, Decoded>} */
const decoded = new WeakMap();

/**
 * The forms of a value. UTF-8 with control characters, such as Protobuf, counts as binary.
 * @param {Value} value
 */
export function decode(value) {
  const known = decoded.get(value);
  if (known) return known;
  const raw = value.value;
  const text = raw === undefined || /[^\P{Cc}\t\n\r]/u.test(raw) ? null : raw;
  const bytes = raw === undefined ? fromBase64(value.value_base64 || "") : utf8(raw);
  const forms = {bytes, text, json: text === null ? null : indent(text)};
  decoded.set(value, forms);
  return forms;
}

/**
 * The tokens of a JSON object or array, with line breaks. `JSON.stringify` would round large numbers.
 * @param {string} text
 * @returns {Token[] | null}
 */
function indent(text) {
  if (text.length > JSON_CHARS_MAX || !/^\s*[{[]/.test(text)) return null;
  try {
    JSON.parse(text);
  } catch {
    return null;
  }
  let depth = 0;
  const line = () => "\n" + "  ".repeat(Math.min(depth, INDENT_MAX));
  return (text.match(JSON_TOKEN) || []).map(token => {
    if (token === "{" || token === "[") depth++;
    if (token === "}" || token === "]") depth--;
    if (/^[{[,]$/.test(token)) return {kind: "mark", text: token + line()};
    if (/^[}\]]$/.test(token)) return {kind: "mark", text: line() + token};
    if (token.endsWith(":")) return {kind: "name", text: `${token.slice(0, -1).trimEnd()}: `};
    return {kind: token.startsWith('"') ? "string" : "literal", text: token};
  });
}

/**
 * Lines of 16 bytes: the offset, the bytes, and those that are ASCII.
 * @param {Uint8Array} bytes
 */
export function hexDump(bytes) {
  const lines = [];
  for (let offset = 0; offset < bytes.length; offset += 16) {
    const row = bytes.subarray(offset, offset + 16);
    const hex = Array.from(row, it => it.toString(16).padStart(2, "0")).join(" ");
    lines.push(`${offset.toString(16).padStart(6, "0")}  ${hex.padEnd(47)}  ${latin1(row).replace(/[^ -~]/g, ".")}`);
  }
  return lines.join("\n");
}

/**
 * The form in which two values are easiest to compare.
 * @param {Value} value
 */
export function comparable(value) {
  const {bytes, text, json} = decode(value);
  if (json) return json.map(token => token.text).join("");
  return text === null ? hexDump(bytes) : text;
}

/**
 * One short line about a value.
 * @param {Value} value
 */
export function summary(value) {
  const {bytes, text} = decode(value);
  if (text === null) return `(${bytes.length} bytes of binary data)`;
  return text.length > 200 ? `${text.slice(0, 200)}…` : text;
}
