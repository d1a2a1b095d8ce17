/** Tests the import of search index definitions, from Talus and from a scripted source that replies like RediSearch. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { Redis } from 'ioredis';
import { encodeFileHeader } from '../../src/rdb/file-writer.js';
import { runTalus, spawnTalus } from '../../testkit/admin.js';
import { clusterForFile } from '../../testkit/fixtures.js';
import { eventually } from '../../testkit/wait.js';
import { rdbFile } from '../rdb/files.js';
import { ScriptedSource } from './scripted-source.js';

const talus = await clusterForFile({ nodes: 1, args: ['--slots', '4'] });
const address = `127.0.0.1:${talus.port}`;
const client = new Redis(`redis://${address}`, { protocol: 2 });
// The cluster stops before the client disconnects.
client.on('error', () => {});
after(() => client.disconnect());

async function call(database: number, command: string): Promise<unknown> {
  const [name, ...args] = command.split(' ');
  await client.select(database);
  return client.call(name!, ...args);
}

test('a scan import copies the indexes, and reports one whose name is taken', async () => {
  const vector = 'VECTOR HNSW 8 TYPE FLOAT32 DIM 2 DISTANCE_METRIC COSINE M 8';
  for (const command of [
    'FT.CREATE böoks PREFIX 2 a: b: LANGUAGE german SCORE 0.5 STOPWORDS 1 der NOFREQS SCHEMA ' +
      'title TEXT WEIGHT 2 NOSTEM tags AS tag TAG SEPARATOR ; CASESENSITIVE year NUMERIC SORTABLE at GEO',
    `FT.CREATE docs ON JSON STOPWORDS 0 SCHEMA $.kind AS kind TAG INDEXMISSING $.v AS v ${vector}`,
    'FT.CREATE taken SCHEMA n NUMERIC',
    'HSET a:1 title Faust tags Drama;Verse year 1808',
    'JSON.SET d:1 $ {"kind":"a,b","v":[1,2]}',
  ])
    await call(1, command);
  await call(2, 'FT.CREATE taken SCHEMA n TAG');
  const args = ['import', `redis://${address}/1`, '--scan', '--to', address, '--table', '2'];
  // The second run resumes the import, and finds the indexes of the first.
  for (const flags of [['--copy-only'], []]) {
    const { code, stderr } = await runTalus(...args, '--state-dir', join(talus.dataDir, 'scan'), ...flags);
    assert.equal(code, 0, stderr);
    assert.match(stderr, /cannot import search index "taken": the table already has an index with this name/);
    if (flags.length === 0) assert.match(stderr, /table 2: imported 2 of 3 search indexes/);
  }
  for (const name of ['böoks', 'docs'])
    assert.deepEqual(await call(2, `FT.INFO ${name}`), await call(1, `FT.INFO ${name}`));
  assert.deepEqual(await call(2, 'FT.SEARCH böoks @tag:{Verse} NOCONTENT'), [1, 'a:1']);
  assert.match(String(await call(2, 'FT.INFO taken')), /type,TAG/);
});

/** Encodes nested lists as RESP2, with the simple strings that RediSearch uses. */
function encode(value: unknown): string {
  return Array.isArray(value) ? `*${value.length}\r\n${value.map(encode).join('')}` : `+${value}\r\n`;
}

function defineIndexes(
  source: ScriptedSource,
  indexes: Record<string, readonly [type: string, filter?: string]>,
): void {
  source.replies.set('FT._LIST', encode(Object.keys(indexes)));
  for (const [name, [type, filter]] of Object.entries(indexes)) {
    const definition = ['key_type', 'HASH', 'prefixes', ['p:'], 'score_field', '__score'];
    const info = [
      ...['index_name', name, 'index_options', []],
      ...['index_definition', filter === undefined ? definition : [...definition, 'filter', filter]],
      ...['attributes', [['identifier', 'n', 'attribute', 'n', 'type', type, 'SORTABLE', 'UNF']]],
    ];
    source.replies.set(`FT.INFO ${name}`, encode(info));
  }
}

test('a live import ends with the current indexes of the source, and reports a rejected one', async (context) => {
  const source = await ScriptedSource.start(await rdbFile(encodeFileHeader({})));
  context.after(() => source.stop());
  const unchanged = { adults: ['NUMERIC', '@n>17'], future: ['HOLOGRAM'] } as const;
  defineIndexes(source, { changed: ['TAG'], dropped: ['TAG'], ...unchanged });
  const from = `redis://127.0.0.1:${source.port}`;
  const importer = spawnTalus('import', from, '--to', address, '--table', '3', '--cut-over');
  await eventually('the import is following the source', () => /replication lag/.test(importer.stderr));
  source.send(['FT._DROPINDEXIFX', 'dropped'], ['FT.CREATE', 'changed', 'SCHEMA', 'n', 'NUMERIC']);
  source.send(['HSET', 'p:1', 'n', 5], ['HSET', 'p:2', 'n', 18]);
  defineIndexes(source, { changed: ['NUMERIC'], added: ['TAG'], ...unchanged });
  const { code, stderr } = await importer.done;
  assert.equal(code, 0, stderr);
  assert.match(stderr, /cannot import search index "future": .*type/);
  assert.match(stderr, /table 3: imported 3 of 4 search indexes/);
  assert.deepEqual(new Set((await call(3, 'FT._LIST')) as string[]), new Set(['adults', 'changed', 'added']));
  assert.deepEqual(await call(3, 'FT.SEARCH adults * NOCONTENT'), [1, 'p:2']);
  assert.deepEqual(await call(3, 'FT.SEARCH changed @n:[5] NOCONTENT'), [1, 'p:1']);
});
