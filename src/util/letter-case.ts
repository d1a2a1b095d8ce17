/** Case folding for stored text, which must not depend on the version of Node.js. */

/** The Latin, Greek and Cyrillic letters whose case mapping is the same in every Unicode version that Node uses. */
const FOLDED_LETTERS = /[A-Z\u00c0-\u052f\u1e00-\u1eff]/g;

export function lowerCase(text: string): string {
  return text.replace(FOLDED_LETTERS, (letter) => letter.toLowerCase());
}
