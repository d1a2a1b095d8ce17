/** Gives queries and background work access to a slot's postings and documents, in time slices. */
import { type Env, isLoopBudgetSpent, yieldToEventLoop } from '../../../runtime/env.js';
import type { Engine } from '../../../storage/engine/engine.js';
import { EngineReopened } from '../../../storage/engine/reopening-engine.js';
import {
  type DerivedIndex,
  type IndexReader,
  type IndexTask,
  type PostingBatch,
  type PostingReader,
  StateReplaced,
} from '../../model/secondary-index.js';
import { PageFault, type View } from '../../model/txn.js';
import type { Loader } from '../pool/loader.js';
import { LoadProgress } from '../scan/scan-index-loader.js';
import type { SlotState } from '../slot-state.js';
import { ReadView } from '../view.js';

/** Number of buffered postings that are sorted between two checks of the time slice. */
const SORT_BATCH_SIZE = 2000;

export interface IndexedSlot {
  readonly env: Env;
  readonly state: SlotState;
  readonly loader: Loader;
  readonly disks: { readonly engine: Engine };
  readonly isClosed: boolean;
}

export class SlotPostingReader implements PostingReader {
  /** The state replaces this map whenever it is itself replaced, which is how that is detected. */
  readonly derived: Map<string, DerivedIndex>;

  constructor(protected readonly slot: IndexedSlot) {
    this.derived = slot.state.postings.derived;
  }

  async sweep(
    from: string,
    to: string,
    count: number,
    onBatch: (batch: PostingBatch) => void,
  ): Promise<void> {
    const { state, disks } = this.slot;
    let isDone = false;
    while (!isDone) {
      for (const layer of state.postings.layers) while (!layer.sort(SORT_BATCH_SIZE)) await this.yieldIfDue();
      this.checkState();
      await state.postings
        .sweep(disks.engine, state, { from, to, count }, (batch) => {
          this.checkState();
          isDone = true;
          onBatch(batch);
        })
        .catch(this.onReadFailed);
    }
  }

  async getMany(rows: readonly string[]): Promise<readonly (string | undefined)[]> {
    const { state, disks } = this.slot;
    for (;;) {
      this.checkState();
      const values = await state.postings.getMany(disks.engine, state, rows).catch(this.onReadFailed);
      if (values !== undefined) return values;
    }
  }

  getCurrent(row: string): Promise<{ readonly value: string | undefined } | undefined> {
    const { state, disks } = this.slot;
    return state.postings.getCurrent(disks.engine, state, row).catch(this.onReadFailed);
  }

  monotonicMs(): number {
    return this.slot.env.monotonicMs();
  }

  waitAtMost(promise: Promise<void>, delayMs: number): Promise<void> {
    return new Promise((resolve, reject) => {
      const timer = this.slot.env.after(delayMs, resolve);
      promise.then(resolve, reject).finally(() => timer.cancel());
    });
  }

  yieldIfDue(): Promise<void> | undefined {
    return isLoopBudgetSpent(this.slot.env) ? yieldToEventLoop(this.slot.env) : undefined;
  }

  protected checkState(): void {
    if (this.slot.isClosed || this.slot.state.postings.derived !== this.derived) throw new StateReplaced();
  }

  /** A read is repeated if the engine was reopened. It may also fail because the node is shutting down. */
  private readonly onReadFailed = (error: unknown): undefined => {
    this.checkState();
    if (!(error instanceof EngineReopened)) throw error;
  };
}

class SlotIndexReader extends SlotPostingReader implements IndexReader {
  readonly changedKeys = new Set<string>();
  rowPrefix = '';

  constructor(
    slot: IndexedSlot,
    private readonly nowMs: number,
  ) {
    super(slot);
  }

  async withView<Result>(read: (view: View) => Result): Promise<Result> {
    const { state, loader } = this.slot;
    const progress = new LoadProgress();
    try {
      for (;;) {
        this.checkState();
        try {
          // The read that started this task has already waited for the keys that expire by `nowMs`.
          return read(new ReadView(state, this.nowMs, progress, Number.POSITIVE_INFINITY));
        } catch (error) {
          if (!(error instanceof PageFault)) throw error;
          const corruption = await loader.loadThrottled(error.needs, progress, progress);
          if (corruption) throw corruption;
        }
      }
    } finally {
      loader.release(progress);
    }
  }
}

/** Runs a task, and resolves to its result, or to undefined if the slot's state was replaced in the meantime. */
export async function runIndexTask(slot: IndexedSlot, task: IndexTask, nowMs: number): Promise<unknown> {
  const { queries } = slot.state.postings;
  const reader = new SlotIndexReader(slot, nowMs);
  queries.add(reader);
  try {
    return await task(reader);
  } catch (error) {
    if (error instanceof StateReplaced) return undefined;
    throw error;
  } finally {
    queries.delete(reader);
  }
}
