/** What a replica does for its indexes while it applies log entries. */

import { SEGMENTS_LEVEL } from '../cluster/features.js';
import type { Reply } from '../resp/reply.js';
import type { IndexedState, Indexer } from '../slot/model/secondary-index.js';
import type { View } from '../slot/model/txn.js';
import { signatureOf } from './index/catalog.js';
import { coversKey } from './index/definition.js';
import { openIndexedDocument } from './index/document.js';
import { applyPostingStep, postingChanges } from './legacy/indexer.js';
import { decodeMessage, type IndexWrite, toReply } from './messages.js';
import { Journal } from './state/journal.js';
import { readIndexRecord, readManifest, usesPostings } from './state/records.js';
import { applySegmentStep, type SegmentStep } from './state/steps.js';
import { adoptCatalog, onDropAll, onFlush, onMerge, onSplit, restartIndex } from './state/transitions.js';
import { SlotIndexes } from './writer/slot-indexes.js';

/** A journal reaches this size only if no leader can commit, as when the only replica has a corrupt segment. */
const JOURNAL_BYTES_MAX = 256 * 1024 * 1024;
const NEWLINE = 0x0a;

export const indexer: Indexer<Reply> = { onWrite, onFlush, onDropAll, onSplit, onMerge, apply };

function onWrite(slot: IndexedState, name: string, after: View | undefined, effects: (() => void)[]): void {
  const record = readIndexRecord(slot);
  for (const index of record.catalog.indexes) {
    if (!coversKey(index, name)) continue;
    const before = slot.viewBeforeWrite(name, 0);
    const old = before && openIndexedDocument(index, before, name);
    const current = after && openIndexedDocument(index, after, name);
    if (old === undefined && current === undefined) continue;
    const manifest = readManifest(slot, index.id);
    if (usesPostings(manifest)) {
      const changes = postingChanges(record, index, name, old?.values(), current?.values());
      effects.push(() => slot.updatePostings({ name, changes }));
    }
    if (manifest === undefined) continue;
    effects.push(() => {
      const end = new Journal(slot, index.id).append(name, index.fields.length);
      if (end - manifest.journalFrom > JOURNAL_BYTES_MAX) restartIndex(slot, index, manifest.legacy);
    });
    const writer = SlotIndexes.find(slot)?.openWriter(index.id);
    if (writer === undefined) continue;
    if (old !== undefined) for (const query of writer.queries) query.beforeWrite(slot, name);
    const change = writer.changes.describe(name, old, current);
    effects.push(() => writer.onWrite(name, change));
  }
}

function apply(slot: IndexedState, view: View, bytes: Buffer, featureLevel: number): Reply {
  const dataAt = bytes.indexOf(NEWLINE) + 1;
  if (dataAt > 0) {
    const step = decodeMessage<SegmentStep & { readonly tag: number }>(bytes.subarray(0, dataAt));
    applySegmentStep(slot, step, bytes.subarray(dataAt));
    SlotIndexes.find(slot)?.log.onApplied(step.tag);
    return toReply(true);
  }
  const message = decodeMessage<IndexWrite>(bytes);
  if (message.kind !== 'setCatalog') return toReply(applyPostingStep(slot, view, message));
  const { catalog, expectedSignature } = message;
  const current = readIndexRecord(slot).catalog;
  const isAccepted =
    expectedSignature === undefined
      ? catalog.version > current.version
      : expectedSignature === signatureOf(current);
  if (isAccepted) adoptCatalog(slot, catalog, view.size() > 0, () => featureLevel >= SEGMENTS_LEVEL);
  return toReply(isAccepted);
}
