/**
 * Tests commands on paged values that are mostly not in memory. The replies must equal those on unpaged
 * values, and the pages of several operands must be loaded together.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../src/runtime/random.js';
import { randomDocuments } from '../conformance/random-documents.js';
import { randomSequence } from '../conformance/random-sequence.js';
import { randomStreams } from '../conformance/random-streams.js';
import { ColdSlot, LIMITS, NOW_MS } from './cold-slot.js';
import { FakeSlot } from './fake-slot.js';
import { type Argv, execute, show, splitArgs } from './harness.js';

const SEEDS = [1, 2];
const COMMANDS_PER_SEED = 400;
/** KEYS replies in the slot's key order, which differs in the fake slot. */
const isOrdered = (argv: Argv): boolean => argv[0]!.toString() !== 'keys';

const SEQUENCES = {
  'any commands': randomSequence,
  'streams and groups': randomStreams,
  documents: randomDocuments,
};

for (const [seed, [what, sequence]] of SEEDS.flatMap((one) =>
  Object.entries(SEQUENCES).map((of) => [one, of] as const),
)) {
  test(`${what} give the same replies when pages are evicted, seed ${seed}`, async () => {
    const cold = await ColdSlot.open(seed);
    const model = new FakeSlot(NOW_MS);
    const random = seededRandom(seed, 2);
    let number = 0;
    for (const argv of sequence(seed, COMMANDS_PER_SEED)) {
      number++;
      if (random.below(5) === 0) await cold.evictAll();
      const line = argv.map((arg) => arg.toString('latin1')).join(' ');
      const expected = show(execute(model, argv));
      assert.notEqual(expected, '-ERR internal error', `${number}: ${line}`);
      const reply = await cold.run(argv);
      if (isOrdered(argv)) assert.equal(reply, expected, `${number}: ${line}`);
    }
  });
}

/** One load for the records, and one for each level of all trees together. */
const LOADS_MAX = 6;

test('the operands of one command are loaded together', async () => {
  const cold = await ColdSlot.open(9, { ...LIMITS, pageBytesTarget: 512 });
  const names = Array.from({ length: 6 }, (_, at) => `s${at}`);
  for (const [at, name] of names.entries()) {
    const members = Array.from({ length: 150 }, (_, i) => String(i * (at + 1)));
    await cold.run(splitArgs(`sadd ${name} ${members.join(' ')}`));
    await cold.run(splitArgs(`zadd z${name} ${members.map((member) => `1 ${member}`).join(' ')}`));
    await cold.run(splitArgs(`set t${name} ${'x'.repeat(500)}`));
  }
  const all = (prefix: string) => names.map((name) => prefix + name).join(' ');
  const lines = [
    `sunion ${all('')}`,
    `sunionstore d ${all('')}`,
    `zunion 6 ${all('z')}`,
    `zunionstore d 6 ${all('z')}`,
    `bitop or d ${all('t')}`,
    `sinter s0 s1`,
    `sdiff s1 s0`,
    `sort s3 by ts* get # desc`,
  ];
  for (const line of lines) {
    await cold.evictAll();
    const before = cold.harness.faults;
    await cold.run(splitArgs(line));
    const loads = cold.harness.faults - before;
    assert.ok(loads <= LOADS_MAX, `${loads} loads for ${line.slice(0, 30)}`);
  }
});
