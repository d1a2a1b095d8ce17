/** Tests that cached log entries do not retain the larger buffers in which they arrived. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { EntryAllocator } from '../../src/raft/entry-allocator.js';

function bytesHeld(buffers: readonly Buffer[]): number {
  const held = new Set(buffers.map(({ buffer }) => buffer));
  return [...held].reduce((sum, { byteLength }) => sum + byteLength, 0);
}

test('small entries from large messages retain little more than their own size', () => {
  const memory = new EntryAllocator();
  const originals: Buffer[] = [];
  const copies: Buffer[] = [];
  for (let at = 0; at < 2000; at++) {
    const message = Buffer.alloc(64 * 1024, at % 251);
    originals.push(Buffer.from(message.subarray(100, 100 + (at % 120))));
    copies.push(memory.copy(message.subarray(100, 100 + (at % 120))));
  }
  assert.deepEqual(copies, originals);
  const bytes = copies.reduce((sum, { length }) => sum + length, 0);
  assert.ok(bytesHeld(copies) < bytes * 1.1 + 8192, `${bytesHeld(copies)} bytes for ${bytes}`);
});

test('a large entry is copied out of a much larger buffer, but not if it owns its buffer', () => {
  const memory = new EntryAllocator();
  const exclusive = Buffer.alloc(5000, 1);
  assert.equal(memory.copy(exclusive), exclusive);
  const copies = memory.copy(Buffer.alloc(1 << 20, 2).subarray(0, 5000));
  assert.deepEqual(copies, Buffer.alloc(5000, 2));
  assert.equal(copies.buffer.byteLength, 5000);
});

test('an empty entry retains no memory', () => {
  assert.equal(new EntryAllocator().copy(Buffer.alloc(8192).subarray(0, 0)).buffer.byteLength, 0);
});
