/**
 * LCS, which finds the longest common subsequence of two strings by dynamic programming.
 *
 * The table has one row per byte of the first string and one column per byte of the second, so its size is
 * limited to the maximum size of a value. Ties between equally long subsequences are broken as in Redis: the
 * table is traced from the end, preferring to step back in the second string.
 */
import { array, bulk, integer, map, type Reply } from '../../resp/reply.js';
import type { View } from '../../slot/model/txn.js';
import { integerArgument, isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type ReadCommand } from '../core/command-spec.js';
import { syntaxError } from '../core/errors.js';
import { keys, keysBetween } from '../core/key-specs.js';
import { stringRecordBytes, valueBytesMax } from './value.js';

const EMPTY = Buffer.alloc(0);

const lcs = {
  name: 'lcs',
  summary: 'Finds the longest common substring.',
  since: '7.0.0',
  level: 2,
  group: 'string',
  complexity: 'O(N*M) where N and M are the lengths of the strings.',
  arity: -3,
  ...flagsAndCategories('string', ['readonly']),
  keys: keys(keysBetween(1, 1, 'RO', 'access')),
  read: runLcs,
} as const satisfies ReadCommand;

interface Options {
  readonly length: boolean;
  readonly ranges: boolean;
  readonly withLengths: boolean;
  readonly minMatchLength: number;
}

function runLcs(view: View, args: Args): Reply {
  const texts = [args[1]!, args[2]!];
  view.prefetch(texts);
  view.prefetchTexts(texts);
  const [first, second] = texts.map((key) => bytesOrEmpty(view, key));
  const options = parseOptions(args);
  const table = new LcsTable(first!, second!);
  if (options.length) return integer(table.length);
  if (!options.ranges) return bulk(table.subsequence());
  return map([
    [bulk('matches'), array(table.matches().filter(isLongEnough(options)).map(matchReply(options)))],
    [bulk('len'), integer(table.length)],
  ]);
}

function bytesOrEmpty(view: View, key: Buffer): Buffer {
  const record = view.get(key);
  if (record === undefined) return EMPTY;
  if (record.kind !== 'string') throw new CommandError('ERR The specified keys must contain string values');
  return stringRecordBytes(view, key, record);
}

function parseOptions(args: Args): Options {
  const options = { length: false, ranges: false, withLengths: false, minMatchLength: 0 };
  for (let at = 3; at < args.length; at++) {
    const keyword = args[at]!;
    if (isKeyword(keyword, 'idx')) options.ranges = true;
    else if (isKeyword(keyword, 'len')) options.length = true;
    else if (isKeyword(keyword, 'withmatchlen')) options.withLengths = true;
    else if (isKeyword(keyword, 'minmatchlen') && at + 1 < args.length) {
      options.minMatchLength = Math.max(0, Number(integerArgument(args[++at]!)));
    } else throw syntaxError();
  }
  if (options.length && options.ranges) {
    throw new CommandError('ERR If you want both the length and indexes, please just use IDX.');
  }
  return options;
}

/** A run of matching bytes: the index of its last byte in each string, and its length. */
interface Match {
  readonly firstEnd: number;
  readonly secondEnd: number;
  readonly length: number;
}

const isLongEnough =
  ({ minMatchLength }: Options) =>
  ({ length }: Match): boolean =>
    length >= minMatchLength;

const matchReply =
  ({ withLengths }: Options) =>
  ({ firstEnd, secondEnd, length }: Match): Reply => {
    const ranges = [firstEnd, secondEnd].map((end) => array([integer(end - length + 1), integer(end)]));
    return array(withLengths ? [...ranges, integer(length)] : ranges);
  };

class LcsTable {
  private readonly lengths: Uint32Array;
  private readonly width: number;

  constructor(
    private readonly first: Buffer,
    private readonly second: Buffer,
  ) {
    this.width = second.length + 1;
    const cells = (first.length + 1) * this.width;
    if (cells * Uint32Array.BYTES_PER_ELEMENT > valueBytesMax) {
      throw new CommandError('ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len');
    }
    this.lengths = new Uint32Array(cells);
    this.fill();
  }

  get length(): number {
    return this.lengths.at(-1)!;
  }

  subsequence(): Buffer {
    const runs = this.matches().reverse();
    return Buffer.concat(
      runs.map(({ firstEnd, length }) => this.first.subarray(firstEnd - length + 1, firstEnd + 1)),
    );
  }

  /** Returns the matching runs from last to first. */
  matches(): Match[] {
    const matches: Match[] = [];
    let i = this.first.length;
    let j = this.second.length;
    while (i > 0 && j > 0) {
      const firstEnd = i - 1;
      const secondEnd = j - 1;
      while (i > 0 && j > 0 && this.first[i - 1] === this.second[j - 1]) {
        i--;
        j--;
      }
      if (firstEnd >= i) matches.push({ firstEnd, secondEnd, length: firstEnd - i + 1 });
      else if (this.at(i - 1, j) > this.at(i, j - 1)) i--;
      else j--;
    }
    return matches;
  }

  private at(i: number, j: number): number {
    return this.lengths[i * this.width + j]!;
  }

  private fill(): void {
    const { first, second, lengths, width } = this;
    for (let i = 1; i <= first.length; i++) {
      const byte = first[i - 1];
      const row = i * width;
      for (let j = 1; j < width; j++) {
        const above = lengths[row - width + j]!;
        const before = lengths[row + j - 1]!;
        lengths[row + j] =
          second[j - 1] === byte ? lengths[row - width + j - 1]! + 1 : above > before ? above : before;
      }
    }
  }
}

export const lcsCommands = [lcs] as const;
