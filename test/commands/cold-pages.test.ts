/**
 * Commands over values that lie in pages, most of which memory lacks: replies are those of values held whole, and what a command reads
 * of several collections comes together, not one page after the other.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../src/runtime/random.js';
import { randomDocuments } from '../conformance/random-documents.js';
import { randomSequence } from '../conformance/random-sequence.js';
import { randomStreams } from '../conformance/random-streams.js';
import { Cold, LIMITS, NOW_MS } from './cold.js';
import { FakeSlot } from './fake-slot.js';
import { type Argv, execute, show, words } from './harness.js';

const SEEDS = [1, 2];
const COMMANDS_PER_SEED = 400;
/** Its order is that of the whole slot, which the fake has of its own. */
const isOrdered = (argv: Argv): boolean => argv[0]!.toString() !== 'keys';

const SEQUENCES = {
  'any commands': randomSequence,
  'streams and groups': randomStreams,
  documents: randomDocuments,
};

for (const [seed, [what, sequence]] of SEEDS.flatMap((one) =>
  Object.entries(SEQUENCES).map((of) => [one, of] as const),
)) {
  test(`${what} on pages that come and go, seed ${seed}`, async () => {
    const cold = await Cold.open(seed);
    const whole = new FakeSlot(NOW_MS);
    const random = seededRandom(seed, 2);
    let number = 0;
    for (const argv of sequence(seed, COMMANDS_PER_SEED)) {
      number++;
      if (random.below(5) === 0) await cold.cool();
      const line = argv.map((word) => word.toString('latin1')).join(' ');
      const expected = show(execute(whole, argv));
      assert.notEqual(expected, '-ERR internal error', `${number}: ${line}`);
      const reply = await cold.run(argv);
      if (isOrdered(argv)) assert.equal(reply, expected, `${number}: ${line}`);
    }
  });
}

/** The records, then each level of all the trees. */
const LOADS_MAX = 6;

test('the operands of one command are loaded together', async () => {
  const cold = await Cold.open(9, { ...LIMITS, pageBytesTarget: 512 });
  const names = Array.from({ length: 6 }, (_, at) => `s${at}`);
  for (const [at, name] of names.entries()) {
    const members = Array.from({ length: 150 }, (_, i) => String(i * (at + 1)));
    await cold.run(words(`sadd ${name} ${members.join(' ')}`));
    await cold.run(words(`zadd z${name} ${members.map((member) => `1 ${member}`).join(' ')}`));
    await cold.run(words(`set t${name} ${'x'.repeat(500)}`));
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
    await cold.cool();
    const before = cold.home.faults;
    await cold.run(words(line));
    const loads = cold.home.faults - before;
    assert.ok(loads <= LOADS_MAX, `${loads} loads for ${line.slice(0, 30)}`);
  }
});
