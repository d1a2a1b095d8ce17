/** What the leader of a slot offers to the writers and the queries of its indexes. */

import { Reservation } from '../../../runtime/memory/account.js';
import { CorruptionError } from '../../../storage/corruption.js';
import { getNow } from '../../../storage/engine/rows.js';
import { copyIfSmallSlice, unpooledCopy } from '../../../util/bytes.js';
import { borrowKey } from '../../model/key-encoding.js';
import { type Position, positionOfKey, SPLIT_KEY_BYTES_MAX } from '../../model/position.js';
import { internalBatch } from '../../model/request-body.js';
import {
  type IndexHost,
  type IndexSettings,
  type IndexTask,
  type KeyListing,
  postingKey,
  StateReplaced,
  type TaskReader,
} from '../../model/secondary-index.js';
import type { ScanPosition, View } from '../../model/txn.js';
import { sweepKeys } from '../usage/key-sweep.js';
import { type IndexedSlot, SlotPostingReader, StateRecords } from './index-reader.js';

/** Reading a block may take as long as this many records. */
const ROWS_PER_BLOCK = 2;
/** Stands for any write that needs more space than it frees. */
const GROWING_WRITE = internalBatch({ kind: 'load', step: 'put', restoreId: 0, keys: [], values: [] });

export class SlotIndexHost extends SlotPostingReader implements IndexHost {
  readonly records = new StateRecords(this.slot.state);
  private readonly term = this.slot.raft.term;

  get settings(): IndexSettings | undefined {
    return this.slot.settings.indexes;
  }

  get entryBytesTarget(): number {
    const { entryBytesTarget, raft } = this.slot.settings;
    return Math.min(entryBytesTarget, raft.proposalBytesMax / 4);
  }

  get requestTimeoutMs(): number {
    return this.slot.settings.requestTimeoutMs;
  }

  get subject(): string {
    return `group ${this.slot.state.options.groupId}`;
  }

  get tableId(): number {
    return this.slot.descriptor.tableId;
  }

  get keyCount(): number {
    return this.slot.state.keys;
  }

  get isDiskLow(): boolean {
    return this.slot.isDiskFullFor(GROWING_WRITE);
  }

  /** A longer name is on the same side of any split key as its start. */
  readonly positionOf = (name: string): Position =>
    this.slot.state.options.isByRange
      ? name.slice(0, SPLIT_KEY_BYTES_MAX)
      : positionOfKey(borrowKey(name), false);

  readonly onFailed = (error: unknown): void => {
    // A document that exceeds a limit of V8 is in the journal, and would stop one leader after the other.
    if (error instanceof RangeError)
      this.env.log.error('cannot update a search index', { subject: this.subject, error: error.message });
    else if (!(error instanceof StateReplaced)) this.slot.unreadable.onReadFailed(error);
  };

  hasExpiredData(nowMs: number): boolean {
    return this.slot.state.expiry.nextMs <= nowMs;
  }

  async read(row: string): Promise<Buffer> {
    const { state } = this.slot;
    for (;;) {
      this.checkState();
      const buffered = this.findBuffered<Buffer>(row)?.value;
      if (buffered !== undefined) return copyIfSmallSlice(buffered);
      const stored = await state.engine.getMany([postingKey(state.stateId, row)]).catch(this.onReadFailed);
      this.checkState();
      if (stored?.[0] !== undefined) return copyIfSmallSlice(stored[0]);
      if (stored !== undefined)
        throw new CorruptionError(`a block of a search index of ${this.subject} is missing`);
    }
  }

  async readAhead(rows: readonly string[]): Promise<readonly (Buffer | undefined)[]> {
    const { engine, stateId } = this.slot.state;
    const values = await engine.getMany(rows.map((row) => postingKey(stateId, row))).catch(() => []);
    return values.map((value) => value && copyIfSmallSlice(value));
  }

  readNow(row: string): Buffer | undefined {
    const { state, env, shared } = this.slot;
    const { inlineReads } = shared.pool;
    this.checkState();
    const startedMs = this.findBuffered(row) === undefined ? inlineReads.begin(env) : undefined;
    if (startedMs === undefined) return undefined;
    try {
      const value = getNow(state.engine, postingKey(state.stateId, row));
      return typeof value === 'object' ? unpooledCopy(value) : undefined;
    } catch {
      // `read` runs into the same error, and reports it.
      return undefined;
    } finally {
      inlineReads.end(env, startedMs, ROWS_PER_BLOCK);
    }
  }

  propose(message: Buffer): boolean {
    const { slot } = this;
    const command = { kind: 'index', message } as const;
    // The steps of an earlier term may have been lost.
    if (slot.raft.term !== this.term && slot.state.postings.derived === this.derived)
      slot.state.postings.clear();
    this.checkState();
    if (!slot.isLeaderUpToDate || slot.splitMerge.blocksWrites) return false;
    if (slot.isDiskFullFor(internalBatch(command)) || !slot.serving.proposals.proposeInternal(command))
      return false;
    slot.wake();
    return true;
  }

  async listKeys(from: ScanPosition | undefined, count: number): Promise<KeyListing | undefined> {
    const { state } = this.slot;
    let result: KeyListing | undefined;
    this.checkState();
    await sweepKeys(state, from ?? state.order.firstPosition, count, (batch) => {
      result = batch;
    }).catch(this.onReadFailed);
    this.checkState();
    return result;
  }
}

class SlotIndexReader extends SlotPostingReader implements TaskReader {
  readonly changedKeys = new Set<string>();
  readonly reservation = new Reservation(this.env.memory.queries);
  readonly host = new SlotIndexHost(this.slot);
  rowPrefix = '';

  /** The read that starts a task has already waited for the keys that expire by `nowMs`. */
  constructor(
    slot: IndexedSlot,
    readonly nowMs: number,
  ) {
    super(slot);
  }

  withView<Result>(read: (view: View) => Result): Promise<Result> {
    return this.withViewAt(this.nowMs, read);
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
    reader.reservation.release();
  }
}
