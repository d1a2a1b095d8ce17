/**
 * Counts on the leader what a split of a slot at a position would take away, while the slot keeps serving.
 *
 * It walks over the records of a checkpoint, and follows every change since. So that both are of one moment, it begins right when the
 * state was written and nothing has changed yet (slot/checkpoint/checkpointer.ts, writeAlone). It also finds keys whose pages lie on the other side of the split point:
 * a renamed key's pages stay at its old position. Such pages must be copied first, because a split hands pages over by their position.
 */
import type { EngineIterator } from '../../storage/engine/engine.js';
import { type UndoSpace, type ViewableEngine, ViewExpired } from '../../storage/engine/read-view.js';
import { nameOf, parseRecordKey, recordRangeEnd, recordRangeStart } from '../model/key-encoding.js';
import { isBefore, isByName, type Position } from '../model/position.js';
import { type CachedRecord, generationOf, type KeptRecord, placedHash14 } from './pool/cached-record.js';
import { decodeRecord } from './record-codec.js';

/** Rows that are read at a time, so that others can use the engine in between. */
const STEP_ROWS = 200;

export class Survey {
  /** Number of keys that the new slot would get. */
  keys = 0;
  /** Names of keys whose pages lie on the other side of the split point. */
  readonly misplaced = new Set<string>();
  /** Keys that have changed since the walk began, and are or were misplaced: the walk's records of them are stale. */
  private readonly known = new Set<string>();
  /** The state was replaced: the result is invalid. */
  isOver = false;
  private rows: EngineIterator | undefined;

  /** `at` is the first position that goes to the new slot. */
  constructor(readonly at: Position) {}

  /** Opens a view of the records as they are now. `changed` counts later changes, so the walk must not see them too. */
  open(engine: ViewableEngine, stateId: number, undo: UndoSpace): void {
    this.rows = engine.openView({ from: recordRangeStart(stateId, 0), to: recordRangeEnd(stateId) }, undo);
  }

  end(): void {
    this.isOver = true;
  }

  /** Walks over everything. False when it was stopped before its end. */
  async run(pause: () => Promise<void>): Promise<boolean> {
    const cursor = this.rows!;
    try {
      while (!this.isOver) {
        const rows = await cursor.next(STEP_ROWS);
        if (rows.length === 0) return !this.isOver;
        for (const [row, value] of rows) this.found(row, value);
        await pause();
      }
      return false;
    } catch (why) {
      if (why instanceof ViewExpired) return false;
      throw why;
    } finally {
      await cursor.close();
    }
  }

  /** Follows a change of the state. */
  changed(before: CachedRecord | undefined, after: CachedRecord): void {
    const was = before?.record;
    const is = after.record;
    const goes = this.goes(isByName(this.at) ? after.name : placedHash14(after));
    if (goes) this.keys += Number(is !== undefined) - Number(was !== undefined);
    const isMisplaced = this.isMisplaced(goes, is);
    if (isMisplaced || this.isMisplaced(goes, was)) this.known.add(after.name);
    if (isMisplaced) this.misplaced.add(after.name);
    else this.misplaced.delete(after.name);
  }

  private found(row: Buffer, value: Buffer): void {
    const { key, place } = parseRecordKey(row);
    const name = nameOf(key);
    const goes = this.goes(isByName(this.at) ? name : place.hash14);
    if (goes) this.keys++;
    if (this.isMisplaced(goes, decodeRecord(value)) && !this.known.has(name)) this.misplaced.add(name);
  }

  private goes(position: Position): boolean {
    return !isBefore(position, this.at);
  }

  private isMisplaced(goes: boolean, record: KeptRecord | undefined): boolean {
    const home = generationOf(record)?.home;
    return home !== undefined && this.goes(home) !== goes;
  }
}
