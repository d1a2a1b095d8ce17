/**
 * Counts on the leader what a split of a slot at a position would take away, while the slot keeps serving.
 *
 * It walks over the records of a checkpoint, and follows every change since. So that both are of one moment, it begins right when the
 * state was written and nothing has changed yet (slot/checkpoint/checkpointer.ts, writeAlone). It also finds keys whose pages lie on the other side of the split point:
 * a renamed key's pages stay at its old position. Such pages must be copied first, because a split hands pages over by their position.
 */
import type { EngineIterator } from '../../storage/engine/engine.js';
import { type UndoSpace, type ViewableEngine, ViewExpired } from '../../storage/engine/read-view.js';
import { parseRecordKey, recordRangeEnd, recordRangeStart, toKeyName } from '../model/key-encoding.js';
import { isBefore, isByName, type Position } from '../model/position.js';
import { type CachedRecord, type CompactRecord, generationOf, hashSlotOf } from './pool/cached-record.js';
import { decodeRecord } from './record-codec.js';

/** Rows that are read at a time, so that others can use the engine in between. */
const ROWS_PER_READ = 200;

export class SplitKeyCounter {
  /** Number of keys that the new slot would get. */
  keys = 0;
  /** Names of keys whose pages lie on the other side of the split point. */
  readonly misplaced = new Set<string>();
  /** Keys that have changed since the walk began, and are or were misplaced: the walk's records of them are stale. */
  private readonly changedSinceScan = new Set<string>();
  /** The state was replaced: the result is invalid. */
  isCanceled = false;
  private rows: EngineIterator | undefined;

  /** `at` is the first position that goes to the new slot. */
  constructor(readonly splitKey: Position) {}

  /** Opens a view of the records as they are now. `changed` counts later changes, so the walk must not see them too. */
  open(engine: ViewableEngine, stateId: number, undo: UndoSpace): void {
    this.rows = engine.openView({ from: recordRangeStart(stateId, 0), to: recordRangeEnd(stateId) }, undo);
  }

  cancel(): void {
    this.isCanceled = true;
  }

  /** Walks over everything. False when it was stopped before its end. */
  async run(pause: () => Promise<void>): Promise<boolean> {
    const cursor = this.rows!;
    try {
      while (!this.isCanceled) {
        const rows = await cursor.next(ROWS_PER_READ);
        if (rows.length === 0) return !this.isCanceled;
        for (const [row, value] of rows) this.countRow(row, value);
        await pause();
      }
      return false;
    } catch (error) {
      if (error instanceof ViewExpired) return false;
      throw error;
    } finally {
      await cursor.close();
    }
  }

  /** Follows a change of the state. */
  onKeyChanged(before: CachedRecord | undefined, after: CachedRecord): void {
    const oldRecord = before?.record;
    const newRecord = after.record;
    const isMoving = this.movesRight(isByName(this.splitKey) ? after.name : hashSlotOf(after));
    if (isMoving) this.keys += Number(newRecord !== undefined) - Number(oldRecord !== undefined);
    const isMisplaced = this.isMisplaced(isMoving, newRecord);
    if (isMisplaced || this.isMisplaced(isMoving, oldRecord)) this.changedSinceScan.add(after.name);
    if (isMisplaced) this.misplaced.add(after.name);
    else this.misplaced.delete(after.name);
  }

  private countRow(row: Buffer, value: Buffer): void {
    const { key, hashes } = parseRecordKey(row);
    const name = toKeyName(key);
    const isMoving = this.movesRight(isByName(this.splitKey) ? name : hashes.hash14);
    if (isMoving) this.keys++;
    if (this.isMisplaced(isMoving, decodeRecord(value)) && !this.changedSinceScan.has(name))
      this.misplaced.add(name);
  }

  private movesRight(position: Position): boolean {
    return !isBefore(position, this.splitKey);
  }

  private isMisplaced(isMoving: boolean, record: CompactRecord | undefined): boolean {
    const originPosition = generationOf(record)?.home;
    return originPosition !== undefined && this.movesRight(originPosition) !== isMoving;
  }
}
