/**
 * Trimming a stream from its front: the options that XADD and XTRIM share, and what they do.
 *
 * About (`~`) means by whole nodes in Redis, which hold a hundred entries by default, as they were added. Here are no nodes; the entries that
 * would make one up go together, so that both keep as many where entries are small.
 */

import type { Change, EditableStream } from '../../slot/model/txn.js';
import { within } from '../collections/collection.js';
import { integerArgument, isWord } from '../core/arguments.js';
import { type Args, CommandError } from '../core/command-spec.js';
import { syntaxError } from '../core/errors.js';
import { groupsOf, PendingEdits, pendingRange } from './group-rows.js';
import { ID_MAX, idArgument, type StreamId } from './id.js';
import { allEntries, entryKey, firstId, headOf, idOfRow, type RowRange } from './storage-format.js';

/**
 * How a deletion treats the groups that have an entry pending: KEEPREF leaves it pending, DELREF removes it from all groups, and ACKED deletes
 * only entries that every group has read and acknowledged.
 */
export const REFERENCE_MODES = ['keepref', 'delref', 'acked'] as const;
export type ReferenceMode = (typeof REFERENCE_MODES)[number];

export interface Trim {
  readonly references: ReferenceMode;
  /** Entries to keep, or the first id to keep. */
  readonly keep: { readonly most: number } | { readonly from: StreamId };
  readonly isAbout: boolean;
  /** Entries removed at most. */
  readonly limit: number;
}

const NODE_ENTRIES = 100;
const LIMIT_DEFAULT = 100 * NODE_ENTRIES;

const BOTH = 'ERR syntax error, MAXLEN and MINID options at the same time are not compatible';
const LIMIT_ALONE = 'ERR syntax error, LIMIT cannot be used without specifying a trimming strategy';
const LIMIT_EXACT = 'ERR syntax error, LIMIT cannot be used without the special ~ option';

/** Takes in options one by one, since XADD's id may follow any of them. */
export class TrimOptions {
  private keep: Trim['keep'] | undefined;
  private isAbout = false;
  private limit: number | undefined;
  /** Undefined unless the command names a mode. */
  references: ReferenceMode | undefined;

  /** Where the next option stands; `at` where there is none of these. */
  take(args: Args, at: number): number {
    const word = args[at];
    if (word === undefined) return at;
    if (this.references === undefined) {
      this.references = REFERENCE_MODES.find((mode) => isWord(word, mode));
      if (this.references !== undefined) return at + 1;
    }
    if (at + 1 === args.length) return at;
    if (isWord(word, 'maxlen')) return this.takeKeep(args, at, maxlenArgument);
    if (isWord(word, 'minid')) return this.takeKeep(args, at, (bytes) => ({ from: idArgument(bytes) }));
    if (!isWord(word, 'limit')) return at;
    this.limit = notNegative(args[at + 1]!, 'LIMIT');
    return at + 2;
  }

  finish(): Trim | undefined {
    const { keep, isAbout, limit } = this;
    if (keep === undefined && limit) throw new CommandError(LIMIT_ALONE);
    if (limit !== undefined && !isAbout && keep !== undefined) throw new CommandError(LIMIT_EXACT);
    if (keep === undefined) return undefined;
    const most = isAbout ? (limit ?? LIMIT_DEFAULT) : 0;
    return {
      keep,
      isAbout,
      references: this.references ?? 'keepref',
      limit: most === 0 ? Number.POSITIVE_INFINITY : most,
    };
  }

  private takeKeep(args: Args, at: number, read: (bytes: Buffer) => Trim['keep']): number {
    if (this.keep !== undefined) throw new CommandError(BOTH);
    const sign = at + 2 < args.length ? args[at + 1]!.toString('latin1') : '';
    this.isAbout = sign === '~';
    const valueAt = this.isAbout || sign === '=' ? at + 2 : at + 1;
    this.keep = read(args[valueAt]!);
    return valueAt + 1;
  }
}

function maxlenArgument(bytes: Buffer): Trim['keep'] {
  return { most: notNegative(bytes, 'MAXLEN') };
}

function notNegative(bytes: Buffer, name: string): number {
  const value = Number(integerArgument(bytes));
  if (value < 0) throw new CommandError(`ERR The ${name} argument must be >= 0.`);
  return value;
}

export function trimOptions(args: Args): Trim & { readonly level: number } {
  const options = new TrimOptions();
  for (let at = 2; at < args.length; ) {
    const next = options.take(args, at);
    if (next === at) throw syntaxError();
    at = next;
  }
  const trim = options.finish();
  if (trim === undefined) {
    throw new CommandError('ERR syntax error, XTRIM must be called with a trimming strategy');
  }
  return { ...trim, level: options.references === undefined ? 2 : 7 };
}

/** Answers how many entries went. */
export function trimStream(stream: EditableStream, { keep, isAbout, limit, references }: Trim): number {
  const { rows } = stream;
  const { from, to } = allEntries(stream);
  const count = to - from;
  const surplus = 'most' in keep ? Math.max(0, count - keep.most) : rows.below(entryKey(keep.from)) - from;
  if (surplus === 0) return 0;
  // With DELREF and ACKED, Redis trims exactly even after `~`, and counts only the limit in whole nodes.
  const wanted = references === 'keepref' ? Math.min(surplus, limit) : Math.min(count, limit);
  const going = isAbout ? Math.min(surplus, wholeNodes(wanted, count, firstNode(stream, count))) : surplus;
  if (going === 0) return 0;
  if (references === 'acked')
    return trimAcknowledged(stream, { from, to: 'most' in keep ? to : from + surplus }, going);
  const dereferenced = references === 'delref' ? dereference(stream, { from, to: from + going }) : [];
  stream.deleteRange(from, from + going);
  if (dereferenced.length > 0) stream.write(dereferenced);
  return going;
}

/** Returns the changes that remove these entries from the pending lists of all groups. */
function dereference(stream: EditableStream, { from, to }: RowRange): readonly Change[] {
  const { rows } = stream;
  const trimmed = { from: idOfRow(rows.at(from)!), to: idOfRow(rows.at(to - 1)!) };
  return groupsOf(stream).flatMap(({ name }) => {
    const pending = [...within(rows, pendingRange(stream, name, trimmed))].map(idOfRow);
    // An entry that was deleted earlier stays pending.
    const entries = rows.getAll(pending.map(entryKey));
    const ids = pending.filter((_, i) => entries[i] !== undefined);
    const edits = new PendingEdits(rows, name);
    edits.load(ids);
    for (const id of ids) edits.set(id, undefined);
    return edits.changes();
  });
}

/** Deletes at most `most` of these entries, the oldest first, and skips those that a group has not read or not acknowledged. */
function trimAcknowledged(stream: EditableStream, { from, to }: RowRange, most: number): number {
  const { rows } = stream;
  const groups = groupsOf(stream);
  let end = to;
  for (const { lastId } of groups)
    if (lastId < ID_MAX) end = Math.min(end, rows.below(entryKey(lastId + 1n)));
  const deletions: Change[] = [];
  for (let at = from; at < end && deletions.length < most; at += NODE_ENTRIES) {
    const ids = [...within(rows, { from: at, to: Math.min(end, at + NODE_ENTRIES) })].map(idOfRow);
    const span = { from: ids[0]!, to: ids.at(-1)! };
    const pending = new Set(
      groups.flatMap(({ name }) => [...within(rows, pendingRange(stream, name, span))].map(idOfRow)),
    );
    for (const id of ids)
      if (!pending.has(id) && deletions.length < most)
        deletions.push({ key: entryKey(id), value: undefined });
  }
  if (deletions.length > 0) stream.write(deletions);
  return deletions.length;
}

/** The last node may hold less than the others, but goes only with all of them. `first`: what is left of the first. */
function wholeNodes(surplus: number, count: number, first: number): number {
  if (surplus === count) return count;
  return surplus < first ? 0 : surplus - ((surplus - first) % NODE_ENTRIES);
}

/** Where entries went from the front only, those ever added tell how much of the first node has gone. */
function firstNode(stream: EditableStream, count: number): number {
  const { entriesAdded, maxDeletedId } = headOf(stream);
  const gone = maxDeletedId < firstId(stream) ? Number(entriesAdded) - count : 0;
  return NODE_ENTRIES - (gone % NODE_ENTRIES);
}
