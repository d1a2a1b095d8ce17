/**
 * Removes abandoned states, in the background and in bounded steps: for example those of removed replicas, or replaced by a snapshot or FLUSHALL.
 *
 * A garbage row marks each state. Its rows are deleted first, synced, and the marker last: after a crash in between, the removal starts again.
 * Left out: when and how much (checkpointer.ts, between whose batches it runs).
 */

import type { Engine, EngineWrite } from '../../storage/engine/engine.js';
import { readFirstRows, readNextRows } from '../../storage/engine/rows.js';
import { invariant } from '../../util/assert.js';
import { nodeAreaRange, nodeKey, parseNodeKey, stateRange } from '../model/key-encoding.js';

/** Rows removed in one step. */
const ROWS_PER_STEP = 1000;

export class StateGc {
  /** The state that is being cleared, and the row at which to go on. */
  private resumeAt: { readonly stateId: number; readonly from: Buffer } | undefined;

  constructor(
    private readonly engine: Engine,
    /** States that arriving snapshots are written to: not to be cleared. */
    private readonly reserved: ReadonlySet<number>,
  ) {}

  /**
   * Marks a new state as garbage before its first row is written, so that it is cleared if the node crashes before a pointer names it. `more` is
   * written with the mark: the counter of state ids, so that the id is never reused. Resolves with the write that removes the mark.
   */
  async markAsGarbage(stateId: number, extraWrites: readonly EngineWrite[]): Promise<EngineWrite> {
    const key = nodeKey('garbage', stateId);
    await this.engine.write([{ kind: 'put', key, value: Buffer.alloc(0) }, ...extraWrites], { sync: true });
    return { kind: 'delete', key };
  }

  /** Clears states as long as `mayContinue` allows, which is called before each step. */
  async collect(mayContinue: () => Promise<boolean>): Promise<void> {
    for (let id = await this.nextGarbageState(); id !== undefined; id = await this.nextGarbageState()) {
      if (!(await this.deleteRows(id, mayContinue))) return;
      const markerKeys = (['garbage', 'parts'] as const).map((area) => nodeKey(area, id));
      await this.engine.write(
        markerKeys.map((key) => ({ kind: 'delete', key })),
        { sync: true },
      );
    }
  }

  private async nextGarbageState(): Promise<number | undefined> {
    // Read one more than there are reserved states: if any state may be cleared, one is among these.
    const stateIds = await readFirstRows(
      this.engine,
      nodeAreaRange('garbage'),
      this.reserved.size + 1,
      parseNodeKey,
    );
    return stateIds.find((stateId) => !this.reserved.has(stateId));
  }

  /** Clears a part of the state. Returns whether nothing of it is left. */
  private async deleteRows(stateId: number, mayContinue: () => Promise<boolean>): Promise<boolean> {
    const { from, to } = stateRange(stateId);
    // Deleted rows still cost an iterator that walks over them: go on where the last round stopped.
    const rows = this.engine.iterate({
      from: this.resumeAt?.stateId === stateId ? this.resumeAt.from : from,
      to,
      keysOnly: true,
    });
    const nextBatch = (): Promise<EngineWrite[]> =>
      readNextRows(rows, ROWS_PER_STEP, (key) => ({ kind: 'delete', key }));
    let batch = await nextBatch();
    while (batch.length > 0 && (await mayContinue())) {
      invariant(!this.reserved.has(stateId), 'garbage collecting a state that is reserved for a snapshot', {
        stateId,
      });
      // Synced: the marker, which goes last, may not vanish before what it marks, and LevelDB promises that of no unsynced batch.
      await this.engine.write(batch, { sync: true });
      batch = await nextBatch();
    }
    await rows.close();
    const [first] = batch;
    this.resumeAt = first && { stateId, from: first.key };
    return first === undefined;
  }
}
