/** A text that exceeds the limits of one list entry and of one field. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clusterForTest } from '../../testkit/fixtures.js';

test('a huge field is indexed up to its limit, and hides nothing in the next one', async (context) => {
  const client = await (await clusterForTest(context, { nodes: 1 })).connect();
  await client.query(...'FT.CREATE i SCHEMA body TEXT title TEXT'.split(' '));
  const errors = 'error '.repeat(1_000_000);
  await client.query('HSET', 'log', 'body', `${errors}within ${errors}beyond`, 'title', 'error report');
  for (const [query, total] of Object.entries({
    within: 1,
    beyond: 0,
    '@title:error': 1,
    '"error report"': 1,
  }))
    assert.deepEqual(await client.query('FT.SEARCH', 'i', query, 'LIMIT', '0', '0'), [total], query);
  client.close();
});
