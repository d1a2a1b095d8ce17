/**
 * Fuzz tests for the request parser. Any input must yield requests or a `ProtocolError`, with the same result
 * for any chunking.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { RequestParser } from '../../src/resp/parser.js';
import { seededRandom } from '../../src/runtime/random.js';
import { request as multibulk } from '../../testkit/raw-socket.js';
import { byteByByte, parseAll, randomChunks } from './chunking.js';

const argument = fc.uint8Array({ maxLength: 40 }).map((bytes) => Buffer.from(bytes));
const request = fc.array(argument, { minLength: 1, maxLength: 6 });

test('encoded requests round-trip, with any bytes and any chunking', async () => {
  await fc.assert(
    fc.property(fc.array(request, { maxLength: 8 }), fc.nat(), (requests, seed) => {
      const bytes = Buffer.concat(requests.map((argv) => multibulk(...argv)));
      const expected = requests.map((argv) => argv.map((one) => one.toString('latin1')));
      assert.deepEqual(parseAll([bytes]), { requests: expected, error: undefined });
      assert.deepEqual(parseAll(randomChunks(bytes, seededRandom(seed))), {
        requests: expected,
        error: undefined,
      });
    }),
    { numRuns: 300 },
  );
});

test('mutated requests give the same result for any chunking', () => {
  const corpus = [
    multibulk('SET', 'key', 'value'),
    Buffer.from('*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$10\r\n0123456789\r\n*0\r\n*-1\r\n'),
    Buffer.from("SET \"a\\x41\\n\" 'b\\'c'\r\nPING\r\n\r\n*1\r\n$4\r\nPING\r\n"),
    Buffer.from('*2\r\n$4\r\nECHO\r\n$0\r\n\r\n*1\r\n$-1\r\n'),
  ];
  const alphabet = Buffer.from('*$-019\r\n"\'\\ \0x\xffA', 'latin1');
  const random = seededRandom(20240601);
  for (let round = 0; round < 4_000; round++) {
    const bytes = Buffer.from(Buffer.concat([corpus[random.below(4)]!, corpus[random.below(4)]!]));
    for (let count = 1 + random.below(4); count > 0; count--) {
      bytes[random.below(bytes.length)] = alphabet[random.below(alphabet.length)]!;
    }
    const expected = parseAll([bytes]);
    assert.deepEqual(parseAll(byteByByte(bytes)), expected);
    assert.deepEqual(parseAll(randomChunks(bytes, random)), expected);
  }
});

test('the parser never buffers more bytes than it was fed', async () => {
  await fc.assert(
    fc.property(fc.array(fc.uint8Array({ maxLength: 60 }), { maxLength: 30 }), (chunks) => {
      const parser = new RequestParser();
      let fed = 0;
      for (const chunk of chunks) {
        fed += chunk.length;
        parseAll([Buffer.from(chunk)], parser);
        assert.ok(parser.bufferedBytes <= fed);
      }
    }),
    { numRuns: 300 },
  );
});

test('a request that was peeked at stays buffered, and is returned exactly once', async () => {
  await fc.assert(
    fc.property(fc.array(request, { maxLength: 8 }), fc.nat(), (requests, seed) => {
      const parser = new RequestParser();
      const parsed = [];
      for (const chunk of randomChunks(
        Buffer.concat(requests.map((argv) => multibulk(...argv))),
        seededRandom(seed),
      )) {
        parser.feed(chunk);
        for (let peeked = parser.peek(); peeked !== undefined; peeked = parser.peek()) {
          assert.equal(parser.peek(), peeked);
          assert.ok(parser.bufferedBytes > 0);
          parsed.push(parser.next());
        }
      }
      assert.deepEqual([parsed, parser.hasInput], [requests, false]);
    }),
  );
});
