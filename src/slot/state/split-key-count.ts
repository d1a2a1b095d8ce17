/**
 * Counts the keys that a split would move to the new slot. It runs on the leader while the slot keeps
 * serving.
 *
 * A split divides a slot (a shard) at a *position*: a hash slot, or a key name in a table that is partitioned
 * by key order. Each key has one *record* in the storage engine, and a large value also has separate *pages*.
 *
 * The counter scans the records of a checkpoint and also tracks every change after it. For the two to be
 * consistent, it must start right after the state was checkpointed, before anything changes (see
 * `Checkpointer.checkpointSlotNow`).
 *
 * It also finds *misplaced* keys, whose pages are on the other side of the split key. This happens because a
 * renamed key's pages stay at its old position. Such pages must be copied before the split, which assigns
 * pages to slots by position.
 */

import { type Job, JobCanceled } from '../../runtime/jobs/job.js';
import {
  type UndoSpace,
  type ViewableEngine,
  ViewExpired,
  type ViewIterator,
} from '../../storage/engine/read-view.js';
import { readSteps } from '../../storage/engine/rows.js';
import { parseRecordKey, recordRangeEnd, recordRangeStart, toKeyName } from '../model/key-encoding.js';
import { isBefore, isByName, type Position } from '../model/position.js';
import { type CachedRecord, type CompactRecord, generationOf, hashSlotOf } from './pool/cached-record.js';
import { decodeRecord, headRulesOutPages } from './record-codec.js';

/** Number of rows to read at a time, so that others can use the engine in between. */
const ROWS_PER_READ = 500;

export class SplitKeyCounter {
  /** Number of keys that the new slot would get. */
  keys = 0;
  /** Names of the keys whose pages are on the other side of the split key. */
  readonly misplaced = new Set<string>();
  /**
   * Keys that have changed since the scan started and that are or were misplaced. The scan's records for them
   * are stale.
   */
  private readonly changedSinceScan = new Set<string>();
  /**
   * True if the count was canceled, for example because the state was replaced. The result is then invalid.
   */
  isCanceled = false;
  private rows: ViewIterator | undefined;

  /** `splitKey` is the first position that moves to the new slot. */
  constructor(readonly splitKey: Position) {}

  /**
   * Opens a point-in-time view of the records under the replica's key prefix `stateId`. `onKeyChanged` counts
   * later changes, so the scan must not see them as well. `undo` is the key range in which the view saves the
   * old values of rows that are overwritten.
   */
  open(engine: ViewableEngine, stateId: number, undo: UndoSpace): void {
    const records = { from: recordRangeStart(stateId, 0), to: recordRangeEnd(stateId) };
    // Reading every value from the value log would take a random read per key.
    this.rows = engine.openView({ ...records, headsOnly: 'ifEnough' }, undo);
  }

  readonly debt = (): number => this.rows?.debt() ?? 0;

  cancel(): void {
    this.isCanceled = true;
  }

  /** Scans all records, and ends the job. Returns false if the scan was stopped before the end. */
  async run(job: Job): Promise<boolean> {
    try {
      for await (const rows of readSteps(this.rows!, ROWS_PER_READ)) {
        if (this.isCanceled) break;
        for (const [row, value] of rows) this.countRow(row, value);
        job.done += rows.length;
        await job.yield();
      }
      return !this.isCanceled;
    } catch (error) {
      if (error instanceof ViewExpired || error instanceof JobCanceled) return false;
      throw error;
    } finally {
      job.end();
    }
  }

  /** Updates the count for a changed key. */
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
    if (headRulesOutPages(value)) return;
    if (this.isMisplaced(isMoving, decodeRecord(value)) && !this.changedSinceScan.has(name))
      this.misplaced.add(name);
  }

  private movesRight(position: Position): boolean {
    return !isBefore(position, this.splitKey);
  }

  private isMisplaced(isMoving: boolean, record: CompactRecord | undefined): boolean {
    const originPosition = generationOf(record)?.originPosition;
    return originPosition !== undefined && this.movesRight(originPosition) !== isMoving;
  }
}
