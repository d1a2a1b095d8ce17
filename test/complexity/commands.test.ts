/** Checks that `commands.long.ts` covers every command, and that it can detect quadratic running time. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { commandTable, lookupCommand } from '../../src/commands/core/command-table.js';
import { KINDS } from './command-cases.js';
import { parseCommands } from './command-scenarios.js';
import { CLUSTER, findQuadraticGrowth, type Scenario } from './complexity.js';
import { buildByCopying, buildInPlace } from './planted.js';
import { StepCounter } from './steps.js';

const SIZE = 50;

/** Commands that are not O(1) but have no test case, each with the reason. */
const EXEMPT: readonly (readonly [names: RegExp, reason: string])[] = [
  [/subscribe$|publish$|^pubsub/, 'crowd-stories.ts'],
  [/^cluster/, 'only available on the cluster port'],
  [/^ft\./, 'coordinated across slots; measured by the search benchmarks'],
  [/^save$/, 'takes no input'],
  [/^sentinel/, 'depends on the number of nodes and slots, not on the input'],
  [/^(evalsha|fcall_ro)/, 'same as EVAL and FCALL'],
  [/^restore/, 'called from scripts, because it needs binary input'],
  [/^json.strappend/, 'its argument contains quotes; same as JSON.SET of the string'],
  [/^(acl.[gs]etuser|config.set|function.restore|module.list|slowlog.reset)$/, 'operator input is short'],
  [/^lcs$/, 'proportional to the product of the lengths, as in Redis'],
  [
    /^(debug|monitor|pfselftest|sync|talus.range|pkr?scanrange)$/,
    'only for special tools or range-partitioned tables',
  ],
];

test('every command that is not O(1) has a test case', () => {
  const lines = Object.values(KINDS).flatMap(({ fill, calls }) => [fill, ...calls.split('\n')]);
  const called = new Set(
    lines
      .flatMap((line) => parseCommands(line.trim(), 2))
      .map((args) => lookupCommand(args.map((arg) => Buffer.from(arg)))?.name),
  );
  const missing = commandTable
    .flatMap((spec) => spec.subcommands ?? [spec])
    .filter(({ name, complexity }) => !called.has(name) && !complexity.startsWith('O(1)'))
    .filter(({ name }) => !EXEMPT.some(([names]) => names.test(name)));
  assert.deepEqual(
    missing.map(({ name }) => name),
    [],
  );
});

test('a copy inside a loop is detected and reported', async () => {
  const scenario = (name: string, run: (n: number) => void): Scenario => ({
    name,
    run: async (_, n) => run(n),
  });
  const scenarios = [scenario('by copies', buildByCopying), scenario('in place', buildInPlace)];
  const found = await findQuadraticGrowth(
    CLUSTER,
    SIZE,
    scenarios,
    new StepCounter('/test/complexity/planted'),
  );
  assert.equal(found.length, 1, found.join('\n'));
  assert.match(found[0]!, /^by copies: .* copies takes/);
});
