/** Maintains the postings of feature level 7 while a slot applies log entries. Every replica computes the same ones. */

import { fromKeyName } from '../../slot/model/key-encoding.js';
import {
  INDEX_RECORD,
  type IndexedState,
  type KeyUpdate,
  keyNameOf,
  type PostingChange,
} from '../../slot/model/secondary-index.js';
import type { View } from '../../slot/model/txn.js';
import { encodeIndexRecord, type IndexRecord, isBackfilling } from '../index/catalog.js';
import type { IndexDefinition } from '../index/definition.js';
import { type FieldValues, mapWithOneFault, openIndexedDocument } from '../index/document.js';
import type { BackfillStep, CleanupStep } from '../messages.js';
import { readIndexRecord, readManifest, writeManifest } from '../state/records.js';
import { type Postings, possiblePostingsOf, postingsOf } from './postings.js';

const NO_POSTINGS: Postings = new Map();

export function postingChanges(
  record: IndexRecord,
  index: IndexDefinition,
  name: string,
  from: Values,
  to: Values,
): readonly PostingChange[] {
  const changes: PostingChange[] = [];
  if (index.partial !== undefined || isBackfilling(record, index.id)) rewrite(changes, index, name, from, to);
  else if (!areEqual(from, to)) diff(changes, index, name, from, to);
  return changes;
}

/** Returns false if the step is outdated. A split may also have been logged after the leader chose its keys. */
export function applyPostingStep(slot: IndexedState, view: View, step: BackfillStep | CleanupStep): boolean {
  const record = readIndexRecord(slot);
  if (step.revision !== record.revision) return false;
  return step.kind === 'backfill'
    ? applyBackfill(slot, view, record, step)
    : applyCleanup(slot, record, step);
}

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

function applyBackfill(slot: IndexedState, view: View, record: IndexRecord, step: BackfillStep): boolean {
  const { backfill, ...rest } = record;
  if (backfill === undefined) return false;
  const indexes = record.catalog.indexes.filter(({ id }) => backfill.ids.includes(id));
  const names = step.keys.filter((name) => slot.ownsKey(name));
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
  for (const update of updates) slot.updatePostings(update, true);
  slot.putInternal(INDEX_RECORD, encodeIndexRecord(next));
  return true;
}

function applyCleanup(slot: IndexedState, record: IndexRecord, { indexId, rows }: CleanupStep): boolean {
  for (const row of rows) if (slot.ownsKey(keyNameOf(row))) slot.putRow(row, undefined);
  if (rows.length > 0) return true;
  const manifest = readManifest(slot, indexId);
  if (manifest?.legacy === 'garbage') writeManifest(slot, indexId, { ...manifest, legacy: undefined });
  const garbage = record.garbage.filter((id) => id !== indexId);
  slot.putInternal(INDEX_RECORD, encodeIndexRecord({ ...record, revision: record.revision + 1, garbage }));
  return true;
}
