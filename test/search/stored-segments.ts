/** Reads the indexes of a simulated cluster from its stored rows, without the help of any leader's memory. */

import assert from 'node:assert/strict';
import { decodeMessage } from '../../src/search/messages.js';
import { Journal } from '../../src/search/state/journal.js';
import {
  committedSegments,
  readBlockCount,
  readIndexRecord,
  readManifest,
  type SegmentEntry,
  storedRuns,
} from '../../src/search/state/records.js';
import { forEachInList } from '../../src/search/storage/list-reader.js';
import { blockRow, Run } from '../../src/search/storage/run.js';
import { Segment } from '../../src/search/storage/segment.js';
import { Task } from '../../src/search/storage/task.js';
import { StateRecords } from '../../src/slot/state/index/index-reader.js';
import { fromLatin1 } from '../../src/util/bytes.js';
import { compareReplicas } from '../sim/checks/dumps.js';
import type { SimCluster } from '../sim/sim-cluster.js';
import { healAndConverge } from '../sim/simulate.js';
import { range } from './model.js';

const POSTING_AREA_HEX = '8800';
/** Longer than a writer takes to become idle and start its last merge. */
const QUIET_MS = 200;
const REST_MS_MAX = 20_000;

const hexKeyOf = (row: string): string => POSTING_AREA_HEX + fromLatin1(row).toString('hex');

export function recordsOf(sim: SimCluster, groupId: number): StateRecords {
  return new StateRecords(sim.replicasOf(groupId)[0]!.state);
}

/**
 * Checks that the replicas are identical, that their index rows are exactly the blocks of the committed runs, and that those
 * have each of the keys once. Returns the number of rows.
 */
export async function checkStoredSegments(sim: SimCluster, expectedKeys: Iterable<string>): Promise<number> {
  await awaitRest(sim);
  const keys: string[][] = [];
  let rowCount = 0;
  for (const [groupId, rows] of await compareReplicas(sim)) {
    const records = recordsOf(sim, groupId);
    const [segments, runs] = [committedSegments(records), storedRuns(records)];
    assert.deepEqual(runs, segments.flatMap((segment) => segment.runs).sort());
    const blocks = runs.flatMap((name) =>
      range(readBlockCount(records, name)).map((number) => hexKeyOf(blockRow(name, number))),
    );
    assert.deepEqual(
      [...rows.keys()].filter((key) => key.startsWith(POSTING_AREA_HEX)),
      blocks.sort(),
    );
    rowCount += blocks.length;
    for (const segment of segments) keys.push(await keysOf(segment, rows));
  }
  assert.deepEqual(keys.flat().sort(), [...expectedKeys].sort());
  return rowCount;
}

async function awaitRest(sim: SimCluster): Promise<void> {
  const { scheduler } = sim;
  await healAndConverge(sim);
  let busyMs = scheduler.nowMs;
  await sim.wait('the indexes to be committed and merged', REST_MS_MAX, () => {
    const hasJobs = sim.machines.some(({ proc }) =>
      proc!.jobs.list().some(({ spec }) => spec.kind.startsWith('index')),
    );
    if (hasJobs || !sim.groupIds().every((id) => isCommitted(recordsOf(sim, id)))) busyMs = scheduler.nowMs;
    return scheduler.nowMs - busyMs > QUIET_MS;
  });
  await healAndConverge(sim);
}

function isCommitted(records: StateRecords): boolean {
  return readIndexRecord(records).catalog.indexes.every(({ id }) => {
    const manifest = readManifest(records, id);
    return manifest?.journalFrom === new Journal(records, id).end && !manifest.scan && !manifest.legacy;
  });
}

/** Includes the documents that could not be indexed. */
async function keysOf(
  { runs, ...extent }: SegmentEntry,
  rows: ReadonlyMap<string, string>,
): Promise<string[]> {
  const readNow = (row: string): Buffer => Buffer.from(rows.get(hexKeyOf(row))!, 'hex');
  const task = new Task({ readNow, read: async (row) => readNow(row) }, () => undefined);
  const segment = new Segment(
    extent,
    runs.map((name) => new Run(decodeMessage(readNow(blockRow(name, 0))), name)),
  );
  const deleted = await segment.deleted(task);
  const keys: string[] = [];
  await forEachInList(task, segment.base, 'document/keys', (entry) => {
    if (!deleted?.has(entry.number)) keys.push(entry.name());
  });
  return keys;
}
