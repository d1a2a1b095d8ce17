/**
 * Answers a request from the postings of feature level 7, which have one row for each term and document. This directory
 * serves an index until every node has been upgraded and its segments have been built.
 */

import { StateReplaced, type TaskReader } from '../../slot/model/secondary-index.js';
import { type IndexRecord, isBackfilling } from '../index/catalog.js';
import type { IndexDefinition } from '../index/definition.js';
import {
  POSTING_TIMEOUT_MS,
  type QueryResult,
  requirePostingScorer,
  type SlotAnswer,
  type SlotInfo,
  type SlotQuery,
  type SlotRead,
} from '../messages.js';
import { readIndexRecord, readManifest, usesPostings } from '../state/records.js';
import { SlotSearch } from './slot-search.js';
import { StoredPostings } from './sources.js';
import { indexPrefix } from './terms.js';

export async function readPostings(
  reader: TaskReader,
  record: IndexRecord,
  index: IndexDefinition,
  message: SlotRead,
): Promise<SlotAnswer<unknown>> {
  if (message.kind === 'terms' || message.kind === 'aggregate') return { result: null };
  reader.rowPrefix = indexPrefix(index.id);
  const isIncomplete = isBackfilling(record, index.id);
  const result = await (message.kind === 'query'
    ? search(reader, index, message.query, isIncomplete)
    : describe(reader, record, index));
  // If the index was altered, dropped or rebuilt in the meantime, the read may have missed postings.
  const { catalog } = readIndexRecord(reader.host.records);
  if (!usesPostings(readManifest(reader.host.records, index.id))) throw new StateReplaced();
  const isUnchanged = catalog.indexes.some(
    ({ id, fields }) => id === index.id && fields.length === index.fields.length,
  );
  return isUnchanged ? { result } : { staleVersion: catalog.version };
}

async function search(
  reader: TaskReader,
  index: IndexDefinition,
  query: SlotQuery,
  isIncomplete: boolean,
): Promise<QueryResult> {
  requirePostingScorer(query);
  const request = { ...query, isLegacy: true, timeoutMs: Math.min(query.timeoutMs, POSTING_TIMEOUT_MS) };
  const { total, hits } = await new SlotSearch(reader, index, request, isIncomplete).run();
  return { total, hits: hits.slice(query.offset) };
}

async function describe(reader: TaskReader, record: IndexRecord, index: IndexDefinition): Promise<SlotInfo> {
  const isIncomplete = isBackfilling(record, index.id);
  const stored = new StoredPostings(reader, index, reader.env.monotonicMs() + POSTING_TIMEOUT_MS);
  const { documents, failures, words } = await stored.statistics(isIncomplete);
  return {
    documents,
    failures,
    words,
    keys: reader.host.keyCount,
    backfilledKeys: isIncomplete ? record.backfill!.done : undefined,
    isLegacy: true,
  };
}
