/**
 * Tests DUMP payloads without a real Redis: the example from the Redis manual, version checks, and values
 * that declare huge sizes.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Crc64 } from '../../src/rdb/crc64.js';
import { decodeDumpPayload, encodeDumpPayload } from '../../src/rdb/dump-payload.js';
import { writeLength } from '../../src/rdb/strings.js';
import { ByteWriter } from '../../src/util/bytes.js';
import { FakeSlot } from '../commands/fake-slot.js';
import { execute, run, show, splitArgs } from '../commands/harness.js';

const MIB = 1024 * 1024;

function restored(payload: Buffer): string {
  return show(execute(new FakeSlot(1000), [...splitArgs('restore k 0'), payload]));
}

test('restores the example payload from the Redis manual', () => {
  const slot = new FakeSlot(1000);
  const payload = Buffer.from('\x00\xc0\n\n\x00n\x9fWE\x0e\xaec\xbb', 'latin1');
  assert.equal(show(execute(slot, [...splitArgs('restore mykey 0'), payload])), '+OK');
  assert.equal(run(slot, 'get mykey'), '"10"');
});

test('rejects an unknown version, even with a valid checksum', () => {
  const ofVersion = (version: number): Buffer => {
    const body = Buffer.from([0, 1, 118, version, 0]);
    return Buffer.concat([body, new Crc64().add(body).finish()]);
  };
  for (const version of [1, 6, 11, 12, 80]) assert.ok(decodeDumpPayload(ofVersion(version)), String(version));
  assert.equal(decodeDumpPayload(ofVersion(81)), undefined);
});

/** Returns about `length` zeros, compressed to an eightieth of their size. */
function compressedZeros(length: number): Buffer {
  const backReference = Buffer.from([0xe0, 0xff, 0]);
  const packed = Buffer.concat([
    Buffer.from([0, 0]),
    Buffer.alloc(3 * Math.floor((length - 1) / 264), backReference),
  ]);
  const out = new ByteWriter().u8(0xc3);
  writeLength(out, packed.length);
  writeLength(out, 1 + 264 * Math.floor((length - 1) / 264));
  return out.raw(packed).finish();
}

test('rejects a value that would decompress to more than the request limit', () => {
  const list = (strings: readonly Buffer[]): string =>
    restored(encodeDumpPayload([Buffer.from([1, strings.length]), ...strings]));
  const large = compressedZeros(60 * MIB);
  assert.equal(list([large, large]), '+OK');
  assert.equal(list([large, large, large]), '-ERR the value is larger than one request may make it');
  assert.equal(restored(encodeDumpPayload([Buffer.from([0]), compressedZeros(65 * MIB)])), TOO_LONG);
});

const TOO_LONG = '-ERR string exceeds maximum allowed size (proto-max-bulk-len)';

test('a huge declared length is rejected without allocating', () => {
  const claims = [
    '81ffffffffffffffff',
    '8100000000ffffffff',
    '80ffffffff',
    '81001fffffffffffff',
    'c3038000ffffff000000',
  ];
  for (const type of [0, 1, 2, 3, 4, 5, 9, 10, 11, 12, 13, 14, 16, 17, 18, 20]) {
    for (const claim of claims) {
      const value = Buffer.concat([Buffer.from([type]), Buffer.from(claim, 'hex')]);
      assert.equal(restored(encodeDumpPayload([value])), '-ERR Bad data format', `${type} ${claim}`);
    }
  }
});
