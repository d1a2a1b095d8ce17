/** Compares KNN on clustered segments with brute force. Each vector mixes a main topic, two minor ones and noise. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { INDEX_SETTINGS } from '../../src/search/writer/settings.js';
import { SlotIndexes } from '../../src/search/writer/slot-indexes.js';
import { FAULT_FREE_SCENARIO } from '../sim/crash-script.js';
import { pick } from '../sim/scenario.js';
import { words } from './client.js';
import { range, squaredDistance } from './model.js';
import { withSearchCluster } from './scenario.js';
import { toBlob } from './writes.js';

const [COUNT, DIMENSIONS, TOPICS, QUERIES, K] = [4000, 48, 40, 20, 10];
const { node } = FAULT_FREE_SCENARIO;
const SCENARIO = {
  machines: 1,
  replicas: 1,
  node: {
    ...node,
    slot: { ...node.slot, indexes: { ...INDEX_SETTINGS, batchBytes: 100_000, commitDelayMs: 200 } },
    binlog: { ...node.binlog, segmentBytes: 1 << 22, binlogBytesMax: 1 << 28 },
  },
};

const product = (a: number[], b: number[]): number =>
  a.reduce((sum, element, at) => sum + element * b[at]!, 0);
const DISTANCES = {
  L2: squaredDistance,
  IP: (a: number[], b: number[]) => -product(a, b),
  COSINE: (a: number[], b: number[]) => -product(a, b) / Math.sqrt(product(a, a) * product(b, b)),
};

for (const [metric, offset] of [
  ['L2', 0],
  ['L2', 1000],
  ['IP', 0],
  ['COSINE', 0],
] as const)
  test(`${metric} with an offset of ${offset}: FLAT is exact, and HNSW keeps its recall if a filter excludes the query's topic`, () =>
    withSearchCluster(1, 0, SCENARIO, async (workload) => {
      const { random, sim } = workload;
      const topics = range(5 * TOPICS).map(() => range(DIMENSIONS).map(() => random.float() - 0.5));
      const vectorOf = (topic: number): number[] => {
        const [a, b, x, y] = [pick(random, topics), pick(random, topics), random.float(), random.float()];
        return topics[topic]!.map((main, at) =>
          Math.fround(offset + main + x * a[at]! + y * b[at]! + (random.float() - 0.5) / 2),
        );
      };
      const vectors = range(COUNT).map((at) => vectorOf(at % TOPICS));
      for (const name of ['FLAT', 'HNSW'])
        await workload.run(
          words(
            `FT.CREATE ${name} SCHEMA topic NUMERIC v VECTOR ${name} 6 TYPE FLOAT32 DIM ${DIMENSIONS} DISTANCE_METRIC ${metric}`,
          ),
        );
      for (let from = 0; from < COUNT; from += 100)
        await workload.run(
          ...range(100).map((at) => [
            ...words(`HSET ${from + at} topic ${(from + at) % TOPICS} v`),
            toBlob(vectors[from + at]!),
          ]),
        );
      await workload.pass(10_000);
      const { segments } = SlotIndexes.find(
        sim.replicasOf(sim.groupIds()[0]!)[0]!.state.postings,
      )!.requireWriter(2).set;
      assert.ok(segments.some(({ base }) => base.header.vectors[1]!.cells > 1));
      for (const passing of [TOPICS, TOPICS / 2, 1]) {
        let found = 0;
        for (const query of range(QUERIES).map((at) => vectorOf(TOPICS - 1 - at))) {
          const distances = vectors.map((vector) => DISTANCES[metric](vector, query));
          const expected = range(COUNT)
            .filter((at) => at % TOPICS < passing)
            .sort((a, b) => distances[a]! - distances[b]!)
            .slice(0, K)
            .map(String);
          const text = `${passing === TOPICS ? '*' : `@topic:[0 (${passing}]`}=>[KNN ${K} @v $q]`;
          const [exact, approximate] = await workload.run(
            ...['FLAT', 'HNSW'].map((name) => [
              'FT.SEARCH',
              name,
              text,
              ...words('NOCONTENT PARAMS 2 q'),
              toBlob(query),
            ]),
          );
          assert.deepEqual(exact, [K, ...expected]);
          found += expected.filter((key) => (approximate as unknown[]).includes(key)).length;
        }
        assert.ok(found >= 0.95 * K * QUERIES, `${passing} topics: found ${found} of ${K * QUERIES}`);
      }
    }));
