// Format: numbers, times and names for people.

const NUMBER = new Intl.NumberFormat("en");
const ROUNDED = new Intl.NumberFormat("en", {maximumSignificantDigits: 3});
const CLOCK = new Intl.DateTimeFormat("en-GB", {timeStyle: "medium"});
const DAY = new Intl.DateTimeFormat("en-GB", {day: "numeric", month: "short"});

export const number = NUMBER.format;
export const rounded = ROUNDED.format;

/**
 * @param {number} amount
 * @param {string} one
 */
export const count = (amount, one, many = `${one}s`) => `${number(amount)} ${amount === 1 ? one : many}`;

/** @param {number} amount */
export function bytes(amount) {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(amount, 1)) / 10));
  return power ? `${rounded(amount / 1024 ** power)} ${"KMGT"[power - 1]}iB` : `${amount} B`;
}

/** @param {number} ms */
export function duration(ms) {
  if (ms < 1000) return `${rounded(ms)} ms`;
  if (ms < 120e3) return `${Math.round(ms / 1e3)} s`;
  if (ms < 7200e3) return `${Math.round(ms / 60e3)} min`;
  if (ms < 172800e3) return `${Math.round(ms / 3600e3)} h`;
  return count(Math.round(ms / 86400e3), "day");
}

/**
 * The local time, with the day unless it is today, and with the year unless it is this one.
 * @param {string | number} moment
 */
export function time(moment) {
  const date = new Date(moment);
  if (Number.isNaN(date.getTime())) return String(moment);
  const isToday = date.toDateString() === new Date().toDateString();
  const year = date.getFullYear() === new Date().getFullYear() ? "" : ` ${date.getFullYear()}`;
  return isToday ? CLOCK.format(date) : `${DAY.format(date)}${year} ${CLOCK.format(date)}`;
}

/** @param {string} character */
const spelled = character => `\\u{${character.charCodeAt(0).toString(16)}}`;

/**
 * Spells out the characters that would hide or reorder text. `patch` does this for all that it draws.
 * @param {string} text
 */
export function unhidden(text) {
  return text.replace(/[\p{Bidi_Control}\u200b\ufeff]/gu, spelled);
}

/**
 * Spells out the control characters of a name, such as line ends. A value keeps them.
 * @param {string} text
 */
export function visible(text) {
  return text.replace(/\p{Cc}/gu, spelled);
}

/**
 * A message of the API as a sentence.
 * @param {string} text
 */
export const sentence = text => text.charAt(0).toUpperCase() + text.slice(1) + (/[.!?]$/.test(text) ? "" : ".");

/**
 * One word for a shell, whatever the text contains.
 * @param {string} text
 */
export const shellWord = text => (/^[\w./:@][\w./:@-]*$/.test(text) ? text : `'${text.replace(/'/g, "'\\''")}'`);

/**
 * @param {string} filter
 * @param {string[]} texts
 * @returns {boolean} Whether each word of the filter is in one of the texts.
 */
export function matches(filter, texts) {
  const all = texts.join("\n").toLowerCase();
  return filter.toLowerCase().split(/\s+/).every(word => all.includes(word));
}
