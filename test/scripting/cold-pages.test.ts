/**
 * Scripts of many commands over a real slot's state, most of which memory lacks: however often a script begins anew, it does all of it
 * once, and of a command that fails inside nothing is left.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../src/runtime/random.js';
import { Cold, NOW_MS } from '../commands/cold.js';
import { FakeSlot } from '../commands/fake-slot.js';
import { type Argv, execute, show, words } from '../commands/harness.js';
import { randomSequence } from '../conformance/random-sequence.js';

const COMMANDS_PER_SEED = 400;
/** ARGV: of each command how many words it has, and the words. */
const RUN_ALL = `
  local replies, at = {}, 1
  while at <= #ARGV do
    local count = tonumber(ARGV[at])
    replies[#replies + 1] = redis.pcall(unpack(ARGV, at + 1, at + count)) or 'nil'
    at = at + count + 1
  end
  return replies`;

function scriptOf(commands: readonly Argv[]): Argv {
  const counted = commands.flatMap((argv) => [Buffer.from(String(argv.length)), ...argv]);
  return [...['eval', RUN_ALL, '0'].map((word) => Buffer.from(word)), ...counted];
}

for (const seed of [1, 2, 3]) {
  test(`any commands in scripts, seed ${seed}`, async () => {
    const cold = await Cold.open(seed);
    const whole = new FakeSlot(NOW_MS);
    const random = seededRandom(seed, 3);
    // KEYS answers in an order of its own.
    const commands = [...randomSequence(seed, COMMANDS_PER_SEED)].filter(([name]) => String(name) !== 'keys');
    while (commands.length > 0) {
      const script = scriptOf(commands.splice(0, 1 + random.below(12)));
      if (random.below(2) === 0) await cold.cool();
      assert.equal(await cold.run(script), show(execute(whole, script)), script.join(' '));
    }
    assert.equal(await cold.run(words('dbsize')), show(execute(whole, words('dbsize'))));
  });
}
