/**
 * Stream trimming: parses and applies the MAXLEN and MINID options that XADD and XTRIM share.
 *
 * In Redis, approximate trimming (`~`) removes only whole radix tree nodes, which hold 100 entries by
 * default. Talus has no such nodes, but removes entries in the same groups of 100, so both keep the same
 * number of entries as long as entries are small.
 *
 * A stream is stored as a sorted map of key-value pairs, called *rows*, with one row for each entry. A
 * `RowRange` is a half-open range of row indexes.
 */

import type { Change, EditableStream } from '../../slot/model/txn.js';
import { BigIntSet } from '../../util/bigint-map.js';
import { elementsInRange } from '../collections/collection.js';
import { integerArgument, isKeyword } from '../core/arguments.js';
import { type Args, CommandError } from '../core/command-spec.js';
import { syntaxError } from '../core/errors.js';
import { listGroups, PendingEdits, pendingRange } from './group-rows.js';
import { ID_MAX, idArgument, type StreamId } from './id.js';
import {
  allEntries,
  entryKey,
  firstId,
  type RowRange,
  readStreamHeader,
  rowEntryId,
} from './storage-format.js';

/**
 * How a deletion treats the consumer groups that have an entry pending. KEEPREF leaves it pending, DELREF
 * removes it from all groups, and ACKED deletes only entries that every group has read and acknowledged.
 */
export const REFERENCE_MODES = ['keepref', 'delref', 'acked'] as const;
export type ReferenceMode = (typeof REFERENCE_MODES)[number];

export interface TrimSpec {
  readonly references: ReferenceMode;
  /** The number of entries to keep (MAXLEN), or the first ID to keep (MINID). */
  readonly keep: { readonly maxLength: number } | { readonly from: StreamId };
  readonly isApproximate: boolean;
  /** The maximum number of entries to remove. */
  readonly limit: number;
}

const NODE_ENTRIES = 100;
const LIMIT_DEFAULT = 100 * NODE_ENTRIES;

const MAXLEN_WITH_MINID = 'ERR syntax error, MAXLEN and MINID options at the same time are not compatible';
const LIMIT_WITHOUT_STRATEGY =
  'ERR syntax error, LIMIT cannot be used without specifying a trimming strategy';
const LIMIT_WITHOUT_TILDE = 'ERR syntax error, LIMIT cannot be used without the special ~ option';

/** Parses trim options one at a time, because XADD's ID can follow any of them. */
export class TrimOptionsParser {
  private keep: TrimSpec['keep'] | undefined;
  private isApproximate = false;
  private limit: number | undefined;
  /** Undefined unless the command specifies a mode. */
  references: ReferenceMode | undefined;

  /** Parses the trim option at index `at`. Returns the index after it, or `at` if it is not a trim option. */
  parseOption(args: Args, at: number): number {
    const keyword = args[at];
    if (keyword === undefined) return at;
    if (this.references === undefined) {
      this.references = REFERENCE_MODES.find((mode) => isKeyword(keyword, mode));
      if (this.references !== undefined) return at + 1;
    }
    if (at + 1 === args.length) return at;
    if (isKeyword(keyword, 'maxlen')) return this.parseThreshold(args, at, maxlenArgument);
    if (isKeyword(keyword, 'minid'))
      return this.parseThreshold(args, at, (bytes) => ({ from: idArgument(bytes) }));
    if (!isKeyword(keyword, 'limit')) return at;
    this.limit = parseNonNegative(args[at + 1]!, 'LIMIT');
    return at + 2;
  }

  finish(): TrimSpec | undefined {
    const { keep, isApproximate, limit } = this;
    if (keep === undefined && limit) throw new CommandError(LIMIT_WITHOUT_STRATEGY);
    if (limit !== undefined && !isApproximate && keep !== undefined)
      throw new CommandError(LIMIT_WITHOUT_TILDE);
    if (keep === undefined) return undefined;
    const effectiveLimit = isApproximate ? (limit ?? LIMIT_DEFAULT) : 0;
    return {
      keep,
      isApproximate,
      references: this.references ?? 'keepref',
      limit: effectiveLimit === 0 ? Number.POSITIVE_INFINITY : effectiveLimit,
    };
  }

  private parseThreshold(args: Args, at: number, read: (bytes: Buffer) => TrimSpec['keep']): number {
    if (this.keep !== undefined) throw new CommandError(MAXLEN_WITH_MINID);
    const sign = at + 2 < args.length ? args[at + 1]!.toString('latin1') : '';
    this.isApproximate = sign === '~';
    const valueAt = this.isApproximate || sign === '=' ? at + 2 : at + 1;
    this.keep = read(args[valueAt]!);
    return valueAt + 1;
  }
}

function maxlenArgument(bytes: Buffer): TrimSpec['keep'] {
  return { maxLength: parseNonNegative(bytes, 'MAXLEN') };
}

function parseNonNegative(bytes: Buffer, name: string): number {
  const value = Number(integerArgument(bytes));
  if (value < 0) throw new CommandError(`ERR The ${name} argument must be >= 0.`);
  return value;
}

/**
 * Parses the options of XTRIM. `level` is the feature level (cluster version) that all nodes must support for
 * them.
 */
export function parseTrimOptions(args: Args): TrimSpec & { readonly level: number } {
  const options = new TrimOptionsParser();
  for (let at = 2; at < args.length;) {
    const next = options.parseOption(args, at);
    if (next === at) throw syntaxError();
    at = next;
  }
  const trim = options.finish();
  if (trim === undefined) {
    throw new CommandError('ERR syntax error, XTRIM must be called with a trimming strategy');
  }
  return { ...trim, level: options.references === undefined ? 2 : 7 };
}

/**
 * Trims a stream and returns the number of entries removed.
 *
 * `surplus` is the number of entries that exact trimming would remove, and `trimCount` is that number after
 * applying the limit and rounding for `~`. KEEPREF and DELREF then delete that many of the oldest entries.
 * ACKED skips entries that a group still needs, so with MAXLEN it searches the whole stream for entries to
 * delete.
 */
export function trimStream(
  stream: EditableStream,
  { keep, isApproximate, limit, references }: TrimSpec,
): number {
  const { rows } = stream;
  if ('maxLength' in keep && rows.count <= keep.maxLength) return 0;
  const { from, to } = allEntries(stream);
  const count = to - from;
  const surplus =
    'maxLength' in keep ? Math.max(0, count - keep.maxLength) : rows.countBelow(entryKey(keep.from)) - from;
  if (surplus === 0) return 0;
  // With DELREF and ACKED, Redis trims exactly even with `~`, and rounds only the limit to whole nodes.
  const candidates = references === 'keepref' ? Math.min(surplus, limit) : Math.min(count, limit);
  const trimCount = isApproximate
    ? Math.min(surplus, roundDownToNodes(candidates, count, firstNodeSize(stream, count)))
    : surplus;
  if (trimCount === 0) return 0;
  if (references === 'acked')
    return trimAcknowledged(stream, { from, to: 'maxLength' in keep ? to : from + surplus }, trimCount);
  const dereferenced = references === 'delref' ? dereference(stream, { from, to: from + trimCount }) : [];
  stream.deleteRange(from, from + trimCount);
  if (dereferenced.length > 0) stream.write(dereferenced);
  return trimCount;
}

/** Returns the changes that remove these entries from the pending lists of all groups. */
function dereference(stream: EditableStream, { from, to }: RowRange): readonly Change[] {
  const { rows } = stream;
  const trimmed = { from: rowEntryId(rows.at(from)!), to: rowEntryId(rows.at(to - 1)!) };
  return listGroups(stream).flatMap(({ name }) => {
    const pending = [...elementsInRange(rows, pendingRange(stream, name, trimmed))].map(rowEntryId);
    // An entry that was deleted earlier stays pending.
    const entries = rows.getAll(pending.map(entryKey));
    const ids = pending.filter((_, i) => entries[i] !== undefined);
    const edits = new PendingEdits(rows, name);
    edits.setAll(ids, undefined);
    return edits.changes();
  });
}

/**
 * Deletes up to `limit` entries in the range, oldest first. Skips entries that any group has not yet read or
 * acknowledged.
 */
function trimAcknowledged(stream: EditableStream, { from, to }: RowRange, limit: number): number {
  const { rows } = stream;
  const groups = listGroups(stream);
  let end = to;
  for (const { lastId } of groups)
    if (lastId < ID_MAX) end = Math.min(end, rows.countBelow(entryKey(lastId + 1n)));
  const deletions: Change[] = [];
  for (let at = from; at < end && deletions.length < limit; at += NODE_ENTRIES) {
    const ids = [...elementsInRange(rows, { from: at, to: Math.min(end, at + NODE_ENTRIES) })].map(
      rowEntryId,
    );
    const span = { from: ids[0]!, to: ids.at(-1)! };
    const pending = new BigIntSet(
      groups.flatMap(({ name }) =>
        [...elementsInRange(rows, pendingRange(stream, name, span))].map(rowEntryId),
      ),
    );
    for (const id of ids)
      if (!pending.has(id) && deletions.length < limit)
        deletions.push({ key: entryKey(id), value: undefined });
  }
  if (deletions.length > 0) stream.write(deletions);
  return deletions.length;
}

/**
 * Rounds `surplus` down to whole nodes. `first` is the number of entries left in the first node. The last
 * node may be partial, and is removed only if the entire stream is.
 */
function roundDownToNodes(surplus: number, count: number, first: number): number {
  if (surplus === count) return count;
  return surplus < first ? 0 : surplus - ((surplus - first) % NODE_ENTRIES);
}

/**
 * Returns the number of entries left in the first node. If entries were only ever removed from the front,
 * this follows from the number of entries ever added.
 */
function firstNodeSize(stream: EditableStream, count: number): number {
  const { entriesAdded, maxDeletedId } = readStreamHeader(stream);
  const hasNoGaps = maxDeletedId === 0n || maxDeletedId < firstId(stream);
  const trimmedCount = hasNoGaps ? Number(entriesAdded) - count : 0;
  return NODE_ENTRIES - (trimmedCount % NODE_ENTRIES);
}
