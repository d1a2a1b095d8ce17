/**
 * Tests the execution of entries on a slot state: page faults, failing commands, atomic batches, clears and
 * expiry.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../src/runtime/random.js';
import { EntryExecution } from '../../src/slot/apply/entry-execution.js';
import { decodeEntry, encodeEntry } from '../../src/slot/model/log-entry.js';
import type { CommandBatch } from '../../src/slot/model/request-body.js';
import { toKeyRecord } from '../../src/slot/state/pool/cached-record.js';
import { LoadProgress } from '../../src/slot/state/scan/scan-index-loader.js';
import { ReadView } from '../../src/slot/state/view.js';
import { WriteTxn } from '../../src/slot/state/write-txn.js';
import { runOrFault, StateHarness } from './state-harness.js';
import { argv, tinyMachine } from './tiny-machine.js';

const pipelined = (...lines: string[]): CommandBatch => ({ kind: 'pipelined', commands: lines.map(argv) });
const atomic = (...lines: string[]): CommandBatch => ({ kind: 'atomic', commands: lines.map(argv) });
const entry = (timeMs: number, ...bodies: CommandBatch[]) => ({
  featureLevel: 1,
  timeMs,
  seedHigh: 3,
  seedLow: 4,
  bodies,
});

/** Checkpoints the state and evicts all of it from memory. */
async function evictAll(harness: StateHarness): Promise<void> {
  await harness.tasks.until(harness.checkpointer.runRound());
  harness.state.evict(0);
}

async function openHarness(): Promise<StateHarness> {
  const harness = new StateHarness(seededRandom(1));
  await harness.open();
  return harness;
}

test('an atomic batch that faults publishes nothing, while completed pipelined commands stay applied', async () => {
  const harness = await openHarness();
  await harness.append(entry(1, pipelined('set a 1', 'set b 2')));
  await evictAll(harness);
  // The range that the scan needs is not prefetched, so the atomic batch faults after its first write.
  const data = encodeEntry(entry(2, pipelined('set a 10'), atomic('set a 11', 'scan 0 10', 'del b')));
  const run = new EntryExecution(harness.state, tinyMachine, decodeEntry(data), 2);
  assert.ok(run.resume()?.every(({ kind }) => kind === 'record'));
  await harness.tasks.until(harness.state.load([Buffer.from('a'), Buffer.from('b')]));
  assert.equal(run.resume()?.[0]?.kind, 'range');
  assert.equal(harness.state.keys, 2);
  const inMemory = harness.state.find('a');
  assert.ok(inMemory !== undefined && inMemory !== 'absent');
  const record = toKeyRecord(inMemory.record!);
  assert.equal(record.kind === 'string' && String(record.value), '10');
});

test('replies, random numbers and writes are the same with and without page faults', async () => {
  const bodies = [
    pipelined('roll a'),
    atomic('roll b', 'boom a', 'roll c', 'scan 0 99', 'size'),
    pipelined('both b c x', 'del a'),
  ];
  const [warm, evicted] = [await openHarness(), await openHarness()];
  for (const harness of [warm, evicted])
    await harness.append(entry(1, pipelined('set a 1', 'set b 2', 'set c 3')));
  await evictAll(evicted);
  warm.faults = 0;
  evicted.faults = 0;
  const replies = [await warm.append(entry(2, ...bodies)), await evicted.append(entry(2, ...bodies))];
  assert.deepEqual(replies[1], replies[0]);
  assert.ok(evicted.faults > warm.faults);
  for (const line of ['get a', 'get b', 'get c', 'size', 'scan 0 99'])
    assert.equal(await evicted.read(line), await warm.read(line));
});

test("random numbers depend only on the command's position in the entry", async () => {
  const harness = await openHarness();
  const [first, second] = await harness.append(entry(1, pipelined('roll a'), atomic('roll b', 'roll c')));
  assert.equal(new Set([...first!, ...second!]).size, 3);
  const other = await openHarness();
  const again = await other.append(entry(1, pipelined('set a 0'), atomic('boom b', 'roll c')));
  assert.equal(again[1]![1], second![1]);
});

test("a failing command's changes are discarded, and the rest of its atomic batch is applied", async () => {
  const harness = await openHarness();
  const replies = await harness.append(
    entry(1, pipelined('set a 1'), pipelined('boom a'), atomic('set b 1', 'boom b', 'set c 1')),
  );
  assert.deepEqual(replies, [['ok'], ['failed: on purpose'], ['ok', 'failed: on purpose', 'ok']]);
  assert.deepEqual(
    [await harness.read('get a'), await harness.read('get b'), await harness.read('size')],
    ['1@never', '1@never', '3'],
  );
});

test('after a clear, the rest of the batch sees an empty slot, and its writes persist', async () => {
  const harness = await openHarness();
  await harness.append(entry(1, pipelined('set a 1', 'set b 2')));
  await evictAll(harness);
  const [replies] = await harness.append(
    entry(2, atomic('clear', 'scan 0 99', 'get a', 'size', 'set c 3', 'scan 0 99', 'size')),
  );
  assert.deepEqual(replies, ['ok', 'end: ', '(none)', '0', 'ok', 'end: c', '1']);
  assert.equal(await harness.read('scan 0 99'), 'end: c');
});

test('a scan within an entry loads and removes cold expired keys', async () => {
  const harness = await openHarness();
  const names = Array.from({ length: 1200 }, (_, i) => `k${i}`);
  await harness.append(
    entry(1, pipelined(...names.flatMap((name) => [`set ${name} v`, `expire ${name} 50`]), 'set stays v')),
  );
  await evictAll(harness);
  const [replies] = await harness.append(entry(60, atomic('scan 0 5000', 'size')));
  assert.deepEqual(replies, ['end: stays', '1']);
  assert.equal(harness.state.keys, 1);
});

test('a logged scan from a position that only some replicas know leaves expired keys in place', async () => {
  const harness = await openHarness();
  await harness.append(entry(1, pipelined('set k v', 'expire k 50')));
  const sizeAfterScan = (isLocal: boolean): number => {
    const txn = new WriteTxn(harness.state, 60, new LoadProgress(), { index: 2, allocated: 0 });
    assert.deepEqual(txn.scan({ from: 0, count: 10, isLocal }).keys, []);
    return txn.size();
  };
  // This read loads the scan index.
  await harness.read('scan 0 10');
  assert.deepEqual([sizeAfterScan(true), sizeAfterScan(false)], [1, 0]);
});

test('a read requests a clock entry before it reports a newly expired key', async () => {
  const harness = await openHarness();
  await harness.append(entry(1, pipelined('set a 1', 'expire a 50', 'set b 2')));
  const view = (nowMs: number): ReadView => new ReadView(harness.state, nowMs, {}, 0);
  const reads = ['get a', 'size'];
  for (const line of reads) {
    assert.equal(
      typeof runOrFault(() => tinyMachine.read(view(49), argv(line), { nowMs: 49, random: seededRandom(1) })),
      'string',
    );
    assert.deepEqual(
      runOrFault(() => tinyMachine.read(view(50), argv(line), { nowMs: 50, random: seededRandom(1) })),
      [{ kind: 'clock', untilMs: 50 }],
    );
  }
  assert.equal(await harness.read('get b', 50), '2@never');
  await harness.append(entry(50));
  assert.deepEqual([await harness.read('get a', 50), await harness.read('size', 50)], ['(none)', '1']);
});

test('DBSIZE needs no clock entry for an expiry that was removed', async () => {
  const harness = await openHarness();
  await harness.append(entry(1, pipelined('set a 1', 'expire a 50', 'set a 2')));
  assert.equal(await harness.read('size', 1000), '1');
});

test('prefetched keys are requested in one load', async () => {
  const harness = await openHarness();
  await harness.append(entry(1, pipelined('set a 1', 'set b 2', 'set c 3')));
  await evictAll(harness);
  const view = new ReadView(harness.state, 1, {}, 0);
  const keys = ['a', 'b', 'missing'].map((name) => Buffer.from(name));
  const needs = runOrFault(() => {
    view.prefetch(keys);
    return 'nothing missing';
  });
  assert.deepEqual(
    needs,
    keys.map((key) => ({ kind: 'record', key })),
  );
});
