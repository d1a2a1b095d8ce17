/** A cross-slot transaction holds the key names that it lists in memory, so their size is limited. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clusterForTest } from '../../testkit/fixtures.js';

const [KEYS, NAME_BYTES, BATCH] = [70_000, 1000, 1000];

test('FLUSHDB in a transaction fails without effect if the table has more than 64 MiB of key names', async (context) => {
  const cluster = await clusterForTest(context, { nodes: 1, args: ['--slots', '2'] });
  const client = await cluster.connect(1, 120_000);
  context.after(() => client.close());
  for (let from = 0; from < KEYS; from += BATCH)
    await client.query(
      'MSET',
      ...Array.from({ length: BATCH }, (_, at) => [`${from + at}`.padEnd(NAME_BYTES, '-'), 'v']).flat(),
    );
  for (const line of ['MULTI', 'SET a 1', 'FLUSHDB', 'SET b 1']) await client.query(...line.split(' '));
  assert.match(String(await client.valueOrError('EXEC')), /64 MiB read limit/);
  assert.equal(await client.query('DBSIZE'), KEYS);
});
