/** Pins the encoding of peer messages. Entries of `golden/peer-messages.json` may be added, but never changed. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { identifyMessage } from '../../src/cluster/peer-messages.js';
import { FormatError } from '../../src/util/bytes.js';
import { PEER_EXAMPLES } from './peer-examples.js';

const GOLDEN = new URL('../../../test/formats/golden/peer-messages.json', import.meta.url);

for (const [name, { encoded, recode }] of Object.entries(PEER_EXAMPLES)) {
  test(`${name} messages keep their encoding`, () => {
    assert.deepEqual(
      encoded.map((bytes) => bytes.toString('hex')),
      JSON.parse(readFileSync(GOLDEN, 'utf8'))[name],
    );
    assert.deepEqual(encoded.map(recode), encoded);
  });

  test(`truncated ${name} messages either decode or throw FormatError`, () => {
    for (const bytes of encoded)
      for (let length = 0; length < bytes.length; length++) {
        try {
          recode(bytes.subarray(0, length));
        } catch (error) {
          assert.ok(error instanceof FormatError, String(error));
        }
      }
  });
}

test('a tag identifies a message only within its stream', () => {
  assert.equal(identifyMessage('control', Buffer.of(80)), 'clock');
  assert.equal(identifyMessage('request', Buffer.of(80)), 'pubsub');
  assert.throws(() => identifyMessage('sync', Buffer.of(80)), FormatError);
  assert.throws(() => identifyMessage('control', Buffer.of()), FormatError);
});
