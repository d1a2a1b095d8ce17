/** A command that holds up the event loop for long is announced, and begins once the word has left. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeDumpPayload } from '../../src/rdb/dump-payload.js';
import type { Value } from '../../src/rdb/value.js';
import { writeValue } from '../../src/rdb/write-value.js';
import { stateMachine } from '../../src/scripting/state-machine.js';
import { STALL_MS_MAX, StallAnnouncer } from '../../src/slot/model/long-running-commands.js';
import { words } from '../commands/harness.js';

const group = (kind: 'pipelined' | 'atomic', ...lengths: number[]) => ({
  kind,
  commands: lengths.map((length) => new Array<Buffer>(length).fill(Buffer.from('a'))),
});

test('small commands are begun without a word, however many stand in one entry', () => {
  const said: number[] = [];
  const announcements = new StallAnnouncer({
    shouldYield: () => false,
    announceStall: (ms) => said.push(ms),
  });
  const many = group('pipelined', ...new Array<number>(5000).fill(100));
  assert.equal(announcements.mustWait(0, many), false);
  assert.deepEqual(said, []);
  assert.equal(announcements.mustWait(1, { ...many, kind: 'atomic' }), true, 'unless they are one piece');
});

test('a large one is announced once, and waits two turns', () => {
  const said: number[] = [];
  const announcements = new StallAnnouncer({
    shouldYield: () => false,
    announceStall: (ms) => said.push(ms),
  });
  const large = group('pipelined', 3, 100_000);
  const waits = [1, 2, 3].map(() => announcements.mustWait(7, large));
  assert.deepEqual([waits, said.length], [[true, true, false], 1]);
  announcements.mustWait(8, group('pipelined', 10_000_000));
  assert.equal(said[1], STALL_MS_MAX);
});

test('a value to be restored counts as many arguments as it has elements', () => {
  const restore = (value: Value): number =>
    stateMachine.weight([...words('restore k 0'), encodeDumpPayload(writeValue(value))]);
  const elements = Array.from({ length: 300_000 }, (_, i) => Buffer.from(`${i}`));
  assert.equal(restore({ kind: 'set', count: elements.length, elements }), 300_000);
  assert.equal(restore({ kind: 'string', bytes: Buffer.alloc(10_000_000) }), 1);
  assert.equal(stateMachine.weight(words('sadd k a b')), 4);
});
