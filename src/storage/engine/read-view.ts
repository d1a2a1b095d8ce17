/**
 * Read views: point-in-time scans on top of an engine that has no snapshots, implemented with copy-on-write
 * as in a volume snapshot.
 *
 * Before a write changes a row that a view has not read yet, the row's old value is saved in an *undo row*.
 * The view's iterators merge the live rows with the undo rows, and the undo rows take precedence. Undo rows
 * are stored in the engine, so a view needs constant memory however long it is open and however much is
 * written. It needs at most one undo row for each key in its ranges.
 *
 * The key of an undo row is the view's prefix followed by the original key. Its value is the byte 1 followed
 * by the old value, or the byte 0 if the row did not exist.
 *
 * Invariant: an undo row is written before or together with the first change to its row. An iterator reads
 * the live rows first and the undo rows second, so it finds the undo row for every change that it has seen.
 */
import { invariant } from '../../util/assert.js';
import type {
  Engine,
  EngineBatch,
  EngineIterator,
  EngineRange,
  EngineRow,
  EngineWrite,
  WriteOptions,
} from './engine.js';
import { EngineReopened } from './reopening-engine.js';
import { getInParts, keyAfter, overlay } from './rows.js';

/** The key range in which a view stores its undo rows. */
export interface UndoSpace {
  /** No other row's key starts with this prefix. */
  readonly prefix: Buffer;
  /** Returns true if the view may store this many bytes of undo rows. Otherwise the view expires. */
  mayHold(bytes: number): boolean;
  /** Lets the event loop run during a long batch. */
  yieldToEventLoop(): Promise<void>;
  /** Called once, when the undo rows are no longer needed. The owner of the space deletes them. */
  release(): void;
}

export interface ViewIterator extends EngineIterator {
  /**
   * The `JobSpec.debt` of the reader, from 0 to 1. An open view makes writes copy their old values, so a reader that
   * rests for their sake only adds to their work.
   */
  debt(): number;
}

/** An engine that also supports point-in-time scans. */
export interface ViewableEngine extends Engine {
  /**
   * Iterates forward over the rows as they are now. No write to the range may be in flight during this call.
   */
  openView(range: EngineRange, undo: UndoSpace): ViewIterator;
}

/** The view can no longer provide its point in time. The reader must start over with a new view. */
export class ViewExpired extends Error {
  override readonly name = 'ViewExpired';
}

type Row = EngineRow;

/** All rows from the start of a range up to, but excluding, `end`. */
interface Step {
  readonly rows: readonly Row[];
  readonly end: Buffer;
}

/** Old values are looked up for this many rows of a batch at a time, or until they reach this size. */
const LOOKUP_ROWS = 256;
const LOOKUP_BYTES = 2 * 1024 * 1024;
/** Undo rows beyond this size are written ahead of their batch. Small deletions can have large old values. */
const UNDO_BYTES_MAX = 4 * 1024 * 1024;
/** The debt is 1 once the undo rows exceed this size by this share of the bytes that the view has returned. */
const DEBT_BYTES_MIN = 32 * 1024 * 1024;
const DEBT_SHARE = 0.1;
const ABSENT = Buffer.from([0]);
const PRESENT = Buffer.from([1]);
/**
 * Sorts after every row's key. An undo row with this key stops iterators before they scan the deleted rows of
 * a neighboring range.
 */
const FENCE = Buffer.alloc(16, 0xff);

/** The open views of an engine. All writes to the engine must go through `write`. */
export class ReadViews {
  private readonly views = new Set<ReadView>();

  constructor(private readonly engine: Engine) {}

  open(undo: UndoSpace): ReadView {
    const view = new ReadView(this.engine, undo, () => this.views.delete(view));
    this.views.add(view);
    return view;
  }

  write(batch: EngineBatch, options: WriteOptions): Promise<void> {
    return this.views.size === 0 ? this.engine.write(batch, options) : this.saveAndWrite(batch, options);
  }

  private async saveAndWrite(batch: EngineBatch, options: WriteOptions): Promise<void> {
    const views = [...this.views];
    let undoRows: EngineWrite[] = [];
    let undoBytes = 0;
    for (const keys of keysInGroups(batch)) {
      for (const view of views)
        for await (const rows of view.buildUndoRows(keys)) {
          for (const [key, value] of rows) {
            undoRows.push({ kind: 'put', key, value });
            undoBytes += key.length + value.length;
          }
          if (undoBytes < UNDO_BYTES_MAX) continue;
          await this.engine.write(undoRows, { ...options, sync: true });
          [undoRows, undoBytes] = [[], 0];
        }
      if (keys.length === LOOKUP_ROWS) await views[0]!.undo.yieldToEventLoop();
    }
    const withUndoRows: EngineBatch = {
      *[Symbol.iterator]() {
        yield* undoRows;
        yield* batch;
      },
    };
    await this.engine.write(withUndoRows, options);
  }
}

/** A point-in-time view of one or more disjoint ranges. */
export class ReadView {
  /** The part of each range that has not been read yet. */
  private readonly unread: { from: Buffer; readonly to: Buffer }[] = [];
  private undoBytes = 0;
  private readBytes = 0;
  private needsValues = false;
  /** Set when the view has ended. Its iterators reject with this error from then on. */
  private failure: unknown;

  constructor(
    private readonly engine: Engine,
    readonly undo: UndoSpace,
    private readonly onEnd: () => void,
  ) {}

  get debt(): number {
    return Math.min(1, this.undoBytes / (DEBT_BYTES_MIN + DEBT_SHARE * this.readBytes));
  }

  /**
   * Adds a range to the view. All ranges must be added before the next write. Closing any iterator closes the
   * view.
   */
  iterate(range: EngineRange): EngineIterator {
    const { from, to, isBackwards, keysOnly } = range;
    invariant(!isBackwards && !keysOnly, 'a view does not support reverse or keys-only iteration');
    const unread = { from, to };
    this.unread.push(unread);
    this.needsValues ||= range.headsOnly === undefined;
    return {
      next: async (count) => {
        while (Buffer.compare(unread.from, to) < 0) {
          const { rows, end } = await this.readStep({ ...range, ...unread }, count);
          unread.from = end;
          this.readBytes += rows.reduce((sum, row) => sum + row[0].length + row[1].length, 0);
          if (rows.length > 0) return rows;
        }
        return [];
      },
      close: async () => this.close(),
    };
  }

  close(): void {
    this.end(new ViewExpired('the view is closed'));
  }

  /**
   * Yields the undo rows that must be written before these keys change. A failure here ends the view and
   * never fails the write.
   */
  async *buildUndoRows(changed: readonly Buffer[]): AsyncGenerator<readonly Row[]> {
    const keys = changed.filter((key) => this.isUnread(key));
    if (keys.length === 0 || this.failure !== undefined) return;
    const undoKeys = keys.map((key) => this.undoKey(key));
    const options = { headOnly: !this.needsValues, bytesMax: LOOKUP_BYTES };
    const isSaved: boolean[] = [];
    let at = 0;
    try {
      for await (const values of getInParts(this.engine, undoKeys.concat(keys), options)) {
        if (this.failure !== undefined) return;
        const rows: Row[] = this.undoBytes === 0 ? [this.undoRow(this.undoKey(FENCE), undefined)] : [];
        for (const value of values) {
          // The existing undo rows arrive first, followed by the old values.
          if (isSaved.length < keys.length) isSaved.push(value !== undefined);
          else if (!isSaved[at++]) rows.push(this.undoRow(undoKeys[at - 1]!, value));
        }
        if (!this.undo.mayHold(this.undoBytes))
          throw new ViewExpired(
            'the read view expired: there is not enough disk space to keep the old values of changed rows',
          );
        yield rows;
      }
    } catch (error) {
      this.end(error);
    }
  }

  private undoRow(undoKey: Buffer, old: Buffer | undefined): Row {
    const value = old === undefined ? ABSENT : Buffer.concat([PRESENT, old]);
    this.undoBytes += undoKey.length + value.length;
    return [undoKey, value];
  }

  /**
   * Reads the original rows from the start of the range up to `end`. There may be none, if all rows in that
   * part are new.
   */
  private async readStep(range: EngineRange, count: number): Promise<Step> {
    const live = await this.readOnce(range, count);
    if (this.undoBytes === 0) return live;
    const undo = await this.readOnce(
      { from: this.undoKey(range.from), to: this.undoKey(live.end) },
      count,
      true,
    );
    const { length } = this.undo.prefix;
    const end = undo.end.subarray(length);
    const originals = undo.rows.map(
      ([key, value]) =>
        [key.subarray(length), value[0] === ABSENT[0] ? undefined : value.subarray(1)] as const,
    );
    const rows = overlay(live.rows, originals);
    rows.length = 1 + rows.findLastIndex(([key]) => key.compare(end) < 0);
    return rows.length > count ? { rows: rows.slice(0, count), end: rows[count]![0] } : { rows, end };
  }

  /** Reads one step from the engine. With `looksAhead`, it also finds out whether the range ends there. */
  private async readOnce(range: EngineRange, count: number, looksAhead = false): Promise<Step> {
    const iterator = this.engine.iterate(range);
    try {
      const rows = await iterator.next(count);
      const isLast = rows.length === 0 || (looksAhead && (await iterator.next(1)).length === 0);
      if (this.failure !== undefined) throw this.failure;
      return { rows, end: isLast ? range.to : keyAfter(rows.at(-1)![0]) };
    } catch (error) {
      if (!(error instanceof EngineReopened)) throw error;
    } finally {
      await iterator.close();
    }
    // Undo rows survive a reopen of the engine, so the step can simply be retried.
    return this.readOnce(range, count, looksAhead);
  }

  private isUnread(key: Buffer): boolean {
    return this.unread.some(({ from, to }) => Buffer.compare(key, from) >= 0 && Buffer.compare(key, to) < 0);
  }

  private undoKey(key: Buffer): Buffer {
    return Buffer.concat([this.undo.prefix, key]);
  }

  private end(error: unknown): undefined {
    if (this.failure !== undefined) return;
    this.failure = error;
    this.onEnd();
    this.undo.release();
  }
}

function* keysInGroups(batch: EngineBatch): Iterable<readonly Buffer[]> {
  let keys: Buffer[] = [];
  for (const { key } of batch) {
    if (keys.push(key) < LOOKUP_ROWS) continue;
    yield keys;
    keys = [];
  }
  if (keys.length > 0) yield keys;
}
