/**
 * What the types that hold many elements share: the check of a key's type, ranges of ranks, random picks, and HSCAN with its
 * relatives.
 */
import { array, bulk, NULL, pairs, type Reply } from '../../resp/reply.js';
import type { Direction, Fields, KeyRecord, Pair, ReadContext, View } from '../../slot/model/txn.js';
import { integerArgument, isKeyword } from '../core/arguments.js';
import { type Args, CommandError } from '../core/command-spec.js';
import { NOT_AN_INTEGER, NOT_POSITIVE, syntaxError, WRONG_TYPE } from '../core/errors.js';
import { parseScanCursor, parseScanOptions } from '../keys/scan.js';
import { globMatches } from '../util/glob.js';

/** Picks with repetition in one reply; Redis would try any number. */
export const randomCountMax = 1_000_000;
/** A collection no larger than this is walked in one step, as Redis does with its compact encodings. */
const SINGLE_SCAN_MAX = 128;

const RANDOM_COUNT_OUT_OF_RANGE = `ERR value is out of range, value must between -${randomCountMax} and 9223372036854775807`;

/** Whether there is a value of the kind at the key; WRONGTYPE where there is something else. */
export function existsAs(view: View, key: Buffer, kind: KeyRecord['kind']): boolean {
  const record: KeyRecord | undefined = view.get(key);
  if (record !== undefined && record.kind !== kind) throw new CommandError(WRONG_TYPE);
  return record !== undefined;
}

/** Ranks `from` <= rank < `to`. */
export interface RankRange {
  readonly from: number;
  readonly to: number;
}

/** Both ends included, negative ones count from the end; outside the collection there is nothing. */
export function rankRange(start: number, stop: number, count: number): RankRange {
  const from = Math.max(0, start < 0 ? start + count : start);
  const to = Math.min(count, (stop < 0 ? stop + count : stop) + 1);
  return from < to ? { from, to } : { from: 0, to: 0 };
}

/** The elements of a range, first to last or last to first, whatever the source iterates over. */
export function elementsInRange<Element>(
  source: { iterateFrom(rank: number, direction: Direction, limit: number): Iterable<Element> },
  { from, to }: RankRange,
  direction: Direction = 'up',
): Iterable<Element> {
  return from < to ? source.iterateFrom(direction === 'up' ? from : to - 1, direction, to - from) : [];
}

export function* mapIterable<From, To>(items: Iterable<From>, map: (item: From) => To): Generator<To, void> {
  for (const item of items) yield map(item);
}

/** A count that may not be negative. */
export function countArgument(bytes: Buffer): number {
  const count = Number(integerArgument(bytes, NOT_POSITIVE));
  if (count < 0) throw new CommandError(NOT_POSITIVE);
  return count;
}

/** The number of random picks; a negative one means with repetition. */
export function randomCountArgument(bytes: Buffer): number {
  const count = Number(integerArgument(bytes, NOT_AN_INTEGER));
  if (count < -randomCountMax) throw new CommandError(RANDOM_COUNT_OUT_OF_RANGE);
  return count;
}

/** Random elements: `count` different ones, or all; where it is negative, -count that may repeat. */
export function pickRandom(fields: Fields, count: number, { random }: ReadContext): Pair[] {
  const total = fields.count;
  if (count >= total) return [...fields.all()];
  const ranks =
    count < 0
      ? Array.from({ length: -count }, () => random.below(total))
      : sampleDistinct(count, total, (bound) => random.below(bound));
  return fields.atRanks(ranks);
}

export interface RandomPickOptions {
  /** Undefined: one element, not an array. */
  readonly count: number | undefined;
  readonly withValues: boolean;
}

/** HRANDFIELD and ZRANDMEMBER: `KEY [COUNT [WORD]]`. */
export function parseRandomPickOptions(args: Args, keyword: 'withvalues' | 'withscores'): RandomPickOptions {
  if (args.length === 2) return { count: undefined, withValues: false };
  const count = randomCountArgument(args[2]!);
  if (args.length > 4 || (args.length === 4 && !isKeyword(args[3]!, keyword))) throw syntaxError();
  return { count, withValues: args.length === 4 };
}

/** HRANDFIELD and ZRANDMEMBER: names, each with its value where that is asked for. */
export function randomPickReply(
  { count, withValues }: RandomPickOptions,
  fields: Fields | undefined,
  formatValue: (value: Buffer) => Reply,
  ctx: ReadContext,
): Reply {
  if (count === undefined) return fields === undefined ? NULL : bulk(pickRandom(fields, -1, ctx)[0]!.key);
  const picked = fields === undefined ? [] : pickRandom(fields, count, ctx);
  if (!withValues) return array(picked.map(({ key }) => bulk(key)));
  return pairs(picked.map(({ key, value }) => [bulk(key), formatValue(value)] as const));
}

/** Floyd's sample: every set of `count` numbers below `total` is as likely as any other. */
function sampleDistinct(count: number, total: number, below: (bound: number) => number): number[] {
  const chosen = new Set<number>();
  for (let bound = total - count; bound < total; bound++) {
    const pick = below(bound + 1);
    chosen.add(chosen.has(pick) ? bound : pick);
  }
  return [...chosen];
}

/** HSCAN and its relatives: the cursor is a position in hash order plus one, as SCAN's is. */
export function scanCollection(
  args: Args,
  fields: Fields,
  formatPair: (pair: Pair) => readonly Reply[],
): Reply {
  const position = parseScanCursor(args[2]!);
  const { count, pattern } = parseScanOptions(args, 3);
  if (position >= 2 ** 32) return scanReply(0, []);
  const minCount = fields.count <= SINGLE_SCAN_MAX ? SINGLE_SCAN_MAX : count;
  const { pairs, next } = fields.scan(position, minCount);
  const matching = pairs.filter(({ key }) => pattern === undefined || globMatches(pattern, key));
  return scanReply(next === undefined ? 0 : next + 1, matching.flatMap(formatPair));
}

/** What a walk over a key that is not there answers. */
export const EMPTY_SCAN_REPLY: Reply = scanReply(0, []);

function scanReply(cursor: number, elements: readonly Reply[]): Reply {
  return array([bulk(String(cursor)), array(elements)]);
}
