/**
 * Checks that stream commands do not use IDs as keys of a built-in `Map` or `Set`. V8 hashes only the low 64
 * bits of a bigint, so IDs with equal sequence numbers would make these commands quadratic. The complexity
 * tests cannot detect that, because the work happens inside V8.
 */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { seededRandom } from '../../src/runtime/random.js';
import { onTheWire } from '../conformance/replicas.js';
import { StateHarness } from '../slot/state-harness.js';

const COUNT = 150;
const IDS = Array.from({ length: COUNT }, (_, i) => `${i + 1}-0`);
const ALL = IDS.join(' ');

async function write(harness: StateHarness, ...lines: readonly string[]): Promise<string> {
  const commands = lines.map((line) => line.split(' ').map((arg) => Buffer.from(arg)));
  const bodies = [{ kind: 'pipelined', commands }] as const;
  const entry = { featureLevel: FEATURE_LEVEL, timeMs: 1, seedHigh: 1, seedLow: 1, bodies };
  return (await harness.append(entry))[0]!.at(-1)!;
}

/** Runs the command, and counts the bigints of more than 64 bits that it adds to maps and sets. */
async function countWideKeys(t: TestContext, harness: StateHarness, line: string) {
  const [set, add] = [Map.prototype.set, Set.prototype.add];
  let wideKeys = 0;
  const count = (key: unknown): void => {
    if (typeof key === 'bigint' && key >> 64n !== 0n) wideKeys++;
  };
  const restore = (): void => {
    Map.prototype.set = set;
    Set.prototype.add = add;
  };
  t.after(restore);
  Map.prototype.set = function (key, value) {
    count(key);
    return set.call(this, key, value);
  };
  Set.prototype.add = function (value) {
    count(value);
    return add.call(this, value);
  };
  const reply = await write(harness, line);
  restore();
  return { reply, wideKeys };
}

const CASES: readonly [line: string, replyStart: string][] = [
  ['xreadgroup group new c streams k >', '*1'],
  ['xreadgroup group read c streams k 0', '*1'],
  [`xack k read ${ALL} ${ALL}`, `:${COUNT}`],
  [`xclaim k read d 0 ${ALL}`, `*${COUNT}`],
  [`xnack k read fail ids ${COUNT} ${ALL}`, `:${COUNT}`],
  [`xackdel k read ids ${COUNT} ${ALL}`, `*${COUNT}`],
  [`xdel k ${ALL} ${ALL}`, `:${COUNT}`],
  ['xtrim k maxlen 0 delref', `:${COUNT}`],
  ['xgroup delconsumer k read c', `:${COUNT}`],
  ["eval return(redis.call('restore','r',0,redis.call('dump','k'))) 2 k r", '+OK'],
];

for (const [line, replyStart] of CASES) {
  test(`IDs are not hashed as bigints: ${line.slice(0, 30)}`, async (t) => {
    const harness = new StateHarness(seededRandom(1), undefined, onTheWire(2));
    await harness.open();
    await write(harness, ...IDS.map((id) => `xadd k ${id} f v`));
    await write(
      harness,
      'xgroup create k new 0',
      'xgroup create k read 0',
      'xreadgroup group read c streams k >',
    );
    const { reply, wideKeys } = await countWideKeys(t, harness, line);
    assert.equal(reply.split('\r\n')[0], replyStart);
    assert.equal(wideKeys, 0);
  });
}
