/** The search commands as clients see them, in a simulated cluster with several slots. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Reply } from '../../src/resp/reply.js';
import { withSimCluster } from '../sim/cluster-with-client.js';
import { FAULT_FREE_SCENARIO } from '../sim/crash-script.js';

const { node } = FAULT_FREE_SCENARIO;
const SCENARIO = { slots: 3, node: { ...node, binlog: { ...node.binlog, segmentBytes: 1 << 20 } } };

/** Converts a reply to what a RESP2 client would see. */
function plain(reply: Reply): unknown {
  if (reply.kind === 'either') return plain(reply.resp2);
  if ('items' in reply) return reply.items.map(plain);
  if ('entries' in reply) return reply.entries.flat().map(plain);
  if ('bytes' in reply) return reply.bytes.toString();
  if ('value' in reply) return Number(reply.value);
  return 'text' in reply ? reply.text : null;
}

/** The first argument is split at spaces, and so is every other one after it. */
type Run = (...parts: string[]) => Promise<unknown>;

function withClient(body: (run: Run, pipeline: (...lines: string[]) => Promise<unknown[]>) => Promise<void>) {
  return withSimCluster(SCENARIO, (_sim, execute) =>
    body(
      async (...parts) =>
        plain((await execute([parts.flatMap((part, at) => (at % 2 ? part : part.split(' ')))]))[0]!),
      async (...lines) => (await execute(lines.map((line) => line.split(' ')))).map(plain),
    ),
  );
}

test('an index covers existing and new hashes, and a pipelined search sees the writes before it', () =>
  withClient(async (run, pipeline) => {
    await pipeline('HSET a:1 color red,Blue price 10', 'HSET other color red', 'SET a:text red');
    assert.equal(await run('FT.CREATE items PREFIX 1 a: SCHEMA color TAG price NUMERIC SORTABLE'), 'OK');
    const replies = await pipeline(
      'HSET a:2 color red price 5',
      'HSET a:3 color red price many',
      'FT.SEARCH items @color:{red} SORTBY price RETURN 3 price AS cost',
      'DEL a:2',
      'FT.SEARCH items @color:{blue|red} NOCONTENT',
    );
    assert.deepEqual(replies[2], [2, 'a:2', ['cost', '5'], 'a:1', ['cost', '10']]);
    assert.deepEqual(replies[4], [1, 'a:1']);
    const info = (await run('FT.INFO items')) as unknown[];
    const infoValue = (name: string) => info[info.indexOf(name) + 1];
    assert.deepEqual(['num_docs', 'hash_indexing_failures', 'indexing'].map(infoValue), [1, 1, 0]);

    await run('HSET a:1 title', 'The Running Shoes');
    assert.match(String(await run('FT.SEARCH items @title:run')), /^Unknown field/);
    assert.equal(await run('FT.ALTER items SCHEMA ADD title TEXT'), 'OK');
    assert.deepEqual(await run('FT.SEARCH items', '@title:(run shoe)', 'NOCONTENT'), [1, 'a:1']);
    assert.deepEqual(await run('FT.SEARCH items run NOCONTENT VERBATIM'), [0]);

    assert.equal(await run('FT.DROPINDEX items DD'), 'OK');
    assert.deepEqual(await pipeline('EXISTS a:1', 'EXISTS other a:text', 'FT._LIST'), [0, 2, []]);
  }));

test('aliases, errors and FLUSHDB behave as client libraries expect', () =>
  withClient(async (run, pipeline) => {
    await run('JSON.SET d $', '{"tags":["x","y"],"n":1}');
    await run('FT.CREATE docs ON JSON SCHEMA $.tags[*] AS tag TAG $.n AS n NUMERIC');
    assert.equal(await run('FT.CREATE docs SCHEMA a TAG'), 'Index already exists');
    assert.deepEqual(await pipeline('FT.ALIASADD all docs', 'FT.ALIASADD all docs'), [
      'OK',
      'Alias already exists',
    ]);
    assert.deepEqual(await run('FT.SEARCH all @tag:{y}'), [1, 'd', ['$', '{"tags":["x","y"],"n":1}']]);
    assert.deepEqual(await run('FT.SEARCH all', '@n:[$n $n]', 'RETURN 1 n PARAMS 2 n 1 DIALECT 2'), [
      1,
      'd',
      ['n', '1'],
    ]);
    assert.match(String(await run('FT.SEARCH docs', '@n:[1')), /^Syntax error/);
    assert.match(String(await run('FT.SEARCH docs * SORTBY nothing')), /not loaded nor in schema/);
    assert.equal(await run('FT.ALIASDEL all'), 'OK');
    assert.match(String(await run('FT.SEARCH all *')), /^Unknown Index name/);
    await run('FLUSHDB');
    assert.match(String(await run('FT.INFO docs')), /^Unknown Index name/);
    assert.equal(await run('FT.CREATE docs SCHEMA a TAG'), 'OK');
    assert.deepEqual(await run('FT.SEARCH docs *'), [0]);
  }));

test('one ACL selector must allow both a search command and all keys of the index', () =>
  withClient(async (run, pipeline) => {
    await pipeline('HSET d:1 c x', 'HSET x:1 c x');
    await pipeline(
      'FT.CREATE d PREFIX 1 d: SCHEMA c TAG',
      'FT.CREATE x PREFIX 1 x: SCHEMA c TAG',
      'FT.CREATE both PREFIX 2 d: x: SCHEMA c TAG',
    );
    assert.equal(await run('ACL SETUSER mixed on nopass %R~x:* +@search (~d:* ~x:* +exists)'), 'OK');
    assert.equal(await run('ACL SETUSER split on nopass ~x:* +@search (~d:* +ft.search)'), 'OK');
    await run('AUTH mixed any');
    for (const line of [
      'FT.SEARCH d *',
      'FT.AGGREGATE d *',
      'FT.TAGVALS d c',
      'FT.INFO d',
      'FT.DROPINDEX x DD',
    ])
      assert.match(String(await run(line)), /^NOPERM/, line);
    assert.deepEqual(await run('FT._LIST'), ['x']);
    await run('AUTH split any');
    assert.deepEqual(await run('FT.SEARCH d * NOCONTENT'), [1, 'd:1']);
    for (const line of ['FT.SEARCH both *', 'FT.DROPINDEX d'])
      assert.match(String(await run(line)), /^NOPERM/, line);
  }));

test('a user can use an index only if its ACL rules cover all of the keys', () =>
  withClient(async (run, pipeline) => {
    await pipeline('HSET public:1 c x', 'HSET secret:1 c x');
    await pipeline('FT.CREATE public PREFIX 1 public: SCHEMA c TAG', 'FT.CREATE everything SCHEMA c TAG');
    assert.equal(await run('ACL SETUSER reader on nopass +@all %R~public:* ~secret:1'), 'OK');
    assert.equal(await run('ACL SETUSER plain on nopass +@all -@search ~*'), 'OK');
    assert.equal(await run('AUTH reader any'), 'OK');
    assert.deepEqual(await run('FT.SEARCH public * NOCONTENT'), [1, 'public:1']);
    assert.deepEqual(await run('FT._LIST'), ['public']);
    const denied = await pipeline(
      'FT.SEARCH everything *',
      'FT.INFO everything',
      'FT.DROPINDEX everything',
      'FT.ALIASADD mine everything',
      'FT.CREATE mine PREFIX 1 secret:1 SCHEMA c TAG',
      'FT.DROPINDEX public DD',
    );
    for (const reply of denied) assert.match(String(reply), /^NOPERM/);
    assert.equal(await run('EXISTS public:1'), 1);
    await run('AUTH plain any');
    assert.match(String(await run('FT.SEARCH public *')), /^NOPERM/);
  }));
