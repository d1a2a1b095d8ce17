/** Tests the import of search index definitions, from Talus and from a scripted source that replies like RediSearch. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { Redis } from 'ioredis';
import { encodeFileHeader } from '../../src/rdb/file-writer.js';
import { runTalus, spawnTalus } from '../../testkit/admin.js';
import type { Outcome } from '../../testkit/child.js';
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

async function call(database: number | string, command: string): Promise<unknown> {
  const [name, ...args] = command.split(' ');
  await client.call('SELECT', database);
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

function scanInto(table: number | string, source: string, ...flags: readonly string[]): Promise<Outcome> {
  const state = ['--state-dir', join(talus.dataDir, `scan-${table}`)];
  return runTalus(
    'import',
    `redis://${source}`,
    '--scan',
    '--to',
    address,
    '--table',
    `${table}`,
    ...state,
    ...flags,
  );
}

/** Loads a library with one function, which returns `result`. */
async function loadLibrary(
  database: number | string,
  name: string,
  functionName: string,
  result: number,
): Promise<void> {
  const code = `#!lua name=${name}\nredis.register_function('${functionName}', function() return ${result} end)`;
  await client.call('SELECT', database);
  await client.call('FUNCTION', 'LOAD', 'REPLACE', code);
}

test('a repeated scan import updates and drops the indexes that it created, and no others', async () => {
  for (const name of ['changed', 'dropped', 'existing', 'replaced'])
    await call(4, `FT.CREATE ${name} SCHEMA n TAG`);
  for (const name of ['existing', 'unrelated']) await call(5, `FT.CREATE ${name} SCHEMA n TAG`);
  await call(4, 'HSET k n 5');
  assert.equal((await scanInto(5, `${address}/4`, '--copy-only')).code, 0);
  for (const name of ['changed', 'dropped', 'existing', 'replaced']) await call(4, `FT.DROPINDEX ${name}`);
  await call(4, 'FT.CREATE changed SCHEMA n NUMERIC');
  await call(5, 'FT.DROPINDEX replaced');
  await call(5, 'FT.CREATE replaced SCHEMA other TEXT');
  const { code, stderr } = await scanInto(5, `${address}/4`);
  assert.equal(code, 0, stderr);
  const names = (await call(5, 'FT._LIST')) as string[];
  assert.deepEqual(names.sort(), ['changed', 'existing', 'replaced', 'unrelated']);
  assert.deepEqual(await call(5, 'FT.SEARCH changed @n:[5] NOCONTENT'), [1, 'k']);
});

test('a repeated scan import updates and deletes the libraries that it created, and no others', async () => {
  // A numbered database would share its libraries with the source.
  await talus.talusOutput('table', 'create', 'target');
  for (const name of ['first', 'second', 'renamed', 'deleted', 'existing', 'replaced'])
    await loadLibrary(6, name, name, 1);
  for (const name of ['existing', 'unrelated']) await loadLibrary('target', name, name, 1);
  assert.equal((await scanInto('target', `${address}/6`, '--copy-only')).code, 0);
  await call(6, 'FUNCTION FLUSH');
  // Each of these functions has moved to another library.
  await loadLibrary(6, 'first', 'second', 2);
  await loadLibrary(6, 'second', 'first', 2);
  await loadLibrary(6, 'added', 'renamed', 2);
  await loadLibrary('target', 'replaced', 'replaced', 3);
  const { code, stderr } = await scanInto('target', `${address}/6`);
  assert.equal(code, 0, stderr);
  const results = { first: 2, second: 2, renamed: 2, existing: 1, unrelated: 1, replaced: 3 };
  for (const [name, result] of Object.entries(results))
    assert.equal(await call('target', `FCALL ${name} 0`), result, name);
  await assert.rejects(call('target', 'FCALL deleted 0'), /Function not found/);
});

test('a scan import fails, and can be resumed, if it cannot check what it created against the source', async () => {
  await talus.talusOutput('table', 'create', 'checked');
  await call(8, 'FUNCTION FLUSH');
  await call(8, 'FT.CREATE docs SCHEMA n TAG');
  await loadLibrary(8, 'lib', 'f', 1);
  await call(8, 'ACL SETUSER reader on >secret ~* +@all');
  const source = `reader:secret@${address}/8`;
  assert.equal((await scanInto('checked', source, '--copy-only')).code, 0);
  for (const command of ['ft._list', 'ft.info', 'function|list']) {
    await call(8, `ACL SETUSER reader +@all -${command}`);
    const { code, stderr } = await scanInto('checked', source);
    assert.equal(code, 1, stderr);
    assert.match(stderr, /may be outdated.*NOPERM.*run the same command again/);
  }
  assert.deepEqual([await call('checked', 'FT._LIST'), await call('checked', 'FCALL f 0')], [['docs'], 1]);
  await call(8, 'ACL SETUSER reader +@all');
  await call(8, 'FT.DROPINDEX docs');
  await call(8, 'FUNCTION FLUSH');
  assert.equal((await scanInto('checked', source)).code, 0);
  assert.deepEqual([await call('checked', 'FT._LIST'), await call('checked', 'FUNCTION LIST')], [[], []]);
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
