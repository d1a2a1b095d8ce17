/**
 * Checks the replies that follow Redis 7.4 and 8, and that log entries of the previous feature level keep the
 * replies of their release.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { stateMachine } from '../../src/scripting/state-machine.js';
import { FakeSlot } from '../commands/fake-slot.js';
import { show, splitArgs } from '../commands/harness.js';
import { casesOf, replyScenarios } from './corpus-redis-8.js';
import { overTheWire } from './pair.js';

/**
 * Runs a command as part of a log entry of this level, as a transaction does with reads too, and shows the
 * reply in RESP2.
 */
function applyAt(featureLevel: number, slot: FakeSlot, command: string | readonly string[]): string {
  const argv = typeof command === 'string' ? splitArgs(command) : command.map((word) => Buffer.from(word));
  const txn = slot.begin();
  const { reply, failed } = stateMachine.apply(txn, argv, { ...slot.context(), featureLevel });
  if (!failed) slot.commit(txn);
  return show(overTheWire(reply, 2));
}

const newSlot = (): FakeSlot => new FakeSlot(1_800_000_000_000);

for (const scenario of replyScenarios) {
  test(scenario.title, () => {
    const [current, older] = [newSlot(), newSlot()];
    for (const { line, expected, atLevel6 } of casesOf(scenario)) {
      assert.equal(applyAt(FEATURE_LEVEL, current, line), expected, line);
      assert.equal(applyAt(6, older, line), atLevel6, `${line}, at level 6`);
    }
  });
}

/** The replies of a script at the current level and at level 6. */
function atBothLevels(preparation: readonly string[], script: string): readonly string[] {
  return [FEATURE_LEVEL, 6].map((featureLevel) => {
    const slot = newSlot();
    for (const line of preparation) applyAt(6, slot, line);
    return applyAt(featureLevel, slot, ['eval', script, '1', 'k']);
  });
}

test('scripts get the RESP3 replies of JSON commands by the level of their entry', () => {
  const document = ['json.set k $ {"n":1.5,"s":"x"}'];
  const inResp3 = (call: string) =>
    atBothLevels(document, `redis.setresp(3) return type(redis.call(${call}))`);
  assert.deepEqual(inResp3("'json.numincrby', 'k', '.n', 1"), ['"table"', '"string"']);
  assert.deepEqual(inResp3("'json.resp', 'k', '.n'"), ['"table"', '"string"']);
  const raised = atBothLevels(
    document,
    "return (pcall(redis.call, 'json.numincrby', 'k', '.s', 1)) and 1 or 0",
  );
  assert.deepEqual(raised, [':0', ':0'], 'a path without a number is still an error in RESP2');
});

test('DUMP in a script caps field expiries by the level of its entry', () => {
  const copy = `redis.call('restore', 'k', 0, redis.call('dump', 'k'), 'replace')
    return redis.call('hpexpiretime', 'k', 'fields', 1, 'f')`;
  assert.deepEqual(atBothLevels(['hset k f v', 'hexpireat k 1800000000000 fields 1 f'], copy), [
    `[:${2 ** 46 - 1}]`,
    '[:1800000000000000]',
  ]);
});

test('os.clock counts the work of the script, and so is the same in every run', () => {
  const script =
    'local start = os.clock() while os.clock() - start < 0.001 do end return tostring(os.clock())';
  const [first, second] = [1, 2].map(() => applyAt(FEATURE_LEVEL, newSlot(), ['eval', script, '0']));
  assert.equal(first, second);
  assert.match(first!, /^"0\.001\d*"$/);
});

test('a library is loaded with the version of the entry that calls it, whichever entry loaded it first', () => {
  const slot = newSlot();
  const code =
    "#!lua name=lib\nredis.register_function('v' .. redis.REDIS_VERSION_NUM, function() return 1 end)";
  assert.equal(applyAt(6, slot, ['function', 'load', code]), '"lib"');
  for (const featureLevel of [6, FEATURE_LEVEL, 6]) {
    const found = [0x070206, 0x070401].filter(
      (version) => applyAt(featureLevel, slot, `fcall v${version} 0`) === ':1',
    );
    assert.deepEqual(found, [featureLevel === 6 ? 0x070206 : 0x070401]);
  }
});
