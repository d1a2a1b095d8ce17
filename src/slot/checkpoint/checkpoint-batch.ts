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

import type { Engine, EngineBatch, EngineWrite, WriteOptions } from '../../storage/engine/engine.js';
import { invariant } from '../../util/assert.js';
import { u32 } from '../../util/bytes.js';
import { metaKey, nodeKey } from '../model/key-encoding.js';
import { encodeRows, type Layer } from '../state/buffer/layer.js';
import { PAGES, type PageRow } from '../state/buffer/row-kinds.js';
import { encodeMeta, type StateMeta } from '../state/record-codec.js';
import { isSparse } from '../state/values/sparse-pages.js';

/** A slot's state, frozen between two entries and ready to be written. */
export interface FrozenReplica {
  readonly replicaId: number;
  readonly frozen: Layer;
  readonly meta: StateMeta;
}

/**
 * Returns true if the state is larger than one batch, in which case its new pages are written first
 * (`writeNewPages`).
 */
export function exceedsBatch({ records, packed, pages }: Layer, bytesMax: number): boolean {
  return records.bytes + packed.bytes + pages.bytes > bytesMax;
}

/**
 * Writes the pages that need not be part of the root switch. The batches are synced, because the root switch
 * must not reach the disk before the pages that it refers to. A batch exceeds `bytesMax` by at most one page.
 */
export async function writeNewPages(engine: Engine, frozen: Layer, bytesMax: number): Promise<void> {
  const pages = [...frozen.pages].filter(isUnreachable);
  for (let end = 0; end < pages.length;) {
    const start = end;
    for (let bytes = 0; end < pages.length && bytes < bytesMax; end++) bytes += pages[end]!.bytes;
    const rows = pages.slice(start, end);
    await engine.write({ [Symbol.iterator]: () => encodeRows(frozen.stateId, PAGES, rows) }, { sync: true });
  }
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

  get options(): WriteOptions {
    const layers = this.replicas.map(({ frozen }) => frozen);
    return {
      sync: true,
      isUnsorted: layers.some(({ packed }) => packed.size > 0),
      isInsertOnly: layers.every(({ mayReplaceRecords, pages }) => !mayReplaceRecords && pages.size === 0),
    };
  }

  *[Symbol.iterator](): Iterator<EngineWrite> {
    for (const part of this.parts()) yield* part;
  }

  *parts(): Iterable<EngineBatch> {
    for (const { frozen } of this.replicas) if (frozen.packed.size > 0) yield frozen.packed.asBatch();
    yield this.otherWrites();
  }

  private *otherWrites(): Iterable<EngineWrite> {
    for (const replica of this.replicas) yield* this.writesFor(replica);
    yield* this.extraWrites;
  }

  private *writesFor({ replicaId, frozen, meta }: FrozenReplica): Iterable<EngineWrite> {
    const { stateId, pages, packed } = frozen;
    const pagesLeft = exceedsBatch(frozen, this.bytesMax)
      ? [...pages].filter((page) => !isUnreachable(page))
      : pages;
    for (const table of frozen.tables)
      if (table !== packed) yield* encodeRows(stateId, table.kind, table === pages ? pagesLeft : table);
    yield { kind: 'put', key: metaKey(stateId), value: encodeMeta(meta) };
    yield { kind: 'put', key: nodeKey('state', replicaId), value: u32(stateId) };
    for (const id of frozen.abandonedStateIds) {
      invariant(id !== stateId, 'checkpoint would mark its own state as garbage', { replicaId, stateId });
      yield { kind: 'put', key: nodeKey('garbage', id), value: Buffer.alloc(0) };
    }
  }
}

/**
 * Returns true if no older state can read the page, so that it can be written ahead of its key's record. A page that
 * was created and freed again is still deleted by the root switch, because an earlier checkpoint attempt may have
 * written it before a crash.
 *
 * A sparse page (part of a value whose unwritten pages read as zeros) never qualifies. It is addressed
 * directly by number, so a replay that has not reached its write yet would read it instead of zeros.
 */
function isUnreachable({ page, content, isNew }: PageRow): boolean {
  return isNew && content !== undefined && !isSparse(page);
}
