/** Tests the encoding of node heartbeats, including compatibility with older versions. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { identifyMessage } from '../../src/cluster/peer-messages.js';
import { decodeHeartbeat, encodeHeartbeat } from '../../src/rpc/codec/heartbeat-codec.js';
import { FormatError } from '../../src/util/bytes.js';

test('a heartbeat survives encoding and decoding', () => {
  const times = [
    { groupId: 1, timeMs: 1_700_000_000_123 },
    { groupId: 70_000, timeMs: 0 },
  ];
  for (const frame of [
    { space: 2, stopping: true, busyMs: 1500, times },
    { space: 0, stopping: false, busyMs: 0, times: [] },
  ])
    assert.deepEqual(decodeHeartbeat(encodeHeartbeat(frame)), frame);
});

test('shorter heartbeats of older versions are decoded, and new ones keep the same prefix', () => {
  const nothingMore = { stopping: false, busyMs: 0, times: [] };
  assert.deepEqual(decodeHeartbeat(Buffer.of(0, 1)), { space: 1, ...nothingMore });
  assert.deepEqual(decodeHeartbeat(Buffer.of(0, 1, 0)), { space: 1, ...nothingMore });
  const [kind, space, stopping] = encodeHeartbeat({ space: 1, stopping: true, busyMs: 100, times: [] });
  assert.deepEqual([kind, space, stopping], [0, 1, 1]);
});

test('a truncated heartbeat is malformed, and a Raft message is not a heartbeat', () => {
  const encoded = encodeHeartbeat({
    space: 0,
    stopping: false,
    busyMs: 0,
    times: [{ groupId: 1, timeMs: 1e12 }],
  });
  assert.throws(() => decodeHeartbeat(encoded.subarray(0, -1)), FormatError);
  assert.equal(identifyMessage('control', Buffer.of(1, 0)), 'raft');
});
