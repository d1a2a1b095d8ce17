/**
 * Captures the rows (key-value pairs of the storage engine) that a replica has changed in memory and that its
 * engine may not contain yet. The replica consistency check overlays them on the engine's rows to get the
 * state at the applied index, regardless of when the last checkpoint ran. An `Overlay` lists the changed rows
 * and hides the engine's outdated versions.
 *
 * There are overlays for five kinds of rows: records (one per Redis key), pages (the pieces of a large
 * value), entries of the expiry index, postings (entries of secondary indexes), and the slot's internal records.
 * Clean cached records and pages are deliberately ignored, because the check must see what the engine returns for them.
 *
 * The capture is synchronous, so it must be small. It follows the order in which `node/consistency/digest.ts`
 * hashes rows, and stops once the captured rows alone use up the byte budget of the check's current step,
 * because the digest cannot get past that point.
 */
import type { RowCursor } from '../../cluster/consistency.js';
import {
  expiryKey,
  expiryRange,
  fromKeyName,
  hashPosition,
  internalKey,
  internalRange,
  keyInState,
  parseExpiryKey,
  parseInternalKey,
  parseRecordKey,
  recordKey,
  recordRangeEnd,
  recordRangeStart,
  toKeyName,
} from '../../slot/model/key-encoding.js';
import { pageKey, pageNumberOfKey } from '../../slot/model/page-keys.js';
import { type Posting, parsePostingKey, postingKey, postingRange } from '../../slot/model/secondary-index.js';
import type { ScanPosition } from '../../slot/model/txn.js';
import type { Generation } from '../../slot/model/value-body.js';
import type { ExpiryEntry } from '../../slot/state/expiry/expiry-window.js';
import {
  type CachedRecord,
  generationOf,
  hashesOfRecord,
  nextExpiryOf,
} from '../../slot/state/pool/cached-record.js';
import { encodeRecord } from '../../slot/state/record-codec.js';
import type { SlotState } from '../../slot/state/slot-state.js';
import { encodePage } from '../../slot/tree/page.js';
import { fromLatin1 } from '../../util/bytes.js';
import { canonicalPage, NO_OVERLAY, type Overlay, ROW_COST_BYTES, type Row, rowCost } from './rows.js';

const EMPTY = Buffer.alloc(0);
/**
 * Number of unwritten records to sort initially. The window doubles as long as it contains too few live
 * records.
 */
const INITIAL_WINDOW = 128;
/** Offset of the 32-bit hash of the key name within a record's engine key (`slot/model/key-encoding.ts`). */
const HASH32_OFFSET = 6;

export class UnwrittenRows {
  readonly records: Overlay;
  readonly expiries: Overlay;
  readonly postings: Overlay;
  readonly internal: Overlay;
  private readonly pagesByGeneration = new Map<string, Overlay>();
  /** The cursor's row, as an engine key. */
  private readonly from: Buffer;

  /**
   * Must be called between the application of two log entries. `cursor` is the row and page at which the
   * digest starts, without the state id (the key prefix of this replica's rows). `budget` is the number of
   * bytes that the digest may cover.
   */
  constructor(
    private readonly state: SlotState,
    private readonly cursor: RowCursor,
    private budget: number,
  ) {
    const { stateId } = state;
    this.from = keyInState(stateId, cursor.row);
    this.records = this.mayReach(recordRangeEnd(stateId)) ? this.captureRecords() : NO_OVERLAY;
    const hasExpiries = state.usesExpiry && this.mayReach(expiryRange(stateId).to);
    this.expiries = hasExpiries ? this.captureExpiries() : NO_OVERLAY;
    this.postings = this.mayReach(postingRange(stateId).to) ? this.capturePostings() : NO_OVERLAY;
    this.internal = this.mayReach(internalRange(stateId).to) ? this.captureInternal() : NO_OVERLAY;
  }

  /**
   * Returns the unwritten pages of a large value. `generation` is the id under which the value's pages are
   * stored. A page changes only together with its record, so a value with a clean record has none.
   */
  pageOverlay(generation: Generation): Overlay {
    return this.pagesByGeneration.get(generation.name) ?? NO_OVERLAY;
  }

  /** Returns whether the digest may read rows in the key area that ends at `end`. */
  private mayReach(end: Buffer): boolean {
    return this.budget > 0 && this.from.compare(end) < 0;
  }

  private captureRecords(): Overlay {
    const { state } = this;
    const names = new Set<string>();
    const hashes = new Set<number>();
    const rows: Row[] = [];
    let from: ScanPosition | undefined = this.firstPosition();
    for (let count = INITIAL_WINDOW; from !== undefined && this.budget > 0; count *= 2) {
      const to = state.limitScanEnd(count, { from, count });
      const live: (readonly [Buffer, CachedRecord])[] = [];
      for (const cached of state.unwritten(from, to)) {
        names.add(cached.name);
        const position = hashesOfRecord(cached);
        hashes.add(position.hash32 | 0);
        if (cached.record !== undefined)
          live.push([recordKey(state.stateId, position, fromKeyName(cached.name)), cached]);
      }
      for (const [key, { record }] of live.sort(byKey)) {
        if (!this.addRow(rows, key, () => encodeRecord(record!))) continue;
        const generation = generationOf(record);
        if (generation !== undefined)
          this.capturePages(generation, key.equals(this.from) ? this.cursor.page : 0);
      }
      from = to;
    }
    if (names.size === 0) return NO_OVERLAY;
    // Parsing a row's key costs more than hashing the row, so rule out most rows by the hash of the key name
    // first.
    const hides = (key: Buffer): boolean =>
      hashes.has(key.readInt32BE(HASH32_OFFSET)) && names.has(toKeyName(parseRecordKey(key).key));
    return { rows, hides };
  }

  private firstPosition(): ScanPosition {
    const { isByRange } = this.state.order;
    if (this.from.length < recordRangeStart(0, '').length) return isByRange ? '' : 0;
    const { key, hashes: position } = parseRecordKey(this.from);
    return isByRange ? toKeyName(key) : hashPosition(position);
  }

  private capturePages(generation: Generation, firstPage: number): void {
    const pages = this.state.pages.unwritten(generation);
    const rows: Row[] = [];
    for (const page of Uint32Array.from(pages.keys()).sort()) {
      if (this.budget <= 0) break;
      const { content } = pages.get(page)!;
      if (page < firstPage || content === undefined) continue;
      // Encode the page now, because a dirty page may be modified in place.
      const [key, value] = [pageKey(this.state.stateId, generation, page), encodePage(content)];
      rows.push([key, value]);
      this.budget -= rowCost(key, canonicalPage(page, value));
    }
    this.pagesByGeneration.set(generation.name, { rows, hides: (key) => pages.has(pageNumberOfKey(key)) });
  }

  private captureExpiries(): Overlay {
    const { state } = this;
    const names = new Set<string>();
    const maxRows = Math.ceil(this.budget / ROW_COST_BYTES) + 1;
    const first = this.firstExpiry();
    let earliest: ExpiryEntry[] = [];
    let last: ExpiryEntry | undefined;
    for (const { name, record } of state.unwritten()) {
      names.add(name);
      const expireAtMs = nextExpiryOf(record);
      if (expireAtMs === undefined) continue;
      const due = { expireAtMs, name };
      if (byTime(due, first) < 0 || (last !== undefined && byTime(due, last) > 0)) continue;
      if (earliest.push(due) < 2 * maxRows) continue;
      earliest = earliest.sort(byTime).slice(0, maxRows);
      last = earliest.at(-1);
    }
    const rows: Row[] = [];
    for (const { expireAtMs, name } of earliest.sort(byTime).slice(0, maxRows))
      this.addRow(rows, expiryKey(state.stateId, expireAtMs, fromKeyName(name)), () => EMPTY);
    return { rows, hides: (key) => names.has(toKeyName(parseExpiryKey(key).key)) };
  }

  private firstExpiry(): ExpiryEntry {
    if (this.from.compare(expiryRange(this.state.stateId).from) <= 0) return { expireAtMs: 0, name: '' };
    const { expireAtMs, key } = parseExpiryKey(this.from);
    return { expireAtMs, name: toKeyName(key) };
  }

  /** Selects the first postings in one pass, because sorting the whole write buffer would stall the slot. */
  private capturePostings(): Overlay {
    const { postings, stateId } = this.state;
    const first = this.from.compare(postingRange(stateId).from) <= 0 ? '' : parsePostingKey(this.from);
    const maxRows = Math.ceil(this.budget / ROW_COST_BYTES) + 1;
    const changed = new Set<string>();
    let live: Posting[] = [];
    let last: string | undefined;
    for (const layer of postings.layers.toReversed()) {
      for (const [row, value] of layer.values) {
        if (row < first || (last !== undefined && row > last) || changed.has(row)) continue;
        changed.add(row);
        if (value === undefined || live.push([row, value]) < 2 * maxRows) continue;
        live = live.sort(byRow).slice(0, maxRows);
        last = live.at(-1)![0];
      }
    }
    if (changed.size === 0) return NO_OVERLAY;
    const rows: Row[] = [];
    for (const [row, value] of live.sort(byRow).slice(0, maxRows))
      this.addRow(rows, postingKey(stateId, row), () => fromLatin1(value));
    return { rows, hides: (key) => changed.has(parsePostingKey(key)) };
  }

  private captureInternal(): Overlay {
    const { internal, stateId } = this.state;
    const names = new Set(this.state.unwrittenInternalNames());
    const rows: Row[] = [];
    for (const name of [...names].sort()) {
      const value = internal.get(name);
      if (value !== undefined) this.addRow(rows, internalKey(stateId, name), () => value);
    }
    return { rows, hides: (key) => names.has(parseInternalKey(key)) };
  }

  /**
   * Adds a row, unless it precedes the cursor or the budget is used up. As in the digest, the cursor's own
   * row is not charged to the budget.
   */
  private addRow(rows: Row[], key: Buffer, encode: () => Buffer): boolean {
    const order = key.compare(this.from);
    if (order < 0 || this.budget <= 0) return false;
    const value = encode();
    rows.push([key, value]);
    if (order > 0) this.budget -= rowCost(key, value);
    return true;
  }
}

function byKey([a]: readonly [Buffer, unknown], [b]: readonly [Buffer, unknown]): number {
  return a.compare(b);
}

function byRow([a]: Posting, [b]: Posting): number {
  return a < b ? -1 : 1;
}

function byTime(a: ExpiryEntry, b: ExpiryEntry): number {
  return a.expireAtMs - b.expireAtMs || (a.name < b.name ? -1 : a.name > b.name ? 1 : 0);
}
