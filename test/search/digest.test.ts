/** The replica consistency check covers the postings, whether or not they have been checkpointed. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NEW_PASS, type RowCursor } from '../../src/cluster/consistency.js';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { digestRange, type RangeDigest } from '../../src/node/consistency/digest.js';
import { readBlockCount, storedRuns } from '../../src/search/state/records.js';
import { INDEX_SETTINGS } from '../../src/search/writer/settings.js';
import { postingRange } from '../../src/slot/model/secondary-index.js';
import { StateRecords } from '../../src/slot/state/index/index-reader.js';
import type { EngineWrite } from '../../src/storage/engine/engine.js';
import { readAllRows } from '../../src/storage/engine/rows.js';
import { sumOf } from '../../src/util/lists.js';
import { FAULT_FREE_SCENARIO } from '../sim/crash-script.js';
import { range } from './model.js';
import { withSearchCluster } from './scenario.js';

const { node } = FAULT_FREE_SCENARIO;
const COMMIT_MS = 200;
/** Checkpoints happen only on request. */
const SCENARIO = {
  machines: 1,
  replicas: 1,
  node: {
    ...node,
    slot: { ...node.slot, indexes: { ...INDEX_SETTINGS, commitDelayMs: 10 } },
    checkpoint: { ...node.checkpoint, checkpointIntervalMs: 3_600_000 },
    binlog: { ...node.binlog, segmentBytes: 1 << 20 },
  },
};

test('the digest is the same before and after a checkpoint, and changes with any stored posting', () =>
  withSearchCluster(1, 0, SCENARIO, async (workload) => {
    const { sim } = workload;
    const { engine, checkpointer } = sim.machines[0]!.node!;
    const { state } = sim.replicasOf(sim.groupIds()[0]!)[0]!;
    const settle = <T>(promise: Promise<T>): Promise<T> =>
      sim.scheduler.settle(promise, 10_000_000, 'the test');
    const pass = async (): Promise<RangeDigest[]> => {
      const digests: RangeDigest[] = [];
      for (let from: RowCursor | undefined = NEW_PASS; from !== undefined; from = digests.at(-1)!.next) {
        const result: Awaited<ReturnType<typeof digestRange>> = await settle(
          digestRange(engine, state, { from, bytes: 2000, featureLevel: FEATURE_LEVEL }),
        );
        assert.ok(result.kind === 'digest');
        digests.push(result);
      }
      return digests;
    };
    await workload.run(
      ['FT.CREATE', 'idx', 'SCHEMA', 'title', 'TEXT'],
      ...range(40).map((at) => ['HSET', `key${at}`, 'title', `old word${at}`]),
    );
    await workload.pass(COMMIT_MS);
    await settle(checkpointer.runRound());
    await workload.run(
      ...range(30).map((at) =>
        at % 3 === 0 ? ['DEL', `key${at}`] : ['HSET', `key${at}`, 'title', `word${at} new`],
      ),
    );
    await workload.pass(COMMIT_MS);
    assert.ok(state.buffer.active.postings.bytes > 0);
    const expected = await pass();
    await settle(checkpointer.runRound());
    assert.equal(state.buffer.bytes, 0);
    assert.deepEqual(await pass(), expected);

    const rows = await settle(readAllRows(engine, postingRange(state.stateId)));
    assert.equal(
      rows.length,
      sumOf(storedRuns(new StateRecords(state)), (run) => readBlockCount(new StateRecords(state), run)),
    );
    const write = (change: EngineWrite): Promise<void> => settle(engine.write([change], { sync: true }));
    for (const [key, value] of [rows[0]!, rows.at(-1)!]) {
      for (const change of [
        { kind: 'put', key, value: Buffer.from('other') },
        { kind: 'delete', key },
      ] as const) {
        await write(change);
        assert.notDeepEqual(await pass(), expected);
      }
      await write({ kind: 'put', key, value });
    }
    assert.deepEqual(await pass(), expected);
  }));
