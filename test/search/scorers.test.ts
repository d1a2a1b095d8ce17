/** The SCORER option, which some clients send whether or not the query uses scores. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withPipeline } from './client.js';

test('a scorer other than BM25 is accepted unless the result depends on it', () =>
  withPipeline(2, async (send) => {
    await send('FT.CREATE i SCHEMA t TEXT n NUMERIC', 'HSET a t fox n 1', 'HSET b t fox n 2');
    // redis-py's default aggregate() sends this.
    assert.deepEqual(
      await send('FT.AGGREGATE i fox SCORER TFIDF DIALECT 2 GROUPBY 1 @t REDUCE COUNT 0 AS c'),
      [[1, ['t', 'fox', 'c', '2']]],
    );
    assert.deepEqual(await send('FT.SEARCH i fox SCORER DISMAX SORTBY n DESC NOCONTENT'), [[2, 'b', 'a']]);
    for (const line of [
      'FT.AGGREGATE i fox ADDSCORES',
      'FT.SEARCH i fox',
      'FT.SEARCH i fox SORTBY n WITHSCORES',
    ])
      assert.match(String(await send(`${line} SCORER TFIDF`)), /TFIDF is not supported; use BM25STD/);
    assert.match(String(await send('FT.AGGREGATE i fox SCORER BEST')), /No such scorer BEST/);
  }));
