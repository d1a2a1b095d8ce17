/** Documents of real text, cut from the dictionaries that Debian's `dict-*` packages install. */

import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { seededRandom } from '../../src/runtime/random.js';
import { plural } from '../../src/util/plural.js';
import { Unavailable } from '../servers/system.js';

const DIRECTORY = '/usr/share/dictd';
const WORDS_PER_DOCUMENT = 20;
export const GROUPS = 21;

export interface CorpusDocument {
  readonly body: string;
  /** One of two values. */
  readonly kind: string;
  readonly grp: string;
  readonly time: number;
}

/** Returns the documents in random order. If the dictionaries are too short, they are cut again at other words. */
export function readCorpus(count: number): {
  readonly documents: readonly CorpusDocument[];
  readonly sources: string;
} {
  const files = existsSync(DIRECTORY)
    ? readdirSync(DIRECTORY).filter((name) => name.endsWith('.dict.dz'))
    : [];
  if (files.length === 0) throw new Unavailable('no dictionary is installed; install dict-gcide and dict-wn');
  const text = files
    .map((name) =>
      gunzipSync(readFileSync(join(DIRECTORY, name)))
        .toString('latin1')
        .replace(/[^A-Za-z0-9]+/g, ' '),
    )
    .join('');
  const random = seededRandom(1);
  const documents: CorpusDocument[] = [];
  let passes = 0;
  for (let start = 0; documents.length < count;) {
    let end = start;
    for (let word = 0; word < WORDS_PER_DOCUMENT && end >= 0; word++) end = text.indexOf(' ', end + 1);
    if (end >= 0) {
      const document = {
        body: text.slice(start, end).trim(),
        kind: `k${random.below(2)}`,
        grp: `g${random.below(GROUPS)}`,
        time: random.u32(),
      };
      const at = random.below(documents.length + 1);
      documents.push(documents[at] ?? document);
      documents[at] = document;
    }
    start = end >= 0 ? end : text.indexOf(' ', 50 * ++passes);
  }
  return {
    documents,
    sources: `${files.map((name) => name.split('.')[0]).join(', ')} in ${plural(passes + 1, 'pass', 'passes')}`,
  };
}
