/** The bytes of the flags of a command and of an access history, which other versions must be able to read. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MemoryTree } from '../../src/runtime/memory/tree.js';
import { seededRandom } from '../../src/runtime/random.js';
import { NO_TOUCH, withShortage } from '../../src/slot/model/call-flags.js';
import { decodeCall, encodeCall } from '../../src/slot/model/request-body-codec.js';
import { AccessHistory } from '../../src/slot/state/usage/access-history.js';
import { ByteWriter, toArgs } from '../../src/util/bytes.js';

test('flags precede the user and the command', () => {
  const call = { argv: toArgs('eval'), user: { name: 'u', permissions: '+del' }, flags: NO_TOUCH };
  for (const [shortage, prefix] of [
    ['tableFull', '\x02\x03'],
    ['diskFull', '\x02\x05'],
  ] as const) {
    const encoded = toArgs(prefix, '\x01', 'u', '+del', 'eval');
    assert.deepEqual(encodeCall(withShortage(call, shortage)), encoded);
    assert.deepEqual(decodeCall(encoded), withShortage(call, shortage));
  }
});

test('an access history keeps its hash function and its unit of time', () => {
  let nowMs = 0;
  const env = { cachedMonotonicMs: () => nowMs, memory: new MemoryTree(), random: seededRandom(1) };
  const history = new AccessHistory(env, () => {});
  history.onWritten('key', true);
  nowMs = 700;
  assert.equal(history.encode(new ByteWriter(), history.hashes).finish().toString('hex'), '01073a5e35fd0705');
});
