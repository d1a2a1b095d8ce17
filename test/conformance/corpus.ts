/** All sequences with known corner cases, in the order in which they run. */

import { bitsCorpus } from './corpus-bits.js';
import { blockingCorpus } from './corpus-blocking.js';
import { connectionCorpus } from './corpus-connection.js';
import { geoCorpus } from './corpus-geo.js';
import { hashesCorpus } from './corpus-hashes.js';
import { hyperLogLogCorpus } from './corpus-hyperloglog.js';
import { keysCorpus } from './corpus-keys.js';
import { listsCorpus } from './corpus-lists.js';
import { numbersCorpus } from './corpus-numbers.js';
import { setOperationsCorpus } from './corpus-set-operations.js';
import { setsCorpus } from './corpus-sets.js';
import { sortedSetsCorpus } from './corpus-sorted-sets.js';
import { streamsCorpus } from './corpus-streams.js';
import { stringsCorpus } from './corpus-strings.js';
import type { Sequence } from './sequence.js';

export const corpus: readonly Sequence[] = [
  ...connectionCorpus,
  ...stringsCorpus,
  ...numbersCorpus,
  ...keysCorpus,
  ...hashesCorpus,
  ...setsCorpus,
  ...sortedSetsCorpus,
  ...listsCorpus,
  ...blockingCorpus,
  ...streamsCorpus,
  ...setOperationsCorpus,
  ...geoCorpus,
  ...hyperLogLogCorpus,
  ...bitsCorpus,
];
