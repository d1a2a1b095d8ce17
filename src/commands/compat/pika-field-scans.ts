/**
 * Pika's commands that iterate over the fields of a hash in name order: HSCANX, PKHSCANRANGE and PKHRSCANRANGE.
 * Talus stores fields in hash order, so each call reads and sorts the whole hash, whose size is therefore
 * limited. HSCANX iterates over a larger hash in hash order instead.
 */

import { bulk, type Reply } from '../../resp/reply.js';
import type { Fields, Pair } from '../../slot/model/txn.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type ReadCommand } from '../core/command-spec.js';
import { READ_KEY } from '../core/key-specs.js';
import { openHash } from '../hashes/hash.js';
import { scanCountMax } from '../keys/scan.js';
import { globMatches } from '../util/glob.js';
import {
  cursorToToken,
  EMPTY,
  type NameRange,
  type PageOptions,
  pageReply,
  parseNameRange,
  parsePageOptions,
  tokenToCursor,
} from './pika-options.js';

/** The largest hash that can be read in name order. */
const SORTED_FIELDS_MAX = 100_000;
/** The largest hash that HSCANX reads in name order if the client has not asked for a start field. */
const SORTED_SCAN_FIELDS_MAX = 1000;
const POSITIONS = 2 ** 32;

/** As in Pika, the limit counts the fields that are examined, including those that do not match. */
function readInNameOrder(hash: Fields | undefined, range: NameRange, { limit, pattern }: PageOptions): Reply {
  if (hash === undefined) return pageReply(EMPTY, []);
  if (hash.count > SORTED_FIELDS_MAX)
    throw new CommandError(
      `ERR a hash with more than ${SORTED_FIELDS_MAX} fields cannot be read in field order, use HSCAN`,
    );
  const { low, high, isBackwards } = range;
  const pairs = [...hash.all()]
    .filter(({ key }) => key.compare(low) >= 0 && (high.length === 0 || key.compare(high) <= 0))
    .sort((a, b) => (isBackwards ? b.key.compare(a.key) : a.key.compare(b.key)));
  return pageReply(pairs[limit]?.key ?? EMPTY, matchingPairs(pairs.slice(0, limit), pattern));
}

function readInHashOrder(hash: Fields, cursor: number, { limit, pattern }: PageOptions): Reply {
  const position = Math.max(0, cursor - 1);
  if (position >= POSITIONS) return pageReply(EMPTY, []);
  const { pairs, next } = hash.scan(position, Math.min(limit, scanCountMax));
  return pageReply(cursorToToken(String(next === undefined ? 0 : next + 1)), matchingPairs(pairs, pattern));
}

function matchingPairs(pairs: readonly Pair[], pattern: Buffer | undefined): Reply[] {
  return pairs
    .filter(({ key }) => pattern === undefined || globMatches(pattern, key))
    .flatMap(({ key, value }) => [bulk(key), bulk(value)]);
}

const FIELD_SCAN = {
  since: '1.0.0',
  level: 7,
  group: 'hash',
  complexity: 'O(N*log(N)) where N is the size of the hash.',
  ...flagsAndCategories('hash', ['readonly']),
  keys: READ_KEY,
} as const;

const hscanx = {
  name: 'hscanx',
  summary: 'Iterates over the fields and values of a hash, starting at a field (from Pika).',
  arity: -3,
  ...FIELD_SCAN,
  validate: (args: Args) => void parsePageOptions(args, 3, 'count'),
  read(view, args) {
    const hash = openHash(view, args[1]!);
    const start = args[2]!;
    const options = parsePageOptions(args, 3, 'count');
    const startsLargeHash = start.length === 0 && hash !== undefined && hash.count > SORTED_SCAN_FIELDS_MAX;
    const cursor = startsLargeHash ? '0' : tokenToCursor(start);
    if (hash !== undefined && cursor !== undefined) return readInHashOrder(hash, Number(cursor), options);
    return readInNameOrder(hash, { low: start, high: EMPTY, isBackwards: false }, options);
  },
} as const satisfies ReadCommand;

function fieldRange(isBackwards: boolean): Required<Pick<ReadCommand, 'validate' | 'read'>> {
  return {
    validate(args) {
      parsePageOptions(args, 4, 'limit');
      parseNameRange(args, isBackwards);
    },
    read: (view, args) =>
      readInNameOrder(
        openHash(view, args[1]!),
        parseNameRange(args, isBackwards),
        parsePageOptions(args, 4, 'limit'),
      ),
  };
}

const pkhscanrange = {
  name: 'pkhscanrange',
  summary: 'Returns the fields of a hash between two names, with their values (from Pika).',
  arity: -4,
  ...FIELD_SCAN,
  ...fieldRange(false),
} as const satisfies ReadCommand;

const pkhrscanrange = {
  ...pkhscanrange,
  name: 'pkhrscanrange',
  summary: 'Like PKHSCANRANGE, in descending order (from Pika).',
  ...fieldRange(true),
} as const satisfies ReadCommand;

export const pikaFieldScanCommands = [hscanx, pkhscanrange, pkhrscanrange] as const;
