/**
 * The writes of one checkpoint, in batches of bounded size.
 *
 * Records, pages that existed before, and the applied index go in one batch, the *root switch*: they must be of one moment. If a frozen
 * slot is larger than a batch, its new pages are written first, in batches of their own: nothing in the engine refers to them until the
 * root switch. A crash in between leaves them unreachable. Replaying the log makes the same generation with the same page numbers, so they
 * are overwritten, deleted or reclaimed before anything can refer to them. A wholly new state, as after FLUSHALL, is marked as garbage
 * until the root switch, because a snapshot may replace the log before replay gets that far. Only committed changes are written, ahead or
 * not, so replay can't give a different result.
 *
 * Rows are encoded as the engine asks for them: a frozen state doesn't change, and tens of thousands of rows that lived as long as the
 * write would end up as garbage in V8's old generation.
 *
 * Left out: which slots go together (checkpoint.ts).
 */
import { invariant } from '../../assert.js';
import { u32 } from '../../bytes.js';
import type { Engine, EngineBatch, EngineWrite } from '../../storage/engine/engine.js';
import { internalWrites } from '../model/internal-records.js';
import { metaKey, nodeKey } from '../model/keys.js';
import { newPageBatches, pageWrites } from '../state/page-writes.js';
import { encodeMeta, type StateMeta } from '../state/record.js';
import { writesOf } from '../state/record-writes.js';
import type { FrozenState } from '../state/state.js';

/** A slot's state between two entries, to be written. */
export interface FrozenReplica {
  readonly replicaId: number;
  readonly frozen: FrozenState;
  readonly meta: StateMeta;
}

/** True when the state is larger than one batch: then its new pages are written before (`writeAhead`). */
export function isLarge({ cachedRecords, pages }: FrozenState, bytesMax: number): boolean {
  return cachedRecords.bytes + pages.bytes > bytesMax;
}

/**
 * Writes everything that the root switch need not hold, synced like all of a checkpoint: the switch must not be on the disk without what it
 * leads to. A batch is larger than `bytesMax` by one page at most.
 */
export async function writeAhead(engine: Engine, frozen: FrozenState, bytesMax: number): Promise<void> {
  for (const batch of newPageBatches(frozen.stateId, frozen.pages, bytesMax))
    await engine.write(batch, { sync: true });
}

/** The root switch: everything that must be of one moment, for slots whose `writeAhead` is done, and then `more`. */
export class RootSwitch implements EngineBatch {
  constructor(
    private readonly replicas: readonly FrozenReplica[],
    private readonly more: readonly EngineWrite[],
    private readonly bytesMax: number,
  ) {}

  *[Symbol.iterator](): Iterator<EngineWrite> {
    for (const replica of this.replicas) yield* this.of(replica);
    yield* this.more;
  }

  private *of({ replicaId, frozen, meta }: FrozenReplica): Iterable<EngineWrite> {
    const { stateId, cachedRecords, pages, internal } = frozen;
    for (const cached of cachedRecords) yield* writesOf(stateId, cached);
    yield* pageWrites(stateId, pages, isLarge(frozen, this.bytesMax));
    yield* internalWrites(stateId, internal);
    yield { kind: 'put', key: metaKey(stateId), value: encodeMeta(meta) };
    yield { kind: 'put', key: nodeKey('state', replicaId), value: u32(stateId) };
    for (const id of frozen.abandonedStateIds) {
      invariant(id !== stateId, 'a checkpoint marks its own state as garbage', { replicaId, stateId });
      yield { kind: 'put', key: nodeKey('garbage', id), value: Buffer.alloc(0) };
    }
  }
}
