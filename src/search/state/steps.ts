/**
 * The log entries with which a leader replicates its segments. A step is JSON, followed by a newline and the blocks that
 * it stores. One that no longer fits the slot's state is ignored.
 */

import type { IndexedState } from '../../slot/model/secondary-index.js';
import { invariant } from '../../util/assert.js';
import { ByteReader } from '../../util/bytes.js';
import { maxOf } from '../../util/lists.js';
import { anchorOf, blockRow } from '../storage/run.js';
import { Journal } from './journal.js';
import {
  committedSegments,
  type Manifest,
  raiseNextRunId,
  readBlockCount,
  readIndexRecord,
  readManifest,
  writeBlockCount,
  writeManifest,
} from './records.js';
import { restartIndex, writeIndexRecord } from './transitions.js';

const BLOCKS_PER_DROP = 512;

/** Identifies the writer that made a step. */
export interface WriterId {
  readonly indexId: number;
  readonly epoch: number;
}

export type SegmentStep =
  | (WriterId & {
      readonly kind: 'putBlocks';
      readonly run: string;
      readonly blocks: readonly (readonly [number: number, length: number])[];
    })
  | (WriterId & Pick<Manifest, 'segments' | 'journalFrom' | 'scan'> & { readonly kind: 'commit' })
  /** Deletes some or all blocks of runs that no manifest lists. */
  | { readonly kind: 'dropRuns'; readonly runs: readonly string[] }
  /** Starts to build the segments of an index of feature level 7. */
  | { readonly kind: 'rebuild'; readonly indexId: number };

export function applySegmentStep(slot: IndexedState, step: SegmentStep, data: Buffer): void {
  if (step.kind === 'dropRuns') return dropRuns(slot, step.runs);
  const manifest = readManifest(slot, step.indexId);
  if (step.kind === 'rebuild') {
    const index = readIndexRecord(slot).catalog.indexes.find(({ id }) => id === step.indexId);
    if (index !== undefined && manifest === undefined) restartIndex(slot, index, 'serving');
  } else if (manifest?.epoch !== step.epoch) return;
  else if (step.kind === 'commit') commit(slot, manifest, step);
  else putBlocks(slot, step, new ByteReader(data));
}

function putBlocks(
  slot: IndexedState,
  { run, blocks }: SegmentStep & { kind: 'putBlocks' },
  data: ByteReader,
): void {
  invariant(slot.ownsKey(anchorOf(run)), 'an index run belongs to another slot');

  for (const [number, length] of blocks) slot.putRow(blockRow(run, number), data.raw(length));
  const count = maxOf(
    blocks.map(([number]) => number + 1),
    readBlockCount(slot, run),
  );
  writeBlockCount(slot, run, count);
  raiseNextRunId(slot, Number.parseInt(run, 10) + 1);
}

function commit(
  slot: IndexedState,
  manifest: Manifest,
  { indexId, segments, journalFrom, scan }: SegmentStep & { kind: 'commit' },
): void {
  invariant(
    segments.every(({ runs }) => runs.every((name) => readBlockCount(slot, name) > 0)),
    'an index commit lists a run that is not stored',
    { indexId },
  );
  const isRebuilt = manifest.legacy === 'serving' && scan === undefined;
  writeManifest(slot, indexId, {
    ...manifest,
    segments,
    journalFrom,
    scan,
    legacy: isRebuilt ? 'garbage' : manifest.legacy,
  });
  new Journal(slot, indexId).trim(journalFrom);
  if (isRebuilt) writeIndexRecord(slot, readIndexRecord(slot));
}

function dropRuns(slot: IndexedState, names: readonly string[]): void {
  const used = new Set(committedSegments(slot).flatMap(({ runs }) => runs));
  let allowance = BLOCKS_PER_DROP;
  for (const name of names) {
    if (used.has(name)) continue;
    let count = readBlockCount(slot, name);
    for (; count > 0 && allowance > 0; allowance--) slot.putRow(blockRow(name, --count), undefined);
    writeBlockCount(slot, name, count);
  }
}
