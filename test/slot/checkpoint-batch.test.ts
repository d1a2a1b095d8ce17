/**
 * Tests checkpoints of entries that are larger than one batch. Every batch must stay within the size limit. A
 * power loss after any batch must leave the old or the new state, from which log replay continues, and no
 * rows may leak.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../src/runtime/random.js';
import { readStoredStates } from '../../src/slot/checkpoint/stored-states.js';
import { stateRange } from '../../src/slot/model/key-encoding.js';
import type { BodyLimits } from '../../src/slot/model/value-body.js';
import { ROW_LAYOUT } from '../../src/slot/state/row-layout.js';
import type { WriteOptions } from '../../src/storage/engine/engine.js';
import { readAllRows } from '../../src/storage/engine/rows.js';
import { show } from '../commands/harness.js';
import { withTextReplies } from '../commands/text-machine.js';
import { assertNoLeakedRows } from './leak-check.js';
import { CHECKPOINT, StateHarness } from './state-harness.js';

const LIMITS: BodyLimits = {
  inlineEntriesMax: 4,
  inlineBytesMax: 100,
  pageBytesTarget: 128,
  stringBytesMax: 100,
  chunkBytes: 64,
};
const BATCH_BYTES = 4000;
const SETTINGS = { ...CHECKPOINT, checkpointBytesMax: BATCH_BYTES, slotDirtyBytesMax: BATCH_BYTES };
/** Allowance for one page, its key, and the other rows of the final batch that switches the root. */
const SLACK_BYTES = 600;

const testMachine = withTextReplies(show);

const members = (from: number, count: number): string =>
  Array.from({ length: count }, (_, i) => `${from + i} member${from + i}`).join(' ');

/**
 * Each scenario has a setup command, a command that is larger than a batch, and commands that follow before
 * the next checkpoint.
 */
const SCENARIOS: readonly (readonly [name: string, ...lines: string[]])[] = [
  ['COPY', `zadd z ${members(0, 300)}`, 'copy z y', 'zrem y member7', 'zadd y 5.5 new'],
  ['COPY followed by DEL', `zadd z ${members(0, 300)}`, 'copy z y', 'del y', 'set y v'],
  [
    'growth',
    `zadd z ${members(0, 100)}`,
    `zadd z ${members(1000, 300)}`,
    'zremrangebyrank z 90 250',
    'zcard z',
  ],
  [
    'a long string',
    'set t short',
    `set t ${'x'.repeat(9000)}`,
    'setrange t 5000 mid',
    `append t ${'y'.repeat(80)}`,
  ],
  ['APPEND', `set t ${'x'.repeat(500)}`, `append t ${'y'.repeat(9000)}`, 'setrange t 100 mid', 'copy t z'],
  ['SETRANGE past the end', `set t ${'x'.repeat(150)}`, 'setrange t 9000 end', 'append t more', 'rename t z'],
];
const READS = ['zrange z 0 -1 withscores', 'zrange y 0 -1 withscores', 'get t', 'get z', 'get y'];

for (const [name, before, large, ...after] of SCENARIOS) {
  test(`${name}: batches stay within the size limit, and a power loss after any of them is safe`, async () => {
    const uninterrupted = await run(before!, large!, after, Number.POSITIVE_INFINITY);
    assert.ok(uninterrupted.batches.length > 2, `${uninterrupted.batches.length} batches`);
    for (const bytes of uninterrupted.batches)
      assert.ok(bytes <= BATCH_BYTES + SLACK_BYTES, `a batch of ${bytes} bytes`);
    for (let crashAfter = 0; crashAfter <= uninterrupted.batches.length; crashAfter++) {
      const crashed = await run(before!, large!, after, crashAfter);
      assert.deepEqual(crashed.contents, uninterrupted.contents, `power loss after ${crashAfter} batches`);
    }
  });
}

test('a partially written state is garbage collected after a power loss, even if its entries are never replayed', async () => {
  for (let crashAfter = 1; ; crashAfter++) {
    const harness = new StateHarness(seededRandom(crashAfter), LIMITS, testMachine);
    await harness.open(SETTINGS);
    await append(harness, `zadd z ${members(0, 300)}`);
    const batches = recordBatchSizes(harness);
    void harness.checkpointer.runRound();
    for (let draws = 0; batches.length < crashAfter && draws < 1000; draws++) await harness.tasks.runOne();
    if (batches.length < crashAfter) return;
    // Simulate a snapshot from another replica that replaces the log.
    harness.log.length = 0;
    harness.appliedIndex = 0;
    await harness.restart(true, SETTINGS);
    const { byReplica } = await harness.tasks.until(readStoredStates(harness.engine));
    // The root switch was in flight and survived the crash, so the state belongs to the replica.
    if (byReplica.size > 0) return;
    for (let round = 0; round < 3; round++) await harness.collectGarbage();
    const everything = { from: stateRange(1).from, to: Buffer.alloc(5, 0xff) };
    const left = await harness.tasks.until(readAllRows(harness.engine, everything));
    assert.deepEqual(left, [], `power loss after ${crashAfter} batches`);
  }
});

test('a checkpoint that claims to only insert replaces no stored value', async () => {
  const random = seededRandom(1);
  const harness = new StateHarness(random, LIMITS, testMachine);
  await harness.open(SETTINGS);
  const { engine } = harness;
  const write = engine.write.bind(engine);
  let insertedRows = 0;
  engine.write = async (batch, options: WriteOptions) => {
    if (options.isInsertOnly) {
      const keys = [...batch].map(({ key }) => key).filter(ROW_LAYOUT.isSeparable);
      assert.deepEqual((await engine.getMany(keys)).filter(Boolean), []);
      insertedRows += keys.length;
    }
    return write(batch, options);
  };
  const commands = ['set $ v', 'del $', 'del $ $', 'rename $ $', 'copy $ $', 'setrange $ 200 v', 'sadd $ $'];
  for (let step = 0; step < 600; step++) {
    await append(
      harness,
      commands[random.below(commands.length)]!.replaceAll('$', () => `k${random.below(9)}`),
    );
    if (random.below(2) === 0) await harness.tasks.until(harness.checkpointer.runRound());
    if (random.below(4) === 0) harness.state.evict(0);
  }
  assert.ok(insertedRows > 10, `${insertedRows} rows`);
});

/**
 * Runs a scenario, with a power loss after `crashAfter` batches of the large entry's checkpoint have reached
 * the engine.
 */
async function run(
  before: string,
  large: string,
  after: readonly string[],
  crashAfter: number,
): Promise<{ readonly batches: number[]; readonly contents: string[] }> {
  const harness = new StateHarness(seededRandom(3), LIMITS, testMachine);
  await harness.open(SETTINGS);
  await append(harness, before);
  await harness.tasks.until(harness.checkpointer.runRound());
  harness.state.evict(0);
  await append(harness, large);
  const batches = recordBatchSizes(harness);
  const round = harness.checkpointer.runRound();
  if (crashAfter === Number.POSITIVE_INFINITY) {
    await harness.tasks.until(round);
    for (const line of after) await append(harness, line);
  } else {
    for (let draws = 0; batches.length < crashAfter && draws < 10_000; draws++) await harness.tasks.runOne();
    // These commands are logged before the power loss, so they are replayed with the large entry.
    for (const line of after) await append(harness, line);
    await harness.restart(true, SETTINGS);
  }
  const found = [...batches];
  const contents: string[] = [];
  for (const line of READS) contents.push(await harness.read(line));
  await assertNoLeakedRows(harness);
  for (const line of READS) contents.push(await harness.read(line));
  return { batches: found, contents };
}

async function append(harness: StateHarness, line: string): Promise<void> {
  const commands = [line.split(' ').map((arg) => Buffer.from(arg, 'latin1'))];
  await harness.append({
    featureLevel: 1,
    timeMs: 1000,
    seedHigh: 1,
    seedLow: 1,
    bodies: [{ kind: 'pipelined', commands }],
  });
}

/** Returns an array that collects the size of each batch written to the engine from now on. */
function recordBatchSizes(harness: StateHarness): number[] {
  const sizes: number[] = [];
  const write = harness.engine.write.bind(harness.engine);
  harness.engine.write = async (batch, options) => {
    assert.ok(options.sync, 'every batch must be synced, because the root switch refers to earlier batches');
    await write(batch, options);
    let bytes = 0;
    for (const one of batch) bytes += one.key.length + (one.kind === 'put' ? one.value.length : 0);
    sizes.push(bytes);
  };
  return sizes;
}

test('an interrupted checkpoint leaves no page of a sketch that a replay would read too early', async () => {
  const items = Array.from({ length: 40 }, (_, at) => `item${at}`);
  for (let crashAfter = 1; crashAfter <= 2; crashAfter++) {
    const harness = new StateHarness(seededRandom(crashAfter), LIMITS, testMachine);
    await harness.open(SETTINGS);
    await append(harness, 'set k v');
    await harness.tasks.until(harness.checkpointer.runRound());
    await append(harness, 'cms.initbydim sketch 100000 4');
    await append(harness, `cms.incrby sketch ${items.map((item) => `${item} 1`).join(' ')}`);
    const batches = recordBatchSizes(harness);
    void harness.checkpointer.runRound();
    for (let draws = 0; batches.length < crashAfter && draws < 1000; draws++) await harness.tasks.runOne();
    // The replay writes a checkpoint between the two entries, and evicts the sketch.
    const increments = harness.log.pop()!;
    await harness.restart(true, SETTINGS);
    await harness.tasks.until(harness.checkpointer.runRound());
    harness.state.evict(0);
    harness.log.push(increments);
    if (harness.appliedIndex < harness.log.length) await harness.applyNext();
    const counts = await harness.read(`cms.query sketch ${items.join(' ')}`);
    assert.equal(counts, `[${items.map(() => ':1').join(', ')}]`);
  }
});
