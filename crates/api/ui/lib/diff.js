// Diff: the lines in which two texts differ, by their longest common subsequence.

/** Above this many pairs of lines, the changed part counts as replaced whole. */
const PAIRS_MAX = 4e6;
/** A long line is compared in pieces, so that a change near its end is shown too. */
const PIECE = /[^]{1,500}/gu;
/** Unchanged lines before and after a change. */
const CONTEXT = 3;

/** @typedef {{kind: "same" | "removed" | "added" | "gap", text: string}} Line */

/**
 * @param {string} before
 * @param {string} after
 * @returns {Line[]} Empty if the texts are equal.
 */
export function diff(before, after) {
  if (before === after) return [];
  const [a, b] = [before, after].map(text => (text ? text.split("\n").flatMap(it => it.match(PIECE) || [""]) : []));
  const shorter = Math.min(a.length, b.length);
  let [head, tail] = [0, 0];
  while (head < shorter && a[head] === b[head]) head++;
  while (head + tail < shorter && a[a.length - 1 - tail] === b[b.length - 1 - tail]) tail++;
  return fold([
    ...lines("same", a.slice(0, head)),
    ...align(a.slice(head, a.length - tail), b.slice(head, b.length - tail)),
    ...lines("same", a.slice(a.length - tail)),
  ]);
}

/**
 * @param {Line["kind"]} kind
 * @param {string[]} texts
 * @returns {Line[]}
 */
const lines = (kind, texts) => texts.map(text => ({kind, text}));

/**
 * @param {string[]} a
 * @param {string[]} b
 * @returns {Line[]}
 */
function align(a, b) {
  if (a.length * b.length > PAIRS_MAX) return [...lines("removed", a), ...lines("added", b)];
  // common[i * width + j] is the length of the longest common subsequence of a[i..] and b[j..].
  const width = b.length + 1;
  const common = new Uint16Array((a.length + 1) * width);
  for (let i = a.length - 1; i >= 0; i--) {
    for (let j = b.length - 1; j >= 0; j--) {
      const at = i * width + j;
      common[at] = a[i] === b[j] ? common[at + width + 1] + 1 : Math.max(common[at + width], common[at + 1]);
    }
  }
  /** @type {Line[]} */
  const aligned = [];
  for (let i = 0, j = 0; i < a.length || j < b.length;) {
    const at = i * width + j;
    if (a[i] === b[j]) {
      aligned.push({kind: "same", text: a[i++]});
      j++;
    } else if (j === b.length || (i < a.length && common[at + width] >= common[at + 1])) {
      aligned.push({kind: "removed", text: a[i++]});
    } else {
      aligned.push({kind: "added", text: b[j++]});
    }
  }
  return aligned;
}

/**
 * Replaces each run of lines that is far from all changes by one gap.
 * @param {Line[]} all
 * @returns {Line[]}
 */
function fold(all) {
  const isNear = all.map((_, at) => {
    return all.slice(Math.max(0, at - CONTEXT), at + CONTEXT + 1).some(line => line.kind !== "same");
  });
  return all.flatMap((line, at) => (isNear[at] ? [line] : lines("gap", at === 0 || isNear[at - 1] ? ["⋯"] : [])));
}
