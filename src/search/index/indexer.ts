/** Maintains the indexes of a slot while it applies log entries. Every replica computes the same postings. */
import type { Reply } from '../../resp/reply.js';
import { fromKeyName } from '../../slot/model/key-encoding.js';
import {
  INDEX_RECORD,
  type IndexCommandResult,
  type Indexer,
  type KeyUpdate,
  keyNameOf,
  type PostingChange,
} from '../../slot/model/secondary-index.js';
import { PageFault, type PageNeed, type View } from '../../slot/model/txn.js';
import { pushAll } from '../../util/lists.js';
import { type BackfillStep, type CleanupStep, decodeMessage, type IndexWrite, toReply } from '../messages.js';
import {
  decodeIndexRecord,
  encodeIndexRecord,
  flushed,
  type IndexRecord,
  isBackfilling,
  merged,
  signatureOf,
  withCatalog,
} from './catalog.js';
import { coversKey, type IndexDefinition } from './definition.js';
import { type FieldValues, openIndexedDocument } from './document.js';
import { type Postings, possiblePostingsOf, postingsOf } from './postings.js';

const NO_POSTINGS: Postings = new Map();
const APPLIED = toReply(true);
const NOT_APPLIED: IndexCommandResult<Reply> = { reply: toReply(false) };

export const indexer: Indexer<Reply> = {
  onWrite(bytes, name, before, after) {
    const record = decodeIndexRecord(bytes);
    let changes: PostingChange[] | undefined;
    for (const index of record.catalog.indexes) {
      if (!coversKey(index, name)) continue;
      const oldValues = before && openIndexedDocument(index, before, name)?.values();
      const newValues = after && openIndexedDocument(index, after, name)?.values();
      if (oldValues === undefined && newValues === undefined) continue;
      changes ??= [];
      if (index.partial !== undefined || isBackfilling(record, index.id))
        rewrite(changes, index, name, oldValues, newValues);
      else if (!areEqual(oldValues, newValues)) diff(changes, index, name, oldValues, newValues);
    }
    return changes && { name, changes };
  },

  onFlush: (bytes) => encodeIndexRecord(flushed(decodeIndexRecord(bytes))),

  onDropAll(bytes) {
    const record = decodeIndexRecord(bytes);
    return encodeIndexRecord(withCatalog(record, flushed(record).catalog, false));
  },

  onMerge(target, source) {
    if (target === undefined && source === undefined) return undefined;
    return encodeIndexRecord(merged(decodeIndexRecord(target), decodeIndexRecord(source)));
  },

  apply(view, bytes, ownsKey) {
    const record = decodeIndexRecord(view.internal(INDEX_RECORD));
    const message = decodeMessage<IndexWrite>(bytes);
    if (message.kind !== 'setCatalog') {
      if (message.revision !== record.revision) return NOT_APPLIED;
      return message.kind === 'backfill'
        ? applyBackfill(view, record, message, ownsKey)
        : applyCleanup(record, message, ownsKey);
    }
    const { catalog, expectedSignature } = message;
    const isAccepted =
      expectedSignature === undefined
        ? catalog.version > record.catalog.version
        : expectedSignature === signatureOf(record.catalog);
    if (!isAccepted) return NOT_APPLIED;
    return { reply: APPLIED, record: encodeIndexRecord(withCatalog(record, catalog, view.size() > 0)) };
  },
};

type Values = readonly FieldValues[] | undefined;

function areEqual(a: Values, b: Values): boolean {
  if (a === undefined || b === undefined) return false;
  return a.every((values, at) => {
    const others = b[at]!;
    if (values === 'invalid' || others === 'invalid') return values === others;
    return values.length === others.length && values.every((value, i) => value === others[i]);
  });
}

function diff(
  changes: PostingChange[],
  index: IndexDefinition,
  name: string,
  from: Values,
  to: Values,
): void {
  const old = from === undefined ? NO_POSTINGS : postingsOf(index, name, from);
  const current = to === undefined ? NO_POSTINGS : postingsOf(index, name, to);
  for (const [row, before] of old) if (!current.has(row)) changes.push({ row, before, after: undefined });
  for (const [row, after] of current) {
    const before = old.get(row);
    if (before !== after) changes.push({ row, before, after });
  }
}

/** Like `diff`, for a document that may or may not have been indexed yet. */
function rewrite(
  changes: PostingChange[],
  index: IndexDefinition,
  name: string,
  from: Values,
  to: Values,
): void {
  const old = from === undefined ? NO_POSTINGS : possiblePostingsOf(index, name, from);
  const current = to === undefined ? NO_POSTINGS : postingsOf(index, name, to);
  for (const row of old.keys())
    if (!current.has(row)) changes.push({ row, before: undefined, after: undefined, isRewrite: true });
  for (const [row, after] of current) changes.push({ row, before: undefined, after, isRewrite: true });
}

function applyBackfill(
  view: View,
  record: IndexRecord,
  step: BackfillStep,
  ownsKey: (name: string) => boolean,
): IndexCommandResult<Reply> {
  const { backfill, ...rest } = record;
  if (backfill === undefined) return NOT_APPLIED;
  const indexes = record.catalog.indexes.filter(({ id }) => backfill.ids.includes(id));
  const names = step.keys.filter(ownsKey);
  view.prefetch(names.map(fromKeyName));
  const updates = mapWithOneFault(names, (name): KeyUpdate => {
    const changes: PostingChange[] = [];
    for (const index of indexes) {
      const values = openIndexedDocument(index, view, name)?.values();
      rewrite(changes, index, name, values, values);
    }
    return { name, changes };
  });
  const progress = { ...backfill, ...(step.next !== undefined && { from: step.next }), done: step.done };
  const next = { ...rest, revision: record.revision + 1, ...(!step.isLast && { backfill: progress }) };
  return { reply: APPLIED, record: encodeIndexRecord(next), updates };
}

function applyCleanup(
  record: IndexRecord,
  { indexId, rows }: CleanupStep,
  ownsKey: (name: string) => boolean,
): IndexCommandResult<Reply> {
  if (rows.length === 0) {
    const garbage = record.garbage.filter((id) => id !== indexId);
    return {
      reply: APPLIED,
      record: encodeIndexRecord({ ...record, revision: record.revision + 1, garbage }),
    };
  }
  const updates = rows
    .map((row) => ({ name: keyNameOf(row), changes: [{ row, before: undefined, after: undefined }] }))
    .filter(({ name }) => ownsKey(name));
  return { reply: APPLIED, updates };
}

/** Like `map`, but combines the page faults of all items, so that their data is loaded together. */
export function mapWithOneFault<Item, Result>(
  items: readonly Item[],
  convert: (item: Item) => Result,
): Result[] {
  const results: Result[] = [];
  const needs: PageNeed[] = [];
  for (const item of items) {
    try {
      results.push(convert(item));
    } catch (error) {
      if (!(error instanceof PageFault)) throw error;
      pushAll(needs, error.needs);
    }
  }
  if (needs.length > 0) throw new PageFault(needs);
  return results;
}
