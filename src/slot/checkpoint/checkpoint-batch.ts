/**
 * Builds the storage engine writes of one checkpoint, in batches of limited size.
 *
 * A checkpoint writes the dirty data of a slot (a shard), *frozen* at one applied index, as rows (key-value
 * pairs) of the engine. The rows belong to a *state*, one version of the replica's data, and their keys start
 * with its state id. Each user key has a *record*. A large value is stored separately in *pages*, which are
 * keyed by page number and *generation*: one incarnation of the key, from creation to deletion.
 *
 * Records, modified existing pages and the applied index must be consistent with each other, so they are
 * written in one atomic batch, the *root switch*. If a frozen slot is larger than one batch, its new pages
 * are written first, in separate batches. Nothing in the engine refers to those pages until the root switch,
 * so a crash in between only leaves them unreachable. Replaying the log recreates the same generation with
 * the same page numbers, so the pages are overwritten, deleted or reclaimed before anything can refer to
 * them. All batches contain only committed changes, so a replay cannot produce a different result.
 *
 * An entirely new state, such as the one after FLUSHALL, is marked as garbage until the root switch, because
 * a snapshot may replace the log before the replay gets that far.
 *
 * Rows are encoded lazily, as the engine consumes them. This is safe because a frozen state is immutable, and
 * it avoids keeping tens of thousands of rows alive long enough to be promoted to V8's old generation.
 *
 * `Checkpointer` decides which slots share a batch.
 */

import type { Engine, EngineBatch, EngineWrite } from '../../storage/engine/engine.js';
import { invariant } from '../../util/assert.js';
import { u32 } from '../../util/bytes.js';
import { internalWrites } from '../model/internal-records.js';
import { expiryKey, fromKeyName, metaKey, nodeKey, recordKey } from '../model/key-encoding.js';
import { pageKey, reclaimKey } from '../model/page-keys.js';
import { type CachedRecord, hashesOfRecord, nextExpiryOf } from '../state/pool/cached-record.js';
import type { FrozenPages, PageId } from '../state/pool/page-pool.js';
import { encodeMeta, encodeRecord, type StateMeta } from '../state/record-codec.js';
import type { FrozenState } from '../state/slot-state.js';
import { isSparse } from '../state/values/sparse-pages.js';
import { encodePage } from '../tree/page.js';
import type { PageNumber, TreePage } from '../tree/tree.js';

/** A slot's state, frozen between two entries and ready to be written. */
export interface FrozenReplica {
  readonly replicaId: number;
  readonly frozen: FrozenState;
  readonly meta: StateMeta;
}

/**
 * Returns true if the state is larger than one batch, in which case its new pages are written first
 * (`writeNewPages`).
 */
export function exceedsBatch({ cachedRecords, pages }: FrozenState, bytesMax: number): boolean {
  return cachedRecords.bytes + pages.bytes > bytesMax;
}

/**
 * Writes the pages that need not be part of the root switch. The batches are synced, because the root switch
 * must not reach the disk before the pages that it refers to. A batch exceeds `bytesMax` by at most one page.
 */
export async function writeNewPages(engine: Engine, frozen: FrozenState, bytesMax: number): Promise<void> {
  for (const batch of newPageBatches(frozen.stateId, frozen.pages, bytesMax))
    await engine.write(batch, { sync: true });
}

/**
 * The atomic batch that completes the checkpoint of these slots, followed by `extraWrites`. For large slots,
 * `writeNewPages` must have finished first.
 */
export class RootSwitch implements EngineBatch {
  constructor(
    private readonly replicas: readonly FrozenReplica[],
    private readonly extraWrites: readonly EngineWrite[],
    private readonly bytesMax: number,
  ) {}

  *[Symbol.iterator](): Iterator<EngineWrite> {
    for (const replica of this.replicas) yield* this.writesFor(replica);
    yield* this.extraWrites;
  }

  private *writesFor({ replicaId, frozen, meta }: FrozenReplica): Iterable<EngineWrite> {
    const { stateId, cachedRecords, pages, internal } = frozen;
    for (const cached of cachedRecords) yield* recordWrites(stateId, cached);
    yield* pageWrites(stateId, pages, exceedsBatch(frozen, this.bytesMax));
    yield* frozen.postings.writes(stateId);
    yield* internalWrites(stateId, internal);
    yield { kind: 'put', key: metaKey(stateId), value: encodeMeta(meta) };
    yield { kind: 'put', key: nodeKey('state', replicaId), value: u32(stateId) };
    for (const id of frozen.abandonedStateIds) {
      invariant(id !== stateId, 'checkpoint would mark its own state as garbage', { replicaId, stateId });
      yield { kind: 'put', key: nodeKey('garbage', id), value: Buffer.alloc(0) };
    }
  }
}

/** Returns the engine writes for one dirty record of state `stateId`. */
function recordWrites(stateId: number, cached: CachedRecord): EngineWrite[] {
  const key = fromKeyName(cached.name);
  const row = recordKey(stateId, hashesOfRecord(cached), key);
  const writes: EngineWrite[] = [];
  const { record, storedExpireAtMs } = cached;
  const expireAtMs = nextExpiryOf(record);
  if (storedExpireAtMs !== undefined && storedExpireAtMs !== expireAtMs) {
    writes.push({ kind: 'delete', key: expiryKey(stateId, storedExpireAtMs, key) });
  }
  if (record === undefined) return [...writes, { kind: 'delete', key: row }];
  if (expireAtMs !== undefined && expireAtMs !== storedExpireAtMs) {
    writes.push({ kind: 'put', key: expiryKey(stateId, expireAtMs, key), value: EMPTY });
  }
  writes.push({ kind: 'put', key: row, value: encodeRecord(record) });
  return writes;
}

const EMPTY = Buffer.alloc(0);

/**
 * Yields batches of the pages that are unreachable until their key's record is written, and that can
 * therefore be written ahead of it. A batch exceeds `bytesMax` by at most one page.
 */
function* newPageBatches(
  stateId: number,
  { pageTables }: FrozenPages,
  bytesMax: number,
): Iterable<EngineBatch> {
  let pages: NewPage[] = [];
  let batchBytes = 0;
  for (const { generation, pages: cachedPages, newFrom } of pageTables.values()) {
    for (const [page, { content, bytes }] of cachedPages) {
      if (!isUnreachable(page, newFrom) || content === undefined) continue;
      pages.push({ generation, page, content });
      batchBytes += bytes;
      if (batchBytes < bytesMax) continue;
      yield new NewPages(stateId, pages);
      pages = [];
      batchBytes = 0;
    }
  }
  if (pages.length > 0) yield new NewPages(stateId, pages);
}

/**
 * Returns true if no older state can read the page. `newFrom` is the page number from which on the generation
 * had no pages at the previous checkpoint.
 *
 * A sparse page (part of a value whose unwritten pages read as zeros) never qualifies. It is addressed
 * directly by number, so a replay that has not reached its write yet would read it instead of zeros.
 */
function isUnreachable(page: PageNumber, newFrom: PageNumber): boolean {
  return page >= newFrom && !isSparse(page);
}

interface NewPage extends PageId {
  readonly content: TreePage;
}

class NewPages implements EngineBatch {
  constructor(
    private readonly stateId: number,
    private readonly pages: readonly NewPage[],
  ) {}

  *[Symbol.iterator](): Iterator<EngineWrite> {
    for (const { generation, page, content } of this.pages)
      yield { kind: 'put', key: pageKey(this.stateId, generation, page), value: encodePage(content) };
  }
}

/**
 * Yields the writes for the frozen pages, skipping new pages if `newPagesWritten` is set. A page that was
 * created and freed again is still deleted, because an earlier checkpoint attempt may have written it before
 * a crash.
 *
 * Each `retired` generation, whose key no longer uses it, either loses its few pages or gets a reclaim row,
 * which schedules them for garbage collection.
 */
export function* pageWrites(
  stateId: number,
  { pageTables, retired }: FrozenPages,
  newPagesWritten: boolean,
): Iterable<EngineWrite> {
  for (const { generation, pages: cachedPages, newFrom } of pageTables.values()) {
    for (const [page, { content }] of cachedPages) {
      const key = pageKey(stateId, generation, page);
      if (content === undefined) yield { kind: 'delete', key };
      else if (!newPagesWritten || !isUnreachable(page, newFrom))
        yield { kind: 'put', key, value: encodePage(content) };
    }
  }
  for (const { generation, lastPage } of retired) {
    if (lastPage === undefined) yield { kind: 'put', key: reclaimKey(stateId, generation), value: EMPTY };
    else
      for (let page = 1; page <= lastPage; page++)
        yield { kind: 'delete', key: pageKey(stateId, generation, page) };
  }
}
