/** Gives queries and background work access to a slot's postings and documents, in time slices. */

import { type Env, isLoopBudgetSpent, yieldToEventLoop } from '../../../runtime/env.js';
import { EngineReopened } from '../../../storage/engine/reopening-engine.js';
import { toLatin1 } from '../../../util/bytes.js';
import type { InternalCommand } from '../../model/internal-commands.js';
import { fromKeyName } from '../../model/key-encoding.js';
import type { RequestBody } from '../../model/request-body.js';
import {
  type DerivedIndex,
  type IndexRecords,
  type IndexSettings,
  type Posting,
  type PostingBatch,
  type PostingReader,
  parsePostingKey,
  postingKey,
  StateReplaced,
} from '../../model/secondary-index.js';
import { PageFault, type View } from '../../model/txn.js';
import { type RowReader, readMerged } from '../buffer/merged-cursor.js';
import { type NamedRow, POSTINGS } from '../buffer/row-kinds.js';
import type { Loader } from '../pool/loader.js';
import type { SharedPool } from '../pool/shared-pool.js';
import { LoadProgress } from '../scan/scan-index-loader.js';
import type { SlotState } from '../slot-state.js';
import { ReadView } from '../view.js';

/** A batch ends early once its values have this size. */
const BATCH_BYTES_MAX = 1024 * 1024;

const POSTING_READER: RowReader<NamedRow<string | Buffer>, Posting> = {
  kind: POSTINGS,
  stored: (key, value) => [parsePostingKey(key), toLatin1(value)],
  buffered: ({ name, value }) => [name, value as string],
};

export interface IndexedSlot {
  readonly env: Env;
  readonly state: SlotState;
  readonly descriptor: { readonly tableId: number };
  readonly loader: Loader;
  readonly isClosed: boolean;
  readonly shared: { readonly pool: SharedPool };
  readonly isLeaderUpToDate: boolean;
  readonly raft: { readonly term: number };
  readonly settings: {
    readonly indexes?: IndexSettings;
    readonly entryBytesTarget: number;
    readonly requestTimeoutMs: number;
    readonly raft: { readonly proposalBytesMax: number };
  };
  readonly splitMerge: { readonly blocksWrites: boolean };
  readonly serving: { readonly proposals: { proposeInternal(command: InternalCommand): boolean } };
  readonly unreadable: { onReadFailed(error: unknown): void };
  isDiskFullFor(body: RequestBody): boolean;
  wake(): void;
}

/** A slot's internal records, outside any transaction. */
export class StateRecords implements IndexRecords {
  constructor(protected readonly state: SlotState) {}

  internal(name: string): Buffer | undefined {
    return this.state.internal.get(name);
  }

  internalNames(prefix: string): readonly string[] {
    return [...this.state.internal.namesWithPrefix(prefix)].sort();
  }

  putInternal(name: string, value: Buffer | undefined): void {
    this.state.publishInternal([[name, value]]);
  }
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
    const { state } = this.slot;
    const range = { from: postingKey(state.stateId, from), to: postingKey(state.stateId, to) };
    for (let isDone = false; !isDone;) {
      this.checkState();
      await readMerged(
        state,
        POSTING_READER,
        { ...range, count, bytesMax: BATCH_BYTES_MAX },
        (postings, next) => {
          this.checkState();
          isDone = true;
          onBatch({ postings, next: next && parsePostingKey(next) });
        },
      ).catch(this.onReadFailed);
    }
  }

  async getMany(rows: readonly string[]): Promise<readonly (string | undefined)[]> {
    for (;;) {
      this.checkState();
      const isCurrent = this.slot.state.buffer.guard();
      const stored = await this.readStored(rows);
      if (stored !== undefined && isCurrent())
        return stored.map((row) => (this.findBuffered(row.name) ?? row).value);
    }
  }

  async getCurrent(row: string): Promise<{ readonly value: string | undefined } | undefined> {
    const buffered = this.findBuffered(row);
    if (buffered !== undefined) return buffered;
    const isValid = this.slot.state.buffer.guardPointInTime();
    const stored = await this.readStored([row]);
    return isValid() ? stored?.[0] : undefined;
  }

  async withViewAt<Result>(
    nowMs: number,
    read: (view: View) => Result,
    names: readonly string[] = [],
  ): Promise<Result> {
    const { state, loader } = this.slot;
    const progress = new LoadProgress();
    try {
      this.checkState();
      if (!state.isFullyCached) loader.tryLoadAllInline(names.map(fromKeyName));
      for (; ; this.checkState()) {
        loader.onAttempt(progress);
        try {
          return read(new ReadView(state, nowMs, progress, Number.POSITIVE_INFINITY));
        } catch (error) {
          if (!(error instanceof PageFault)) throw error;
          progress.onFault(error.needs, progress, 0);
          const corruption = await loader.loadThrottled(error.needs, progress, progress);
          if (corruption) throw corruption;
        }
      }
    } finally {
      loader.release(progress);
    }
  }

  protected findBuffered<Value extends string | Buffer = string>(name: string): NamedRow<Value> | undefined {
    const probe = { name, value: undefined };
    const [older, newer] = this.slot.state.buffer.layers();
    return (newer?.postings.get(probe) ?? older!.postings.get(probe)) as NamedRow<Value> | undefined;
  }

  private async readStored(rows: readonly string[]): Promise<readonly NamedRow<string>[] | undefined> {
    const { engine, stateId } = this.slot.state;
    const values = await engine.getMany(rows.map((row) => postingKey(stateId, row))).catch(this.onReadFailed);
    return values?.map((value, at) => ({ name: rows[at]!, value: value && toLatin1(value) }));
  }

  get env(): Env {
    return this.slot.env;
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

  checkState(): void {
    if (this.slot.isClosed || this.slot.state.postings.derived !== this.derived) throw new StateReplaced();
  }

  /** A read is repeated if the engine was reopened. It may also fail because the node is shutting down. */
  protected readonly onReadFailed = (error: unknown): undefined => {
    this.checkState();
    if (!(error instanceof EngineReopened)) throw error;
  };
}
