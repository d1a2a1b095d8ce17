/**
 * Plans the work on the postings of feature level 7: their backfill, and their removal after a drop or a rebuild. The
 * leader only chooses the keys and rows. Each step is a log entry, so all replicas stay equal.
 */

import type { Job } from '../../runtime/jobs/job.js';
import type { IndexHost } from '../../slot/model/secondary-index.js';
import type { IndexRecord } from '../index/catalog.js';
import { coversKey } from '../index/definition.js';
import { encodeMessage, type IndexWrite } from '../messages.js';
import { type RecordReader, readIndexRecord, readManifest } from '../state/records.js';
import { indexPrefix, prefixRange } from './terms.js';

/** These limits keep the time for which one step blocks the slot to a few milliseconds. */
const KEYS_PER_STEP = { paced: 64, unpaced: 200 };
const DOCUMENT_BYTES_PER_STEP = 256 * 1024;
const ROWS_PER_STEP = 1000;

export interface MaintainedSlot {
  readonly job: Job;
  readonly host: IndexHost;
  /** Rejects if the slot could not survive a step that reads these keys. */
  requireReadable(names: readonly string[]): Promise<void>;
  /** Logs a step, and resolves to true if it was applied. */
  propose(message: Buffer): Promise<boolean>;
}

export function needsMaintenance(records: RecordReader): boolean {
  return readIndexRecord(records).backfill !== undefined || nextGarbage(records) !== undefined;
}

/** Returns an index that has been dropped or rebuilt. */
function nextGarbage(records: RecordReader): number | undefined {
  const { garbage, catalog } = readIndexRecord(records);
  return garbage[0] ?? catalog.indexes.find(({ id }) => readManifest(records, id)?.legacy === 'garbage')?.id;
}

/** Works until nothing is left to do, or a step was not applied. */
export async function maintain(slot: MaintainedSlot): Promise<void> {
  for (let isApplied = true; isApplied;) {
    const record = readIndexRecord(slot.host.records);
    if (record.backfill !== undefined) isApplied = await backfillBatch(slot, record);
    else isApplied = await cleanUp(slot, record);
  }
}

async function propose(slot: MaintainedSlot, step: IndexWrite): Promise<boolean> {
  if (step.kind === 'backfill') await slot.requireReadable(step.keys);
  const isApplied = await slot.propose(encodeMessage(step));
  await slot.job.yield();
  return isApplied;
}

async function backfillBatch(slot: MaintainedSlot, record: IndexRecord): Promise<boolean> {
  const { ids, from, done } = record.backfill!;
  slot.job.progress(done, Math.max(done, slot.job.total));
  const batch = await slot.host.listKeys(from, KEYS_PER_STEP[slot.job.isPaced ? 'paced' : 'unpaced']);
  if (batch === undefined) return true;
  const indexes = record.catalog.indexes.filter(({ id }) => ids.includes(id));
  let { revision } = record;
  let keys: string[] = [];
  let bytes = 0;
  for (const key of batch.keys) {
    if (!indexes.some((index) => coversKey(index, key.name))) continue;
    if (bytes >= DOCUMENT_BYTES_PER_STEP) {
      if (!(await propose(slot, { kind: 'backfill', revision: revision++, keys, done }))) return false;
      [keys, bytes] = [[], 0];
    }
    keys.push(key.name);
    bytes += key.bytes;
  }
  const end = batch.next === undefined ? { isLast: true } : { next: batch.next };
  return propose(slot, { kind: 'backfill', revision, keys, done: done + batch.keys.length, ...end });
}

async function cleanUp(slot: MaintainedSlot, { revision }: IndexRecord): Promise<boolean> {
  const postings = slot.host;
  const indexId = nextGarbage(postings.records);
  if (indexId === undefined) return false;
  for (const name of postings.derived.keys())
    if (name.startsWith(`${indexId}/`)) postings.derived.delete(name);
  const range = prefixRange(indexPrefix(indexId));
  for (let from: string | undefined = range.from; from !== undefined;) {
    let rows: readonly string[] = [];
    await postings.sweep(from, range.to, ROWS_PER_STEP, (batch) => {
      rows = batch.postings.map(([row]) => row);
      from = batch.next;
    });
    if (rows.length > 0 && !(await propose(slot, { kind: 'cleanup', revision, indexId, rows }))) return false;
  }
  return propose(slot, { kind: 'cleanup', revision, indexId, rows: [] });
}
