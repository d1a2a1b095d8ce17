/** Synonyms, spelling correction, query plans, settings and the commands for single documents, with several slots. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Pipeline, withPipeline } from './client.js';

function withAnimals(body: (send: Pipeline) => Promise<void>): Promise<void> {
  return withPipeline(3, async (send) => {
    await send('FT.CREATE i PREFIX 1 d SCHEMA t TEXT n NUMERIC', 'HSET other t horse');
    await send(...['horse', 'horse', 'house', 'pony'].map((word, n) => `HSET d${n} t ${word} n ${n}`));
    await body(send);
  });
}

test('synonyms apply to existing documents, in searches and aggregations', () =>
  withAnimals(async (send) => {
    await send(
      'FT.SEARCH i pony',
      'FT.SYNUPDATE i g Pony',
      'FT.SYNUPDATE i g horse',
      'FT.SYNUPDATE i h horse house',
    );
    assert.deepEqual(await send('FT.SEARCH i pony LIMIT 0 0', 'FT.SEARCH i pony VERBATIM LIMIT 0 0'), [
      [3],
      [1],
    ]);
    assert.deepEqual(await send('FT.AGGREGATE i pony GROUPBY 0 REDUCE SUM 1 @n AS s'), [[1, ['s', '4']]]);
    assert.deepEqual(await send('FT.SYNDUMP i'), [['pony', ['g'], 'horse', ['g', 'h'], 'house', ['h']]]);
  }));

test('spelling suggestions combine the terms of all slots with dictionaries', () =>
  withAnimals(async (send) => {
    assert.deepEqual(
      await send('FT.DICTADD w hose hose hoxse zebra', 'FT.DICTDEL w hoxse none', 'FT.DICTDUMP w'),
      [3, 1, ['hose', 'zebra']],
    );
    assert.equal(
      String(await send("FT.SPELLCHECK i 'hoxse pony zebra' TERMS INCLUDE w TERMS EXCLUDE w")),
      'TERM,hoxse,0.5,horse,0.25,house,0,hose',
    );
    assert.match(String(await send(`FT.DICTADD w ${'x'.repeat(600_000)}`)), /at most 512 KiB/);
    assert.deepEqual(await send('FT.DROPINDEX i', 'FLUSHDB', 'FT.DICTDUMP w'), ['OK', 'OK', []]);
  }));

test('FT.EXPLAIN shows the syntax tree, and FT.PROFILE counts the matches of each clause', () =>
  withAnimals(async (send) => {
    assert.deepEqual(await send("FT.EXPLAIN i 'ho* -@n:[(1 inf]' GROUPBY 0"), [
      'INTERSECT {\n  PREFIX{ho*}\n  NOT {\n    NUMERIC {1.000000 < @n <= inf}\n  }\n}\n',
    ]);
    for (const kind of ['SEARCH', 'AGGREGATE']) {
      const profile = String(await send(`FT.PROFILE i ${kind} QUERY 'ho* @n:[2 3]'`));
      assert.deepEqual(profile.match(/(Counter|Size),\d+/g)!.sort(), [
        'Counter,1',
        'Counter,2',
        'Counter,3',
        'Size,1',
        'Size,2',
      ]);
    }
  }));

test('the default dialect also applies to the steps that slots run', () =>
  withAnimals(async (send) => {
    const count = "FT.AGGREGATE i 'horse @n:[0 0] | pony' GROUPBY 0 REDUCE COUNT 0 AS c";
    assert.deepEqual(await send(count, 'FT.CONFIG SET DEFAULT_DIALECT 2', count), [
      [1, ['c', '1']],
      'OK',
      [1, ['c', '2']],
    ]);
    assert.match(String(await send('FT.CONFIG SET ON_TIMEOUT return')), /cannot be changed/);
  }));

test('FT.MGET and FT.DEL reach only indexed keys, and keep their place in a transaction', () =>
  withAnimals(async (send) => {
    assert.deepEqual(await send('FT.MGET i other d3', 'FT.DEL i other'), [
      [null, ['t', 'pony', 'n', '3']],
      0,
    ]);
    const replies = await send('MULTI', 'FT.DEL i d3', 'HSET d3 t mule', 'FT.GET i d3', 'EXEC');
    assert.deepEqual(replies.at(-1), [1, 1, ['t', 'mule']]);
  }));

test('the commands need access to the keys of the index', () =>
  withAnimals(async (send) => {
    await send('ACL SETUSER stranger on nopass +@search ~x*', 'ACL SETUSER reader on nopass +@all %R~*');
    await send('AUTH reader any');
    assert.match(String(await send('FT.DEL i d0')), /NOPERM/);
    await send('AUTH stranger any');
    for (const line of [
      'GET i d0',
      'EXPLAIN i x',
      'PROFILE i SEARCH QUERY x',
      'SPELLCHECK i x',
      'SYNDUMP i',
      'SYNUPDATE i g x',
      'CONFIG SET TIMEOUT 1',
    ])
      assert.match(String(await send(`FT.${line}`)), /NOPERM/, line);
  }));
