/** No command's work grows with the square of what it is given, or of what its keys hold. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { commandTable, lookupCommand } from '../../src/commands/core/command-table.js';
import { callScenarios, commandsOf } from './call-stories.js';
import { KINDS } from './calls.js';
import { CLUSTER, type Scenario, tooSteep } from './growth.js';
import { joinedByCopies, joinedInPlace } from './planted.js';
import { StepCounter } from './steps.js';

/** The long form has more. */
const PARTS = Number(process.env.TALUS_GROWTH_PARTS ?? 50);

/** Of commands that do more for more parts, those that aren't among the calls. */
const ELSEWHERE: readonly (readonly [names: RegExp, reason: string])[] = [
  [/subscribe$|publish$|^pubsub/, 'crowd-stories.ts'],
  [/^cluster/, 'of the cluster port'],
  [/^(evalsha|fcall_ro)/, 'as EVAL and FCALL'],
  [/^restore/, 'by scripts, for it needs bytes'],
  [/^json.strappend/, 'its argument has quotes; as JSON.SET of the string'],
  [
    /^(acl.[gs]etuser|config.set|function.restore|module.list|slowlog.reset)$/,
    'of what operators write, which is short',
  ],
  [/^lcs$/, 'the product of its lengths, as in Redis'],
  [/^(debug|monitor|pfselftest|sync|talus.range)$/, 'for programs of their own, or for a table by range'],
];

test('every command whose cost grows is called', () => {
  const lines = Object.values(KINDS).flatMap(({ fill, calls }) => [fill, ...calls.split('\n')]);
  const called = new Set(
    lines
      .flatMap((line) => commandsOf(line.trim(), 2))
      .map((words) => lookupCommand(words.map((word) => Buffer.from(word)))?.name),
  );
  const missing = commandTable
    .flatMap((row) => row.subcommands ?? [row])
    .filter(({ name, complexity }) => !called.has(name) && !complexity.startsWith('O(1)'))
    .filter(({ name }) => !ELSEWHERE.some(([names]) => names.test(name)));
  assert.deepEqual(
    missing.map(({ name }) => name),
    [],
  );
});

test('a copy inside a loop is found, and named', async () => {
  const scenario = (name: string, run: (n: number) => void): Scenario => ({
    name,
    tell: async (_, n) => run(n),
  });
  const scenarios = [scenario('by copies', joinedByCopies), scenario('in place', joinedInPlace)];
  const found = await tooSteep(CLUSTER, PARTS, scenarios, new StepCounter('/test/growth/planted'));
  assert.equal(found.length, 1, found.join('\n'));
  assert.match(found[0]!, /^by copies: .* copies takes/);
});

for (const kind of Object.keys(KINDS)) {
  test(`calls on ${kind}`, async () => {
    assert.deepEqual(await tooSteep(CLUSTER, PARTS, [...callScenarios([kind])]), []);
  });
}
