/** Runs the test suite of Redis 7.2.0 against three nodes. No file may have fewer passes than `redis-suite-passes.json` says. */
import assert from 'node:assert/strict';
import { cpSync, mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { findProgram, run } from '../../testkit/child.js';
import { findCondaProgram } from '../../testkit/conda.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { clusterForTest } from '../../testkit/fixtures.js';

const HERE = join(packageRoot(), 'test', 'release');
const PASSES: Record<string, number> = JSON.parse(
  readFileSync(join(HERE, 'redis-suite-passes.json'), 'utf8'),
);
const OPTIONS = [
  '--tags',
  '-needs:debug -needs:repl -needs:save -needs:config-maxmemory -needs:reset -large-memory -slow',
  '--ignore-encoding',
  '--ignore-digest',
  '--no-latency',
];
/** These tests are not counted, because their results depend on chance. */
const UNRELIABLE_TESTS = [
  // They need a garbage collection within five seconds.
  'UNLINK can reclaim memory in background',
  'FLUSHDB ASYNC can reclaim memory in background',
];
const HIGHEST_DATABASE = 10;
const FILE_TIMEOUT_MS = 1_200_000;

const checkout = process.env.TALUS_TEST_REDIS_SOURCE;
const cli = findCondaProgram('redis-server-8.8', 'redis-cli');

test("Redis' own tests", async (context) => {
  if (checkout === undefined) return context.skip('set TALUS_TEST_REDIS_SOURCE to a checkout of Redis 7.2.0');
  if (findProgram('tclsh') === undefined) return context.skip('tclsh 8.6 is not installed');
  if ('reasonMissing' in cli) return context.skip(cli.reasonMissing);
  const cwd = temporaryDirectory(context);
  cpSync(join(checkout, 'tests'), join(cwd, 'tests'), { recursive: true });
  for (const directory of ['src', 'tests/tmp']) mkdirSync(join(cwd, directory), { recursive: true });
  symlinkSync(cli.program, join(cwd, 'src', 'redis-cli'));
  const cluster = await clusterForTest(context);
  for (let database = 1; database <= HIGHEST_DATABASE; database++)
    await cluster.talusOutput('table', 'create', `db${database}`, '--slots', '1');

  for (const [file, minimum] of Object.entries(PASSES))
    await context.test(file, async (subtest) => {
      const log = join(cwd, `${file.replaceAll('/', '-')}.tsv`);
      const args = [
        join(HERE, 'tolerant.tcl'),
        log,
        file,
        '--host',
        '127.0.0.1',
        '--port',
        `${cluster.port}`,
        ...OPTIONS,
      ];
      const { code, stderr } = await run('tclsh', args, { cwd, timeoutMs: FILE_TIMEOUT_MS });
      assert.equal(code, 0, stderr);
      const lines = readFileSync(log, 'utf8')
        .split('\n')
        .filter((line) => !UNRELIABLE_TESTS.includes(line.split('\t')[1]!));
      const withResult = (result: string) => lines.filter((line) => line.split('\t')[2] === result);
      const summary = `${withResult('ok').length} passed, and ${minimum} must`;
      subtest.diagnostic(summary);
      assert.ok(withResult('ok').length >= minimum, [summary, ...withResult('failed')].join('\n'));
    });
});
