/** How a slot's index records change with its catalog, and in a flush, split, merge or salvage. */

import { fromKeyName } from '../../slot/model/key-encoding.js';
import { containsKey, type Interval, isWithin } from '../../slot/model/position.js';
import { INDEX_RECORD, type IndexRecords } from '../../slot/model/secondary-index.js';
import {
  type Catalog,
  encodeIndexRecord,
  flushed,
  type IndexRecord,
  merged,
  withCatalog,
} from '../index/catalog.js';
import { type IndexDefinition, scannedFieldCount } from '../index/definition.js';
import { anchorOf } from '../storage/run.js';
import { Journal } from './journal.js';
import {
  type Manifest,
  NEW_SCAN,
  raiseNextRunId,
  readBlockCount,
  readIndexRecord,
  readManifest,
  readNextRunId,
  storedRuns,
  straddles,
  usesPostings,
  writeBlockCount,
  writeManifest,
} from './records.js';

export function emptyManifest(epoch: number): Manifest {
  return { epoch, segments: [], journalFrom: 0 };
}

/** The record's own backfill fills only the postings of feature level 7. */
export function writeIndexRecord(records: IndexRecords, { backfill, ...record }: IndexRecord): void {
  const ids = backfill?.ids.filter((id) => usesPostings(readManifest(records, id))) ?? [];
  records.putInternal(
    INDEX_RECORD,
    encodeIndexRecord({ ...record, ...(ids.length > 0 && { backfill: { ...backfill!, ids } }) }),
  );
}

/** `usesSegments` selects the format of an index that is new to the slot. */
export function adoptCatalog(
  records: IndexRecords,
  catalog: Catalog,
  hasKeys: boolean,
  usesSegments: (indexId: number) => boolean,
): void {
  const previous = readIndexRecord(records);
  const record = withCatalog(previous, catalog, hasKeys);
  const dropped = new Map(previous.catalog.indexes.map((index) => [index.id, index]));
  for (const index of catalog.indexes) {
    const old = dropped.get(index.id);
    dropped.delete(index.id);
    const manifest =
      old === undefined && usesSegments(index.id) ? emptyManifest(0) : readManifest(records, index.id);
    if (manifest === undefined || old?.fields.length === index.fields.length) continue;
    const needsScan =
      hasKeys && scannedFieldCount(index) !== (old === undefined ? 0 : scannedFieldCount(old));
    writeManifest(records, index.id, {
      ...manifest,
      epoch: record.revision,
      scan: needsScan ? NEW_SCAN : manifest.scan,
    });
  }
  for (const id of dropped.keys()) {
    writeManifest(records, id, undefined);
    new Journal(records, id).replace();
  }
  writeIndexRecord(records, record);
}

export function onFlush(records: IndexRecords): void {
  for (const name of records.internalNames(`${INDEX_RECORD}/`)) records.putInternal(name, undefined);
  writeIndexRecord(records, flushed(readIndexRecord(records)));
}

export function onDropAll(records: IndexRecords): void {
  adoptCatalog(records, flushed(readIndexRecord(records)).catalog, false, () => false);
}

/**
 * Gives up an index's segments, and fills it again from the keys. That includes the keys that SKIPINITIALSCAN left out,
 * because only the segments knew which those were.
 */
export function restartIndex(
  records: IndexRecords,
  index: IndexDefinition,
  legacy: Manifest['legacy'],
): void {
  const record = readIndexRecord(records);
  const revision = record.revision + 1;
  new Journal(records, index.id).replace();
  writeManifest(records, index.id, { ...emptyManifest(revision), scan: NEW_SCAN, legacy });
  writeIndexRecord(records, { ...record, revision });
}

/** The leader divides the segments before it logs a split. Should one still have keys of both halves, both scan their keys. */
export function onSplit(records: IndexRecords, half: Interval): void {
  const isOwn = (key: string): boolean => containsKey(half, fromKeyName(key));
  for (const index of readIndexRecord(records).catalog.indexes) {
    const manifest = readManifest(records, index.id);
    if (manifest === undefined) continue;
    const journal = new Journal(records, index.id);
    journal.replace([...journal.read(manifest.journalFrom)].filter(([key]) => isOwn(key)));
    const segments = manifest.segments.filter(
      ({ first, last }) => isWithin(first, half) && isWithin(last, half),
    );
    const isComplete = !manifest.segments.some(
      (segment) => straddles(segment, half.from) || straddles(segment, half.to),
    );
    writeManifest(records, index.id, {
      ...manifest,
      segments,
      journalFrom: 0,
      scan: isComplete ? manifest.scan : NEW_SCAN,
    });
  }
  for (const run of storedRuns(records)) if (!isOwn(anchorOf(run))) writeBlockCount(records, run, 0);
}

/** The merged slot takes the newer catalog and the segments of both halves, and restarts any backfill that either needs. */
export function onMerge(target: IndexRecords, source: IndexRecords): void {
  const halves = [target, source];
  if (halves.every((half) => half.internal(INDEX_RECORD) === undefined)) return;
  const record = merged(readIndexRecord(target), readIndexRecord(source));
  for (const half of halves)
    adoptCatalog(half, record.catalog, true, (id) =>
      halves.some((other) => !usesPostings(readManifest(other, id))),
    );
  for (const { id } of record.catalog.indexes) {
    if (halves.every((half) => readManifest(half, id) === undefined)) continue;
    const both = halves.map(
      (half): Manifest =>
        readManifest(half, id) ?? { ...emptyManifest(0), scan: NEW_SCAN, legacy: 'serving' },
    );
    new Journal(target, id).replace(
      halves.flatMap((half, at) => [...new Journal(half, id).read(both[at]!.journalFrom)]),
    );
    const leftover = both.some(({ legacy }) => legacy !== undefined) ? 'garbage' : undefined;
    writeManifest(target, id, {
      ...emptyManifest(record.revision),
      segments: both.flatMap(({ segments }) => segments),
      scan: both.some(({ scan }) => scan !== undefined) ? NEW_SCAN : undefined,
      legacy: both.every(usesPostings) ? 'serving' : leftover,
    });
  }
  raiseNextRunId(target, readNextRunId(source));
  for (const run of storedRuns(source)) writeBlockCount(target, run, readBlockCount(source, run));
  writeIndexRecord(target, record);
}

/**
 * Makes the indexes agree with a state that has lost these keys, or rebuilds them if that is not known. The new revision is
 * beyond those of the steps that are still in the log.
 */
export function onSalvage(
  records: IndexRecords,
  lostKeys: readonly string[] | undefined,
  pendingRequests: number,
): void {
  const record = readIndexRecord(records);
  const { indexes } = record.catalog;
  const revision = record.revision + pendingRequests + 1;
  const ids = indexes.map(({ id }) => id);
  writeIndexRecord(records, {
    ...record,
    revision,
    ...(lostKeys === undefined && { backfill: { ids, done: 0 } }),
  });
  for (const index of indexes) {
    const manifest = readManifest(records, index.id);
    if (manifest === undefined) continue;
    if (lostKeys === undefined) restartIndex(records, index, manifest.legacy);
    else writeManifest(records, index.id, { ...manifest, epoch: revision });
    for (const key of lostKeys ?? []) new Journal(records, index.id).append(key, index.fields.length);
  }
}
