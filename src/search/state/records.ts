/** The internal records that describe a slot's segments. They are JSON, so their property names are part of the format. */

import { isBefore, type Position } from '../../slot/model/position.js';
import { INDEX_RECORD, type IndexRecords } from '../../slot/model/secondary-index.js';
import type { ScanPosition } from '../../slot/model/txn.js';
import { decodeIndexRecord, decodeJsonRecord, encodeJsonRecord, type IndexRecord } from '../index/catalog.js';
import type { Extent } from '../storage/segment.js';

/** Holds the next run id. Each run has its number of blocks in a record whose name starts with this one's. */
const RUNS_RECORD = `${INDEX_RECORD}/runs`;
const RUN_PREFIX = `${RUNS_RECORD}/`;
const CACHED_NAMES_MAX = 1024;
const manifestNameOf = cachedNames((indexId) => `${INDEX_RECORD}/index/${indexId}`);

/** Every write looks these records up, and V8 would hash a new string each time. */
export function cachedNames(nameOf: (indexId: number) => string): (indexId: number) => string {
  const names = new Map<number, string>();
  return (indexId) => {
    if (names.size > CACHED_NAMES_MAX) names.clear();
    return names.get(indexId) ?? names.set(indexId, nameOf(indexId)).get(indexId)!;
  };
}

export interface SegmentEntry extends Extent {
  readonly runs: readonly string[];
}

/** The progress of a backfill. The keys at or after `from` may be missing, and an absent `from` is the first key. */
export interface ScanProgress {
  readonly from?: ScanPosition;
  readonly done: number;
}

/** The state of one index. Its segments are right about every key that is neither in the journal nor ahead of the scan. */
export interface Manifest {
  /** Changes whenever something other than the leader's writer changes the manifest, which invalidates that writer's steps. */
  readonly epoch: number;
  readonly segments: readonly SegmentEntry[];
  /** The position in the journal up to which the segments are current. */
  readonly journalFrom: number;
  readonly scan?: ScanProgress | undefined;
  /** Set while the index has postings of feature level 7. They answer queries until the scan ends, and are then deleted. */
  readonly legacy?: 'serving' | 'garbage' | undefined;
}

export type RecordReader = Pick<IndexRecords, 'internal' | 'internalNames'>;

export const NEW_SCAN: ScanProgress = { done: 0 };

export function readIndexRecord(records: RecordReader): IndexRecord {
  return decodeIndexRecord(records.internal(INDEX_RECORD));
}

/** An index without a manifest has only the postings of feature level 7. */
export function readManifest(records: RecordReader, indexId: number): Manifest | undefined {
  return decodeJsonRecord(records.internal(manifestNameOf(indexId)));
}

export function writeManifest(records: IndexRecords, indexId: number, manifest: Manifest | undefined): void {
  records.putInternal(manifestNameOf(indexId), manifest && encodeJsonRecord(manifest));
}

export function usesPostings(manifest: Manifest | undefined): boolean {
  return manifest === undefined || manifest.legacy === 'serving';
}

export function readNextRunId(records: RecordReader): number {
  return decodeJsonRecord(records.internal(RUNS_RECORD)) ?? 1;
}

export function raiseNextRunId(records: IndexRecords, nextId: number): void {
  if (nextId > readNextRunId(records)) records.putInternal(RUNS_RECORD, encodeJsonRecord(nextId));
}

export function readBlockCount(records: RecordReader, run: string): number {
  return decodeJsonRecord(records.internal(RUN_PREFIX + run)) ?? 0;
}

export function writeBlockCount(records: IndexRecords, run: string, count: number): void {
  records.putInternal(RUN_PREFIX + run, count === 0 ? undefined : encodeJsonRecord(count));
}

/** Lists every run that has rows, including those that are incomplete or no longer used. */
export function storedRuns(records: RecordReader): readonly string[] {
  return records.internalNames(RUN_PREFIX).map((name) => name.slice(RUN_PREFIX.length));
}

export function committedSegments(records: RecordReader): readonly SegmentEntry[] {
  return readIndexRecord(records).catalog.indexes.flatMap(
    ({ id }) => readManifest(records, id)?.segments ?? [],
  );
}

/** Returns true if the segment has keys on both sides of a split key. */
export function straddles({ first, last }: Extent, boundary: Position | undefined): boolean {
  return boundary !== undefined && isBefore(first, boundary) && !isBefore(last, boundary);
}
