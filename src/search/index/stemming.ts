/** Reduces words to their stems. Words are UTF-8 in latin1 strings. */

import { stem } from 'porter2';
import { snowballStemmer } from '../../util/stemmers.js';
import { fromUtf8, isAscii, toUtf8 } from '../arguments.js';
import type { IndexDefinition } from './definition.js';

const STEMMED_BYTES = { min: 4, max: 100 };

/** Returns the word itself if it has no other stem. The postings of feature level 7 have only English stems. */
export function stemOf(
  { language }: Pick<IndexDefinition, 'language'>,
  word: string,
  isLegacy = false,
): string {
  if (word.length < STEMMED_BYTES.min || word.length > STEMMED_BYTES.max) return word;
  if (language === 'english') return isAscii(word) ? stem(word) : word;
  const [stemmer, text] = [isLegacy ? undefined : snowballStemmer(language), toUtf8(word)];
  return stemmer === undefined || text.includes('\ufffd') ? word : fromUtf8(stemmer(text)) || word;
}
