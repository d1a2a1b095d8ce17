/**
 * Tests in-place page updates of large filters and sketches. The updates must not leak into checkpoints or
 * into copies of the key.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { seededRandom } from '../../src/runtime/random.js';
import { onTheWire } from '../conformance/replicas.js';
import { StateHarness } from './state-harness.js';

const toArgs = (line: string): Buffer[] => line.split(' ').map((arg) => Buffer.from(arg));

/** Applies the commands as one transaction. */
async function write(harness: StateHarness, ...lines: string[]): Promise<string> {
  const bodies = [{ kind: 'atomic', commands: lines.map(toArgs) }] as const;
  const [replies] = await harness.append({
    featureLevel: FEATURE_LEVEL,
    timeMs: 1,
    seedHigh: 1,
    seedLow: 1,
    bodies,
  });
  return replies!.join('');
}

/** Returns a harness with a paged sketch that has not been checkpointed. */
async function harnessWithSketch(): Promise<StateHarness> {
  const harness = new StateHarness(seededRandom(1), undefined, onTheWire(2));
  await harness.open();
  await write(harness, 'cms.initbydim k 3000 3', 'cms.incrby k x 1');
  await write(harness, 'cms.incrby k x 1');
  return harness;
}

test('increments made during a checkpoint are counted once after a crash', async () => {
  const harness = await harnessWithSketch();
  const round = harness.checkpointer.runRound();
  await write(harness, 'cms.incrby k x 1');
  await write(harness, 'cms.incrby k x 1');
  await harness.tasks.until(round);
  assert.ok(harness.durableIndex < harness.appliedIndex, 'the log extends past the checkpoint');
  await harness.restart(true);
  assert.equal(await harness.readArgv(toArgs('cms.query k x')), '*1\r\n:4\r\n');
});

test('a copied sketch and its original are incremented independently', async () => {
  const harness = await harnessWithSketch();
  await write(harness, 'cms.incrby k x 1', 'copy k k2', 'cms.incrby k x 1');
  await write(harness, 'copy k k3');
  await write(harness, 'cms.incrby k x 1');
  await write(harness, 'cms.incrby k3 x 10');
  const counts = await Promise.all(
    ['k', 'k2', 'k3'].map((key) => harness.readArgv(toArgs(`cms.query ${key} x`))),
  );
  assert.deepEqual(counts, ['*1\r\n:5\r\n', '*1\r\n:3\r\n', '*1\r\n:14\r\n']);
});

test('a checkpointed page is changed without a copy, and the next checkpoint writes it', async () => {
  const harness = await harnessWithSketch();
  await harness.tasks.until(harness.checkpointer.runRound());
  const { allocUnsafeSlow } = Buffer;
  let copies = 0;
  Buffer.allocUnsafeSlow = (size) => {
    if (size === harness.state.options.limits.pageBytesTarget) copies++;
    return allocUnsafeSlow(size);
  };
  await write(harness, 'cms.incrby k x 1').finally(() => Object.assign(Buffer, { allocUnsafeSlow }));
  assert.equal(copies, 0);
  assert.ok(harness.state.buffer.active.pages.bytes > 0, 'the pages count as dirty');
  await harness.tasks.until(harness.checkpointer.runRound());
  assert.equal(harness.durableIndex, harness.appliedIndex);
  await harness.restart(true);
  assert.equal(await harness.readArgv(toArgs('cms.query k x')), '*1\r\n:3\r\n');
});
