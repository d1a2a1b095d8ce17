/**
 * Tests how `GapWriter` measures unavailability. A gap is measured over all writers of a slot and counts in
 * full, even if it is still ongoing.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { hash14, slotOfHash } from '../../src/slot/model/hash-slot.js';
import { GapWriter, keyOfSlot } from '../../testkit/gap-writer.js';
import { busiestOf, slotsLedBy } from '../../testkit/leaders.js';
import { waitUntil } from '../../testkit/processes.js';
import { FaultyStore } from '../jepsen/faulty-store.js';

const SLOTS = 4;
const ALL_SLOTS = [0, 1, 2, 3];
const OPTIONS = { writers: 1, pauseMs: 1, timeoutMs: 100 };
const SILENCE_MS = 300;

test('every slot accepts writes after one node fails, and the gap equals the outage when all nodes fail', async (t) => {
  const [first, second] = [new FaultyStore('none'), new FaultyStore('none')];
  t.after(() => second.close());
  const address = await second.listen();
  const writer = new GapWriter([await first.listen(), address], SLOTS, OPTIONS);
  const allWrite = (): Promise<boolean> =>
    waitUntil(() => ALL_SLOTS.every((slot) => writer.count(slot) >= 10), 10_000);
  assert.ok(await allWrite());
  first.close();
  writer.mark();
  assert.ok(await allWrite(), 'through the other node');
  assert.match(writer.failures, /ECONN|EOF/);

  second.close();
  await sleep(SILENCE_MS);
  for (const slot of ALL_SLOTS) assert.ok(writer.silenceMs(slot) > SILENCE_MS / 2);
  writer.mark();
  for (const slot of ALL_SLOTS)
    assert.ok(writer.longestGapMs(slot) > SILENCE_MS / 2, 'the gap began before the mark');
  const again = new FaultyStore('none');
  t.after(() => again.close());
  await again.listen(address.port);
  assert.ok(await allWrite());
  for (const slot of ALL_SLOTS)
    assert.ok(writer.longestGapMs(slot) >= SILENCE_MS / 2, 'the gap ended after the mark');
  await writer.stop();
});

test('keyOfSlot returns a key that belongs to the slot', () => {
  for (let slot = 0; slot < 16; slot++) {
    assert.equal(slotOfHash(hash14(Buffer.from(keyOfSlot(slot, 16, 'x'))), 16), slot);
  }
});

test('the busiest node is the one that leads the most slots, and ties go to the first', () => {
  const addresses = ['a:1', 'b:1', 'c:1'];
  assert.equal(busiestOf(['b:1', undefined, 'c:1', 'b:1'], addresses), 2);
  assert.equal(busiestOf(['c:1', 'a:1'], addresses), 1);
  assert.deepEqual(slotsLedBy('b:1', ['b:1', undefined, 'c:1', 'b:1']), [0, 3]);
});
