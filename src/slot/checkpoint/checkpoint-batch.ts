/**
 * The writes of one checkpoint, in batches of bounded size.
 *
 * Records, pages that existed before, and the applied index go in one batch, the *root switch*: they must be of one moment. If a frozen
 * slot is larger than a batch, its new pages are written first, in batches of their own: nothing in the engine refers to them until the
 * root switch. A crash in between leaves them unreachable. Replaying the log makes the same generation with the same page numbers, so they
 * are overwritten, deleted or reclaimed before anything can refer to them. A wholly new state, as after FLUSHALL, is marked as garbage
 * until the root switch, because a snapshot may replace the log before replay gets that far. Only committed changes are written, in any of
 * these batches, so replay can't give a different result.
 *
 * Rows are encoded as the engine asks for them: a frozen state doesn't change, and tens of thousands of rows kept for the whole
 * write would end up as garbage in V8's old generation.
 *
 * Left out: which slots go together (checkpointer.ts).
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

/** A slot's state between two entries, to be written. */
export interface FrozenReplica {
  readonly replicaId: number;
  readonly frozen: FrozenState;
  readonly meta: StateMeta;
}

/** True when the state is larger than one batch: then its new pages are written before (`writeNewPages`). */
export function exceedsBatch({ cachedRecords, pages }: FrozenState, bytesMax: number): boolean {
  return cachedRecords.bytes + pages.bytes > bytesMax;
}

/**
 * Writes everything that the root switch need not hold, synced like all of a checkpoint: the switch must not be on the disk without what it
 * leads to. A batch is larger than `bytesMax` by one page at most.
 */
export async function writeNewPages(engine: Engine, frozen: FrozenState, bytesMax: number): Promise<void> {
  for (const batch of newPageBatches(frozen.stateId, frozen.pages, bytesMax))
    await engine.write(batch, { sync: true });
}

/** The root switch: everything that must be of one moment, for slots whose `writeNewPages` is done, and then `more`. */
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
    yield* internalWrites(stateId, internal);
    yield { kind: 'put', key: metaKey(stateId), value: encodeMeta(meta) };
    yield { kind: 'put', key: nodeKey('state', replicaId), value: u32(stateId) };
    for (const id of frozen.abandonedStateIds) {
      invariant(id !== stateId, 'checkpoint would mark its own state as garbage', { replicaId, stateId });
      yield { kind: 'put', key: nodeKey('garbage', id), value: Buffer.alloc(0) };
    }
  }
}

/** The engine writes of one dirty cached record of state `stateId`. */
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
 * Writes of the pages that can't be reached before their key's record is written: they may be written ahead of it, in batches that are no
 * larger than `bytesMax` by more than one page.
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
 * Whether no older state can read the page. That is never so for a sparse page: it is found by its number, and a replay that has not written
 * it yet would read it in place of zeros.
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
 * Writes of all other frozen pages. `ahead`: the new pages are written already. A page that was freed again is deleted all the same: an earlier
 * attempt that ended in a crash may have written it.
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
  for (const generation of retired) yield { kind: 'put', key: reclaimKey(stateId, generation), value: EMPTY };
}
