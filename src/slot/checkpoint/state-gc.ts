/**
 * Garbage collection of abandoned states. A state is one version of a replica's data. It is abandoned when
 * the replica is removed, or when a snapshot or FLUSHALL replaces it. Its rows are deleted in the background,
 * in steps of limited size.
 *
 * A row is a key-value pair in the storage engine. The keys of a state's rows start with its *state id*, and
 * a replica's *state pointer* is the row that names its current state id.
 *
 * Each abandoned state has a garbage marker row. The state's rows are deleted and synced first, and the
 * marker last, so the deletion restarts after a crash. `Checkpointer` runs the steps between its batches and
 * decides how many to run.
 */

import type { Engine, EngineWrite } from '../../storage/engine/engine.js';
import { readFirstRows, readNextRows } from '../../storage/engine/rows.js';
import { invariant } from '../../util/assert.js';
import { nodeAreaRange, nodeKey, parseNodeKey, stateRange } from '../model/key-encoding.js';

/** Number of rows deleted in one step. */
const ROWS_PER_STEP = 1000;

export class StateGc {
  /** The state that is being deleted, and the row at which to resume. */
  private resumeAt: { readonly stateId: number; readonly from: Buffer } | undefined;

  constructor(
    private readonly engine: Engine,
    /** States that must not be deleted, such as those into which incoming snapshots are being written. */
    private readonly reserved: ReadonlySet<number>,
  ) {}

  /**
   * Marks a new state as garbage before its first row is written, so that it is collected if the node crashes
   * before a state pointer refers to it. `extraWrites` go into the same batch; they update the state id
   * counter, so that the id is never reused. Resolves with the write that deletes the marker.
   */
  async markAsGarbage(stateId: number, extraWrites: readonly EngineWrite[]): Promise<EngineWrite> {
    const key = nodeKey('garbage', stateId);
    await this.engine.write([{ kind: 'put', key, value: Buffer.alloc(0) }, ...extraWrites], { sync: true });
    return { kind: 'delete', key };
  }

  /** Deletes garbage states for as long as `mayContinue`, which is called before each step, allows. */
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
    // Read one more row than there are reserved states. If any state can be deleted, the result contains one.
    const stateIds = await readFirstRows(
      this.engine,
      nodeAreaRange('garbage'),
      this.reserved.size + 1,
      parseNodeKey,
    );
    return stateIds.find((stateId) => !this.reserved.has(stateId));
  }

  /** Deletes some of the state's rows. Returns true if none are left. */
  private async deleteRows(stateId: number, mayContinue: () => Promise<boolean>): Promise<boolean> {
    const { from, to } = stateRange(stateId);
    // Resume where the last round stopped, because an iterator still has to skip over deleted rows.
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
      // Sync, so that the marker's deletion cannot become durable before these deletions. LevelDB gives no
      // such guarantee for unsynced batches.
      await this.engine.write(batch, { sync: true });
      batch = await nextBatch();
    }
    await rows.close();
    const [first] = batch;
    this.resumeAt = first && { stateId, from: first.key };
    return first === undefined;
  }
}
