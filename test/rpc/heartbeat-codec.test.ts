/** A node's heartbeat, as it is said and as older versions say it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { decodeHeartbeat, encodeHeartbeat } from '../../src/rpc/codec/heartbeat-codec.js';
import { FormatError } from '../../src/util/bytes.js';

test('what is said is heard', () => {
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

test('an older version says less, and a newer one is understood by it: it reads the beginning only', () => {
  const nothingMore = { stopping: false, busyMs: 0, times: [] };
  assert.deepEqual(decodeHeartbeat(Buffer.of(0, 1)), { space: 1, ...nothingMore });
  assert.deepEqual(decodeHeartbeat(Buffer.of(0, 1, 0)), { space: 1, ...nothingMore });
  const [kind, space, stopping] = encodeHeartbeat({ space: 1, stopping: true, busyMs: 100, times: [] });
  assert.deepEqual([kind, space, stopping], [0, 1, 1]);
});

test('what is cut off is malformed, and a message of Raft is no heartbeat', () => {
  const whole = encodeHeartbeat({
    space: 0,
    stopping: false,
    busyMs: 0,
    times: [{ groupId: 1, timeMs: 1e12 }],
  });
  assert.throws(() => decodeHeartbeat(whole.subarray(0, -1)), FormatError);
  assert.equal(decodeHeartbeat(Buffer.of(1, 0)), undefined);
});
