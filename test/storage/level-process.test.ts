/**
 * Tests the process-wide LevelDB tuning: no memory-mapped tables, and a low-priority compaction thread. Both
 * are irreversible, so each test uses its own process. The tests are skipped without /proc.
 */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { run } from '../../testkit/child.js';
import { temporaryDirectory } from '../../testkit/directories.js';

const skip = !existsSync('/proc/self/task') && 'no /proc';
const STORAGE = pathToFileURL(join(packageRoot(), 'dist', 'src', 'storage')).href;

const directory = temporaryDirectory();
after(() => rm(directory, { recursive: true, force: true }));

/** Runs `script` in a new process, and returns its output parsed as JSON. */
async function runScript(script: string): Promise<unknown> {
  const source = `
    import { readdirSync, readFileSync } from 'node:fs';
    import { openLevelEngine } from '${STORAGE}/engine/level-engine.js';
    import { lowerCompactionPriority, exhaustMmapLimit } from '${STORAGE}/engine/level-process.js';
    const aside = ${JSON.stringify(join(directory, 'aside'))};
    /** Reads every table of an engine, and returns the number of mapped tables. */
    const mappedTables = async () => {
      const engine = await openLevelEngine(${JSON.stringify(join(directory, 'engine'))}, { writeBufferBytes: 64 * 1024 });
      const keys = [0, 1, 2, 3, 4, 5].map((i) => Buffer.from('key ' + i));
      for (const key of keys) await engine.write([{ kind: 'put', key, value: Buffer.alloc(100_000) }], { sync: true });
      for (const row of await engine.getMany(keys)) if (row?.length !== 100_000) throw new Error('a row is missing');
      return readFileSync('/proc/self/maps', 'latin1').split('\\n').filter((line) => /engine\\/\\d+\\.ldb/.test(line)).length;
    };
    /** Counts the threads with a lowered priority. The nice value is field 19. */
    const loweredThreads = () => readdirSync('/proc/self/task').filter((id) => {
      const stat = readFileSync('/proc/self/task/' + id + '/stat', 'latin1');
      return stat.slice(stat.lastIndexOf(')') + 2).split(' ')[16] === '10';
    }).length;
    ${script}
    process.exit();`;
  const { code, stdout, stderr } = await run(process.execPath, ['--input-type=module', '-e', source]);
  assert.equal(code, 0, stderr);
  return JSON.parse(stdout);
}

test('LevelDB memory-maps tables by default', { skip }, async () => {
  const tables = (await runScript('console.log(await mappedTables());')) as number;
  assert.ok(tables >= 3, `${tables} tables are mapped; if LevelDB maps none, the workaround can be removed`);
});

const UNMAPPED = 'await exhaustMmapLimit(aside); console.log(await mappedTables());';

test('no table is mapped once the mmap budget is exhausted, including after a restart', {
  skip,
}, async () => {
  assert.equal(await runScript(UNMAPPED), 0);
  assert.equal(await runScript(UNMAPPED), 0);
});

test('the scratch directory is removed, even if a crashed process left files in it', {
  skip,
}, async () => {
  await mkdir(join(directory, 'aside'));
  await writeFile(join(directory, 'aside', 'CURRENT'), 'MANIFEST-000000\n');
  assert.equal(await runScript(UNMAPPED), 0);
  assert.ok(!existsSync(join(directory, 'aside')));
});

test('only the compaction thread gets a lower priority, and the mmap budget can still be exhausted', {
  skip,
}, async () => {
  const both = `
    await lowerCompactionPriority(aside);
    const tables = [loweredThreads()];
    await exhaustMmapLimit(aside);
    tables.push(await mappedTables(), loweredThreads());
    console.log(JSON.stringify(tables));`;
  assert.deepEqual(await runScript(both), [1, 0, 1]);
});

test('the compaction thread is found in each of six starts', { skip }, async () => {
  const lowered: unknown[] = [];
  for (let start = 0; start < 6; start++)
    lowered.push(await runScript('await lowerCompactionPriority(aside); console.log(loweredThreads());'));
  assert.deepEqual(lowered, Array(6).fill(1));
});

test('an unusable scratch directory causes an error, and the engine still opens', { skip }, async () => {
  await writeFile(join(directory, 'file'), '');
  const script = `
    const why = await lowerCompactionPriority('${join(directory, 'file', 'aside')}').then(() => 'done', String);
    const again = await exhaustMmapLimit(aside).then(() => 'done', String);
    console.log(JSON.stringify([why === 'done', again, await mappedTables()]));`;
  assert.deepEqual(await runScript(script), [false, 'done', 0]);
});
