/** The SCORER option, which some clients send whether or not the query uses scores. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withPipeline } from './client.js';

test('a scorer is accepted whether or not the result depends on it', () =>
  withPipeline(2, async (send) => {
    await send('FT.CREATE i SCHEMA t TEXT n NUMERIC', 'HSET a t fox n 1', 'HSET b t fox n 2');
    // redis-py's default aggregate() sends this.
    assert.deepEqual(
      await send('FT.AGGREGATE i fox SCORER TFIDF DIALECT 2 GROUPBY 1 @t REDUCE COUNT 0 AS c'),
      [[1, ['t', 'fox', 'c', '2']]],
    );
    assert.deepEqual(await send('FT.SEARCH i fox SCORER DISMAX SORTBY n DESC NOCONTENT'), [[2, 'b', 'a']]);
    assert.match(String(await send('FT.AGGREGATE i fox SCORER BEST')), /No such scorer BEST/);
  }));

test('each scorer follows its formula, also after documents have been replaced', () =>
  withPipeline(1, async (send) => {
    await send(
      'FT.CREATE i SCORE 0.5 SCHEMA t TEXT WEIGHT 2 n NUMERIC',
      'HSET a t fox n 1',
      'HSET b t fox',
      'HSET c t fox',
      'FT.SEARCH i fox',
    );
    await send("HSET a t 'fox fox owl owl owl elk'", "HSET b t 'owl elk'", 'DEL c');
    // One of two documents has the word, with a weighted frequency of 4. It has 6 words, and the average is 4.
    const bm25 = (0.5 * Math.log(2) * 4 * 2.2) / (4 + 1.2 * (0.25 + (0.75 * 6) / 4));
    const expected = {
      BM25STD: bm25,
      'BM25STD.NORM': 1,
      'BM25STD.TANH': Math.tanh(bm25 / 4),
      BM25: 4 / 7,
      TFIDF: 4 / 6,
      'TFIDF.DOCNORM': 4 / 12,
      DISMAX: 4,
      DOCSCORE: 0.5,
    };
    for (const [scorer, score] of Object.entries(expected)) {
      const [reply] = (await send(`FT.SEARCH i fox SCORER ${scorer} WITHSCORES NOCONTENT`)) as [unknown[]];
      assert.ok(Math.abs(Number(reply[2]) - score) < 1e-6, `${scorer}: ${reply}`);
    }
  }));
