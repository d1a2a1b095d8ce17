/** Case mapping for stored text, which must not depend on the version of Node.js. */

/** The Latin, Greek and Cyrillic letters whose case mapping is the same in every Unicode version that Node uses. */
const FOLDED_LETTERS = /[A-Z\u00c0-\u052f\u1e00-\u1eff]/g;

export function lowerCase(text: string): string {
  return text.replace(FOLDED_LETTERS, (letter) => letter.toLowerCase());
}

/** The letters that have an upper case in Unicode 15.1. Later versions add others, which would change stored data. */
const LETTERS_WITH_UPPER_CASE = [
  'a-z\u00b5\u00df-\u0137\u013a-\u018c\u0192-\u019a\u019e-\u01a8\u01ad-\u01b9\u01bd\u01bf\u01c5-\u021f',
  '\u0223-\u0233\u023c-\u0254\u0256-\u0257\u0259\u025b-\u025c\u0260-\u0261\u0263\u0265-\u0266\u0268-\u026c',
  '\u026f\u0271-\u0272\u0275\u027d\u0280\u0282-\u0283\u0287-\u028c\u0292\u029d-\u029e\u0345\u0371-\u0373',
  '\u0377\u037b-\u037d\u0390\u03ac-\u03fb\u0430-\u0481\u048b-\u052f\u0561-\u0587\u10d0-\u10fa\u10fd-\u10ff',
  '\u13f8-\u13fd\u1c80-\u1c88\u1d79\u1d7d\u1d8e\u1e01-\u1e9b\u1ea1-\u1f15\u1f20-\u1f45\u1f50-\u1f57',
  '\u1f60-\u1f7d\u1f80-\u1fb4\u1fb6-\u1fc4\u1fc6-\u1fd3\u1fd6-\u1fd7\u1fe0-\u1fe7\u1ff2-\u1ff4\u1ff6-\u1ffc',
  '\u214e-\u2184\u24d0-\u24e9\u2c30-\u2c6c\u2c73\u2c76\u2c81-\u2ce3\u2cec-\u2cee\u2cf3\u2d00-\u2d25\u2d27',
  '\u2d2d\ua641-\ua66d\ua681-\ua69b\ua723-\ua72f\ua733-\ua76f\ua77a-\ua787\ua78c\ua791-\ua794\ua797-\ua7a9',
  '\ua7b5-\ua7ca\ua7d1\ua7d7-\ua7d9\ua7f6\uab53\uab70-\uabbf\ufb00-\ufb06\ufb13-\ufb17\uff41-\uff5a',
  '\u{10428}-\u{1044f}\u{104d8}-\u{104fb}\u{10597}-\u{105a1}\u{105a3}-\u{105b1}\u{105b3}-\u{105b9}',
  '\u{105bb}-\u{105bc}\u{10cc0}-\u{10cf2}\u{118c0}-\u{118df}\u{16e60}-\u{16e7f}\u{1e922}-\u{1e943}',
].join('');
/** An unbounded repetition would overflow V8's stack on a word of several megabytes. */
const RUN_WITH_UPPER_CASE = new RegExp(`[${LETTERS_WITH_UPPER_CASE}]{1,4096}`, 'gu');

export function upperCase(text: string): string {
  return text.replace(RUN_WITH_UPPER_CASE, (letters) => letters.toUpperCase());
}
