/** Updates of single fields, which patch a segment instead of replacing their documents. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Segment } from '../../src/search/storage/segment.js';
import { SlotIndexes } from '../../src/search/writer/slot-indexes.js';
import { words } from './client.js';
import { range } from './model.js';
import { withSearchCluster } from './scenario.js';

test('an update indexes only the changed field, and its patches are merged without rewriting the base', () =>
  withSearchCluster(1, 0, { machines: 1, replicas: 1 }, async (workload) => {
    const { sim } = workload;
    const send = (...lines: string[]) => workload.run(...lines.map(words));
    const segments = () =>
      SlotIndexes.find(sim.replicasOf(sim.groupIds()[0]!)[0]!.state.postings)!.requireWriter(1).set.segments;
    await send(
      'FT.CREATE i SCHEMA body TEXT n NUMERIC',
      ...range(100).map((at) => `HSET d${at} body 'fox w${at}' n 0`),
    );
    await workload.pass(2000);
    const [{ base }] = segments() as [Segment];
    for (const round of range(12)) {
      await send(`HINCRBY d${round % 3} n ${round}`, `DEL d${99 - round}`);
      await workload.pass(200);
    }
    const [first, ...patches] = segments().flatMap(({ runs }) => runs);
    assert.equal(first, base);
    assert.ok(patches.length < 6, `${patches.length} patches`);
    const sections = new Set(patches.flatMap(({ header }) => Object.keys(header.sections)));
    assert.deepEqual([...sections].sort(), ['1/replaced', '1/terms', '1/values', 'document/deleted']);
    assert.deepEqual(
      await send('FT.SEARCH i fox SORTBY n DESC RETURN 1 n LIMIT 0 2', "FT.SEARCH i '@n:[0 18]' LIMIT 0 0"),
      [[88, 'd2', ['n', '26'], 'd1', ['n', '22']], [86]],
    );
  }));
