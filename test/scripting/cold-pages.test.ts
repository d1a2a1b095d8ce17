/**
 * Runs scripts with many commands on a real slot state that is mostly evicted. However often a script
 * restarts after a page fault, its effects must apply exactly once, and a failed command inside it must leave
 * no effect.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../src/runtime/random.js';
import { ColdSlot, NOW_MS } from '../commands/cold-slot.js';
import { FakeSlot } from '../commands/fake-slot.js';
import { type Argv, execute, show, splitArgs } from '../commands/harness.js';
import { randomSequence } from '../conformance/random-sequence.js';

const COMMANDS_PER_SEED = 400;
/** ARGV holds, for each command, its argument count followed by its arguments. */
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
  return [...['eval', RUN_ALL, '0'].map((arg) => Buffer.from(arg)), ...counted];
}

for (const seed of [1, 2, 3]) {
  test(`random commands in scripts match the in-memory model (seed ${seed})`, async () => {
    const cold = await ColdSlot.open(seed);
    const model = new FakeSlot(NOW_MS);
    const random = seededRandom(seed, 3);
    // The order of the reply to KEYS is unspecified.
    const commands = [...randomSequence(seed, COMMANDS_PER_SEED)].filter(([name]) => String(name) !== 'keys');
    while (commands.length > 0) {
      const script = scriptOf(commands.splice(0, 1 + random.below(12)));
      if (random.below(2) === 0) await cold.evictAll();
      assert.equal(await cold.run(script), show(execute(model, script)), script.join(' '));
    }
    assert.equal(await cold.run(splitArgs('dbsize')), show(execute(model, splitArgs('dbsize'))));
  });
}
