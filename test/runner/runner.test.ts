/** Tests the test runner on small generated files, and checks that CI covers every guide. */
import assert from 'node:assert/strict';
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { run } from '../../testkit/child.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { isAlive } from '../../testkit/processes.js';
import { TESTED_ELSEWHERE } from '../deploy/operations-steps.js';
import { OPERATION_TESTS, TESTS_BY_GUIDE } from './operations.js';
import { Results } from './results.js';
import { runFile } from './run-file.js';
import { listFiles, planJobs, SUITES } from './suites.js';

async function runSource(context: TestContext, source: string, timeoutMs = 120_000) {
  const directory = temporaryDirectory(context);
  const path = join(directory, 'sample.mjs');
  writeFileSync(path, `import { after, test } from 'node:test';\n${source}`);
  const results = new Results(directory);
  const logPath = results.logPath('sample');
  results.write('sample', await runFile([path], { logPath, timeoutMs }));
  return { ...results.summarize(['sample']), results, log: readFileSync(logPath, 'utf8') };
}

test('the summary ends with the skipped tests and their reasons', async (context) => {
  const source = `test('a', () => {}); test('b', { skip: 'needs x' }); test('c', (t) => t.skip('needs x'));`;
  const { text, isSuccess, hasSkips, results } = await runSource(context, source);
  assert.ok(hasSkips);
  assert.match(text, /Tests: 1 passed, 0 failed, 2 skipped\n\nSkipped: needs x\n {2}sample \(2\)\n$/);
  assert.ok(isSuccess);
  assert.ok(!results.isComplete('sample'), 'a resumed run tries skipped tests again');
});

const FAILURES = {
  'a failed test': `test('a', () => { throw new Error(); });`,
  'an error while loading': 'throw new Error();',
  'a crash': `test('a', () => {}); after(() => process.kill(process.pid, 'SIGKILL'));`,
};

for (const [name, source] of Object.entries(FAILURES)) {
  test(`${name} fails the run`, async (context) => {
    assert.equal((await runSource(context, source)).isSuccess, false);
  });
}

test('a file that hangs fails at its time limit', async (context) => {
  const { text, isSuccess } = await runSource(context, 'for (;;);', 500);
  assert.match(text, /timed out after 0.5 s/);
  assert.ok(!isSuccess);
});

test('a temporary directory outlives the hooks that stop its users, but not its test', async (context) => {
  let directory = '';
  await context.test('a user of the directory', (inner) => {
    directory = temporaryDirectory(inner);
    inner.after(() => assert.ok(existsSync(directory)));
  });
  assert.ok(!existsSync(directory));
});

test('a process that outlives its test file is killed', async (context) => {
  const source = `import { spawn } from 'node:child_process';
    const child = spawn('sleep', ['300'], { detached: true, stdio: 'ignore' });
    child.unref();
    test('pid ' + child.pid);`;
  const { log } = await runSource(context, source);
  assert.ok(!isAlive(Number(/pid (\d+)/.exec(log)![1])));
});

test('a file that has not run fails the summary, and is run only once by --resume', async (context) => {
  const args = ['dist/test/run.js', '--results', temporaryDirectory(context), 'storage/binlog-bounds'];
  const runWith = (option: string) => run(process.execPath, [...args, option]);
  const before = await runWith('--summary');
  assert.match(before.stdout, /1 not run/);
  assert.equal(before.code, 1);
  assert.match((await runWith('--resume')).stdout, /^passed .* storage\/binlog-bounds/);
  assert.match((await runWith('--resume')).stdout, /^\nFiles: 1 passed/);
});

test('a missing Debian package is a reason to skip, unless packages are required', async () => {
  const source = `import('./dist/testkit/debian.js').then((debian) => console.log(debian.reasonMissing('etcd-server')))`;
  const probe = (env: NodeJS.ProcessEnv) =>
    run(process.execPath, ['-e', source], { env: { ...env, PATH: '/nonexistent' } });
  assert.match((await probe({})).stdout, /apt-get install etcd-server/);
  const required = await probe({ TALUS_TEST_REQUIRE_DEBIAN: '1' });
  assert.match(required.stderr, /apt-get install etcd-server/);
  assert.equal(required.code, 1);
});

test('the summary of a resumed release check shows that its results come from several commits', (context) => {
  const results = new Results(temporaryDirectory(context));
  for (const [name, commit] of Object.entries({ a: 'old', b: 'new', c: 'new' }))
    results.write(name, { status: 'passed', seconds: 1, tests: [], commit });
  assert.match(results.summarize(['a', 'b', 'c']).text, /1 at old, 2 at new/);
});

test('every file is in exactly one shard', () => {
  const files = listFiles(SUITES.long);
  const jobs = [1, 2, 3].flatMap((index) => planJobs(files, { index, count: 3 }));
  assert.deepEqual(jobs.map(({ name }) => name).sort(), files);
});

test('CI runs the tests of every guide', () => {
  const guides = readdirSync(join(packageRoot(), 'docs', 'guides')).map((page) => basename(page, '.md'));
  assert.deepEqual(Object.keys(TESTS_BY_GUIDE).sort(), guides.sort());
  const inCi = [...listFiles(SUITES.regular), ...listFiles(SUITES.operations)];
  for (const name of OPERATION_TESTS) assert.ok(inCi.includes(name), `${name} does not exist`);
  for (const path of Object.values(TESTED_ELSEWHERE))
    assert.ok(
      inCi.some((name) => `${name}.ts`.startsWith(path)),
      `add ${path} to test/runner/operations.ts`,
    );
});
