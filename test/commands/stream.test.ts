/**
 * Tests stream behavior that cannot be compared with a real Redis: IDs from the slot clock, and the cost of
 * operations on a large stream.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../src/runtime/random.js';
import { BODY_LIMITS } from '../../src/slot/model/value-body.js';
import { CHECKPOINT, StateHarness } from '../slot/state-harness.js';
import { FakeSlot } from './fake-slot.js';
import { run, show, splitArgs } from './harness.js';
import { withTextReplies } from './text-machine.js';

const NOW_MS = 1_700_000_000_000;

test('IDs use slot time, and the sequence number increases if the time stands still or goes back', () => {
  const slot = new FakeSlot(NOW_MS);
  assert.equal(run(slot, 'xadd s * a 1'), `"${NOW_MS}-0"`);
  assert.equal(run(slot, 'xadd s * a 1'), `"${NOW_MS}-1"`);
  slot.nowMs -= 5000;
  assert.equal(run(slot, 'xadd s * a 1'), `"${NOW_MS}-2"`);
  slot.nowMs += 5001;
  assert.equal(run(slot, 'xadd s * a 1'), `"${NOW_MS + 1}-0"`);
  assert.equal(run(slot, `xadd s ${NOW_MS + 1}-* a 1`), `"${NOW_MS + 1}-1"`);
});

const machine = withTextReplies(show);

const ENTRIES = 100_000;
const ENTRIES_AT_ONCE = 2000;
/** One load for the record, and two per tree level: one for each end of a range. */
const LOADS_MAX = 12;

test('trimming or reading a stream of 100,000 entries needs few page loads', async () => {
  const harness = new StateHarness(seededRandom(1), BODY_LIMITS, machine);
  await harness.open(CHECKPOINT);
  const runAll = async (lines: readonly string[]): Promise<readonly string[]> => {
    const bodies = lines.map((line) => ({ kind: 'pipelined' as const, commands: [splitArgs(line)] }));
    const replies = await harness.append({
      featureLevel: 1,
      timeMs: NOW_MS,
      seedHigh: 1,
      seedLow: 1,
      bodies,
    });
    return (replies as readonly (readonly string[])[]).map(([reply]) => reply!);
  };
  for (let from = 1; from <= ENTRIES; from += ENTRIES_AT_ONCE) {
    await runAll(Array.from({ length: ENTRIES_AT_ONCE }, (_, at) => `xadd s ${from + at} f ${from + at}`));
  }
  const expected: readonly (readonly [string, string])[] = [
    ['xlen s', `:${ENTRIES}`],
    ['xrange s 50000 + count 1', '[["50000-0", ["f", "50000"]]]'],
    ['xread count 1 streams s 70000', '[("s", [["70001-0", ["f", "70001"]]])]'],
    ['xtrim s maxlen 99000', ':1000'],
    ['xtrim s minid 1501', ':500'],
    ['xadd s maxlen 98000 200000 f last', '"200000-0"'],
    ['xrange s - + count 1', '[["2002-0", ["f", "2002"]]]'],
    ['xrevrange s 60000 - count 1', '[["60000-0", ["f", "60000"]]]'],
    ['xdel s 60000 60000 1', ':1'],
    ['xlen s', ':97999'],
  ];
  for (const [line, reply] of expected) {
    await harness.tasks.until(harness.checkpointer.runRound());
    harness.state.evict(0);
    const before = harness.faults;
    assert.deepEqual(await runAll([line]), [reply], line);
    assert.ok(harness.faults - before <= LOADS_MAX, `${harness.faults - before} loads for ${line}`);
  }
});
