/**
 * Tests that a command that will block the event loop is announced, and starts only after the announcement
 * has been sent.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeDumpPayload } from '../../src/rdb/dump-payload.js';
import type { Value } from '../../src/rdb/value.js';
import { writeValue } from '../../src/rdb/write-value.js';
import { stateMachine } from '../../src/scripting/state-machine.js';
import { STALL_MS_MAX, StallAnnouncer } from '../../src/slot/model/long-running-commands.js';
import { splitArgs } from '../commands/harness.js';

const batch = (kind: 'pipelined' | 'atomic', ...lengths: number[]) => ({
  kind,
  commands: lengths.map((length) => new Array<Buffer>(length).fill(Buffer.from('a'))),
});

test('small commands start without an announcement, however many an entry has', () => {
  const announced: number[] = [];
  const announcer = new StallAnnouncer({
    shouldYield: () => false,
    announceStall: (ms) => announced.push(ms),
  });
  const many = batch('pipelined', ...new Array<number>(5000).fill(100));
  assert.equal(announcer.mustWait(0, many), false);
  assert.deepEqual(announced, []);
  assert.equal(
    announcer.mustWait(1, { ...many, kind: 'atomic' }),
    true,
    'an atomic batch counts as one large command',
  );
});

test('a large command is announced once and waits two loop iterations', () => {
  const announced: number[] = [];
  const announcer = new StallAnnouncer({
    shouldYield: () => false,
    announceStall: (ms) => announced.push(ms),
  });
  const large = batch('pipelined', 3, 100_000);
  const waits = [1, 2, 3].map(() => announcer.mustWait(7, large));
  assert.deepEqual([waits, announced.length], [[true, true, false], 1]);
  announcer.mustWait(8, batch('pipelined', 10_000_000));
  assert.equal(announced[1], STALL_MS_MAX);
});

test('the weight of RESTORE is the number of elements in its value', () => {
  const restore = (value: Value): number =>
    stateMachine.weight([...splitArgs('restore k 0'), encodeDumpPayload(writeValue(value))]);
  const elements = Array.from({ length: 300_000 }, (_, i) => Buffer.from(`${i}`));
  assert.equal(restore({ kind: 'set', count: elements.length, elements }), 300_000);
  assert.equal(restore({ kind: 'string', bytes: Buffer.alloc(10_000_000) }), 1);
  assert.equal(stateMachine.weight(splitArgs('sadd k a b')), 4);
});
