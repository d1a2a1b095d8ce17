/**
 * Copies the readable part of one replica's state, so that the copy is consistent (docs/internals/key-layout.md).
 *
 * A key is kept whole or not at all, because a value with a missing page would be a wrong value. The key count and
 * the expiry rows are derived from the keys that are kept, and the postings of the others are left out.
 */

import { storedRuns, writeBlockCount } from '../../search/state/records.js';
import { onSalvage } from '../../search/state/transitions.js';
import {
  expiryKey,
  expiryRange,
  internalKey,
  internalRange,
  keyHashesOf,
  keyInState,
  parseInternalKey,
  parseRecordKey,
  recordKey,
  recordRangeEnd,
  stateRange,
  toKeyName,
} from '../../slot/model/key-encoding.js';
import {
  generationOfPageKey,
  generationRange,
  pageKey,
  reclaimKey,
  reclaimRange,
} from '../../slot/model/page-keys.js';
import { containsKey } from '../../slot/model/position.js';
import { decodeNumber, encodeNumber, GENERATION_OFFSET } from '../../slot/model/range-records.js';
import {
  INDEX_RECORD,
  isIndexBlock,
  isIndexRecord,
  postingRange,
  recordsIn,
  userKeyOfPosting,
} from '../../slot/model/secondary-index.js';
import type { KeyRecord } from '../../slot/model/txn.js';
import type { LongString, PagedBody } from '../../slot/model/value-body.js';
import { nextExpiryOf, pagedValueOf } from '../../slot/state/pool/cached-record.js';
import { decodeRecord } from '../../slot/state/record-codec.js';
import { hasAllPages } from '../../slot/state/values/page-check.js';
import { catchCorruption } from '../../storage/corruption.js';
import type { Engine } from '../../storage/engine/engine.js';
import { readFirstRows } from '../../storage/engine/rows.js';
import { CORRUPT_VALUE } from '../../storage/values/background-reads.js';
import { quoted } from '../../util/quote.js';
import { isCopiedToBothHalves } from '../splits/handover-writes.js';
import { type Handover, recordHandover } from './lost-handovers.js';
import type { SalvageOutput } from './output.js';
import { hasLosses, type KeyFinding, type SalvageListener, type SlotSummary } from './report.js';
import type { SalvageSource } from './source.js';

/** If this many keys are lost or suspect, the indexes are rebuilt instead of corrected. */
const REINDEXED_KEYS_MAX = 100_000;
const EMPTY = Buffer.alloc(0);
const NOTE_PREFIXES = { lost: 'l', suspect: 's', generation: 'g' } as const;

export interface CopyDeps {
  readonly source: SalvageSource;
  /** Undefined if the losses are only reported. */
  readonly output: SalvageOutput | undefined;
  /** A temporary engine for the sets of lost keys and generations, which may not fit in memory. */
  readonly notes: Engine;
  readonly listener: SalvageListener;
}

export class StateCopy {
  /** The internal records that `run` has copied. */
  internal: ReadonlyMap<string, Buffer> = new Map();
  private hasNotes = false;
  private hasAllRecords = true;
  private readonly reportedKeys: string[] = [];
  private lastGenerationIndex = 0;

  constructor(
    private readonly deps: CopyDeps,
    private readonly stateId: number,
    private readonly summary: SlotSummary,
    private readonly handover: Handover | undefined,
  ) {}

  /** Copies all rows except the meta row. `pendingRequests` is the number of requests in the log after the state. */
  async run(expectedKeys: number, pendingRequests: number): Promise<void> {
    const { source, output } = this.deps;
    const { stateId, summary, handover } = this;
    const records = { from: stateRange(stateId).from, to: recordRangeEnd(stateId) };
    await this.copyPages();
    for await (const [row, value] of source.rows(records)) await this.copyRecord(row, value);
    summary.unnamedKeys = Math.max(0, expectedKeys - summary.keys - summary.lostKeys);
    summary.lostKeys += summary.unnamedKeys;
    if (summary.isLossCounted && summary.keys > expectedKeys && source.problems.length > 0)
      summary.problems.push('it has more keys than it had counted, so deleted keys may have reappeared');
    const hasGaps = source.mayHaveGaps(records) || summary.unnamedKeys > 0;
    if (hasGaps) summary.problems.push('a part of the list of keys is lost');
    for await (const [row] of source.rows(reclaimRange(stateId))) await output?.put(row, EMPTY);
    const internal = await this.readInternalRecords();
    this.internal = internal;
    if (handover !== undefined) recordHandover(internal, handover);
    if (internal.has(INDEX_RECORD)) {
      const isComplete =
        !hasGaps &&
        handover === undefined &&
        this.hasAllRecords &&
        this.reportedKeys.length < REINDEXED_KEYS_MAX &&
        (await this.copyPostings());
      if (!isComplete) summary.problems.push('the search indexes are rebuilt when the node starts');
      if (handover !== undefined)
        for (const run of storedRuns(recordsIn(internal))) writeBlockCount(recordsIn(internal), run, 0);
      if (!isComplete || hasLosses(summary))
        onSalvage(recordsIn(internal), isComplete ? this.reportedKeys : undefined, pendingRequests);
    }
    if (hasLosses(summary)) {
      // Lost log indexes are used again, and new generations must not collide with the pages that those left behind.
      const offset = internal.get(GENERATION_OFFSET);
      internal.set(
        GENERATION_OFFSET,
        encodeNumber(Math.max(offset ? decodeNumber(offset) : 0, this.lastGenerationIndex)),
      );
    }
    for (const [name, value] of internal) await output?.put(internalKey(stateId, name), value);
  }

  /** Reports a key, unless it has already been reported with this status. */
  async report(key: Buffer, status: KeyFinding['status']): Promise<void> {
    if (await this.hasNote(status, key)) return;
    await this.addNote(status, key);
    if (this.reportedKeys.length < REINDEXED_KEYS_MAX) this.reportedKeys.push(toKeyName(key));
    this.summary[status === 'lost' ? 'lostKeys' : 'suspectKeys']++;
    await this.deps.listener.onKey({ table: this.summary.table, key: quoted(key), status });
  }

  /** Returns true if the key has been reported, is in an outdated interval, or may be one of those that are lost with their names. */
  async isUnreliable(key: Buffer, isByRange: boolean): Promise<boolean> {
    if (this.handover?.outdated.some((interval) => containsKey(interval, key))) return true;
    if ((await this.hasNote('lost', key)) || (await this.hasNote('suspect', key))) return true;
    return this.deps.source.mayBeOutdated(recordKey(this.stateId, keyHashesOf(key, isByRange), key));
  }

  private async copyPages(): Promise<void> {
    const { source, output } = this.deps;
    const { stateId } = this;
    for await (const [row, value] of source.rows({
      from: recordRangeEnd(stateId),
      to: expiryRange(stateId).from,
    })) {
      const generation = generationOfPageKey(row);
      this.lastGenerationIndex = Math.max(this.lastGenerationIndex, generation.index);
      if (value === CORRUPT_VALUE) await this.addNote('generation', reclaimKey(stateId, generation));
      else await output?.put(row, value);
    }
  }

  private async copyRecord(row: Buffer, value: Buffer): Promise<void> {
    const { source, output } = this.deps;
    const { key } = parseRecordKey(row);
    if (value === CORRUPT_VALUE) return this.report(key, 'lost');
    const record = decodeRecord(value);
    const paged = pagedValueOf(record);
    const mayBeOutdated = await source.mayBeOutdated(row);
    // An outdated record does not match its pages, which may even belong to another key after a rename.
    if (paged !== undefined && mayBeOutdated) return this.report(key, 'lost');
    if (paged !== undefined && (await this.lacksPages(record, paged))) {
      await output?.put(reclaimKey(this.stateId, paged.generation), EMPTY);
      return this.report(key, 'lost');
    }
    if (mayBeOutdated) await this.report(key, 'suspect');
    this.summary.keys++;
    await output?.put(row, value);
    const expireAtMs = nextExpiryOf(record);
    if (expireAtMs !== undefined) await output?.put(expiryKey(this.stateId, expireAtMs, key), EMPTY);
  }

  private async lacksPages(record: KeyRecord, value: PagedBody | LongString): Promise<boolean> {
    const { source } = this.deps;
    const { stateId } = this;
    const { generation } = value;
    const range = { ...generationRange(stateId, generation), keysOnly: true } as const;
    // The pages of a renamed value are at its old position, which may now belong to another slot.
    if (this.handover && (await readFirstRows(source.engine, range, 1, (row) => row)).length === 0)
      return true;
    if (source.mayHaveGaps(range))
      for (let page = lastPageOf(value); page > 0; page--)
        if (await source.mayBeOutdated(pageKey(stateId, generation, page))) return true;
    if (await this.hasNote('generation', reclaimKey(stateId, generation))) return true;
    return (await hasAllPages(source.engine, stateId, record).catch(catchCorruption)) !== true;
  }

  /** Returns false if postings are missing. */
  private async copyPostings(): Promise<boolean> {
    const { source, output } = this.deps;
    const range = postingRange(this.stateId);
    if (source.mayHaveGaps(range)) return false;
    let isComplete = true;
    for await (const [row, value] of source.rows(range)) {
      if (value === CORRUPT_VALUE) isComplete = false;
      else if (isIndexBlock(row) || !(await this.hasNote('lost', userKeyOfPosting(row))))
        await output?.put(row, value);
    }
    return isComplete;
  }

  private async readInternalRecords(): Promise<Map<string, Buffer>> {
    const { source } = this.deps;
    const ancestorId = this.handover?.ancestorId;
    const range = internalRange(ancestorId ?? this.stateId);
    const records = new Map<string, Buffer>();
    let isComplete = !source.mayHaveGaps(range);
    for await (const [row, value] of source.rows(range)) {
      if (value === CORRUPT_VALUE) isComplete = false;
      else if (
        ancestorId === undefined ||
        [isCopiedToBothHalves, isIndexRecord].some((test) => test(parseInternalKey(row)))
      )
        records.set(parseInternalKey(row), value);
    }
    this.hasAllRecords = isComplete;
    if (!isComplete)
      this.summary.problems.push(
        'scripts, functions, index definitions and unfinished transactions may be lost',
      );
    return records;
  }

  private addNote(kind: keyof typeof NOTE_PREFIXES, name: Buffer): Promise<void> {
    this.hasNotes = true;
    return this.deps.notes.write([{ kind: 'put', key: this.noteKey(kind, name), value: EMPTY }], {
      sync: false,
    });
  }

  private async hasNote(kind: keyof typeof NOTE_PREFIXES, name: Buffer): Promise<boolean> {
    return this.hasNotes && (await this.deps.notes.get(this.noteKey(kind, name))) !== undefined;
  }

  private noteKey(kind: keyof typeof NOTE_PREFIXES, name: Buffer): Buffer {
    return keyInState(this.stateId, Buffer.concat([Buffer.from(NOTE_PREFIXES[kind]), name]));
  }
}

function lastPageOf(value: PagedBody | LongString): number {
  return value.form === 'chunks'
    ? Math.ceil(value.bytes / value.chunkBytes)
    : value.roots.reduce((last, { nextPage }) => Math.max(last, nextPage - 1), 0);
}
