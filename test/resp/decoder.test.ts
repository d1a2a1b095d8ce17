/** Tests the reply decoder: it is the exact inverse of the encoder, and rejects malformed input safely. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { DEFAULT_DECODER_LIMITS, type DecoderLimits, ReplyDecoder } from '../../src/resp/decoder.js';
import {
  array,
  boolean,
  bulk,
  either,
  integer,
  map,
  NULL,
  NULL_ARRAY,
  type Reply,
  simple,
} from '../../src/resp/reply.js';
import { seededRandom } from '../../src/runtime/random.js';
import { FormatError } from '../../src/util/bytes.js';
import { allChunkings, byteByByte, encoded, randomChunks } from './chunking.js';

function decodeAll(chunks: readonly Buffer[], limits?: DecoderLimits): { replies: Reply[]; error?: string } {
  const decoder = new ReplyDecoder(limits);
  const replies: Reply[] = [];
  for (const chunk of chunks) {
    try {
      decoder.feed(Buffer.from(chunk));
      for (let reply = decoder.next(); reply !== undefined; reply = decoder.next()) replies.push(reply);
    } catch (failure) {
      if (!(failure instanceof FormatError)) throw failure;
      return { replies, error: failure.message };
    }
  }
  return { replies };
}

const text = fc.string({ maxLength: 20, unit: 'grapheme' }).map((raw) => raw.replace(/[\r\n]/g, ' '));
const bytes = fc.uint8Array({ maxLength: 40 }).map((raw) => Buffer.from(raw));

/** Generates plain objects, like real replies. */
const record: typeof fc.record = (model: object) =>
  fc.record(model as never, { noNullPrototype: true } as never) as never;

const { reply: anyReply } = fc.letrec<{ reply: Reply }>((tie) => {
  const items = fc.array(tie('reply'), { maxLength: 5 });
  const scalar = fc.oneof(
    record({ kind: fc.constant('simple' as const), text }),
    record({ kind: fc.constant('error' as const), text }),
    record({
      kind: fc.constant('integer' as const),
      value: fc.maxSafeInteger().map((value) => value + 0),
    }),
    record({
      kind: fc.constant('integer' as const),
      value: fc.bigInt({ min: 2n ** 53n, max: 2n ** 63n - 1n }).chain((big) => fc.constantFrom(big, -big)),
    }),
    record({ kind: fc.constant('bulk' as const), bytes }),
    fc.constantFrom<Reply>(NULL, NULL_ARRAY),
    record({ kind: fc.constant('double' as const), value: fc.double() }),
    record({ kind: fc.constant('boolean' as const), value: fc.boolean() }),
    record({ kind: fc.constant('verbatim' as const), format: fc.constantFrom('txt', 'mkd'), bytes }),
  );
  const aggregate = fc.oneof(
    record({ kind: fc.constantFrom('array' as const, 'set' as const, 'push' as const), items }),
    record({
      kind: fc.constantFrom('map' as const, 'pairs' as const, 'keyed' as const),
      entries: fc.array(fc.tuple(tie('reply'), tie('reply')), { maxLength: 4 }),
    }),
  );
  return { reply: fc.oneof({ depthSize: 'small' }, scalar, aggregate) as fc.Arbitrary<Reply> };
});

test('a reply round-trips between nodes, with any chunking', async () => {
  await fc.assert(
    fc.property(fc.array(anyReply, { maxLength: 4 }), fc.nat(), (replies, seed) => {
      const wire = Buffer.concat(replies.map((reply) => encoded(reply, 'peer')));
      assert.deepEqual(decodeAll([wire]), { replies });
      assert.deepEqual(decodeAll(byteByByte(wire)), { replies });
      assert.deepEqual(decodeAll(randomChunks(wire, seededRandom(seed))), { replies });
    }),
    { numRuns: 400 },
  );
});

test('a reply with separate RESP2 and RESP3 forms keeps both when it is forwarded', () => {
  const reply = array([
    either(integer(-1), boolean(false)),
    either(array([bulk('v')]), map([[bulk('k'), bulk('v')]])),
  ]);
  const { replies } = decodeAll([encoded(reply, 'peer')]);
  assert.deepEqual(replies, [reply]);
  assert.equal(String(encoded(replies[0]!, 2)), '*2\r\n:-1\r\n*1\r\n$1\r\nv\r\n');
  assert.equal(String(encoded(replies[0]!, 3)), '*2\r\n#f\r\n%1\r\n$1\r\nk\r\n$1\r\nv\r\n');
});

/** RESP3 has only one null type. Everything else round-trips. */
test('RESP3 round-trips, except for the kind of null', async () => {
  await fc.assert(
    fc.property(anyReply, (reply) => {
      const again = decodeAll([encoded(reply, 3)]).replies[0]!;
      assert.ok(encoded(again, 3).equals(encoded(reply, 3)));
    }),
    { numRuns: 300 },
  );
});

test('any RESP2 reply is decoded', async () => {
  await fc.assert(
    fc.property(anyReply, (reply) => {
      const wire = encoded(reply, 2);
      const { replies, error } = decodeAll([wire]);
      assert.equal(error, undefined);
      assert.ok(encoded(replies[0]!, 2).equals(wire));
    }),
    { numRuns: 300 },
  );
});

test('attributes are skipped, and blob errors decode as errors', () => {
  const wire = Buffer.from(
    '|1\r\n+ttl\r\n:3\r\n*2\r\n|1\r\n+a\r\n*1\r\n:1\r\n:7\r\n!7\r\nERR bad\r\n|0\r\n+OK\r\n',
  );
  const replies = [array([integer(7), { kind: 'error', text: 'ERR bad' }]), simple('OK')];
  for (const chunks of allChunkings(wire, 10)) assert.deepEqual(decodeAll(chunks), { replies });
});

const BROKEN = [
  'x\r\n',
  '\r\n',
  '+OK\n',
  ':\r\n',
  ':1.5\r\n',
  ':01\r\n',
  ':9223372036854775808\r\n',
  ',\r\n',
  ',0x10\r\n',
  ',1e\r\n',
  '#x\r\n',
  '_x\r\n',
  '$-2\r\n',
  '$x\r\n',
  '$1\r\nxyz',
  '=3\r\nabc\r\n',
  '=5\r\ntxt?x\r\n',
  '*-2\r\n',
  '%-1\r\n',
  '=-1\r\n',
  '(12\r\n',
  '$?\r\n',
  '*99999999999999999\r\n',
  '$536870913\r\n',
  '*16777217\r\n',
  '%8388609\r\n',
];

for (const input of BROKEN) {
  test(`rejects ${JSON.stringify(input)}, with any chunking`, () => {
    for (const chunks of allChunkings(Buffer.from(input), 5)) {
      assert.match(decodeAll(chunks).error ?? 'accepted', /^invalid reply: /);
    }
  });
}

test('nesting depth, line length and reply size are limited', () => {
  const limits = { ...DEFAULT_DECODER_LIMITS, nestingMax: 4, lineBytesMax: 20, replyBytesMax: 400 };
  const nested = (depth: number): Buffer => Buffer.from(`${'*1\r\n'.repeat(depth)}:1\r\n`);
  assert.equal(decodeAll([nested(4)], limits).error, undefined);
  assert.match(decodeAll([nested(5)], limits).error!, /nesting exceeds 4 levels/);
  assert.match(decodeAll([Buffer.from(`+${'a'.repeat(30)}`)], limits).error!, /line/);
  assert.match(decodeAll([Buffer.from(`$${401}\r\n`)], limits).error!, /size exceeds 400/);
  assert.match(
    decodeAll([encoded(array(Array.from({ length: 50 }, () => bulk(''))), 3)], limits).error!,
    /size exceeds 400/,
  );
});

test('mutated replies decode or throw FormatError, with the same result for any chunking', () => {
  const corpus = [
    encoded(array([integer(1), bulk('abc'), NULL, array([simple('x')])]), 3),
    Buffer.from('%2\r\n+a\r\n:1\r\n+b\r\n,1.5\r\n~1\r\n#t\r\n=6\r\ntxt:hi\r\n|1\r\n+a\r\n+b\r\n_\r\n'),
    Buffer.from('*2\r\n$-1\r\n*-1\r\n>1\r\n$3\r\nfoo\r\n-ERR x\r\n'),
  ];
  const alphabet = Buffer.from('*$+-:_,#=%~>|!(0129\r\n\0\xff', 'latin1');
  const random = seededRandom(77);
  for (let round = 0; round < 4_000; round++) {
    const wire = Buffer.from(Buffer.concat([corpus[random.below(3)]!, corpus[random.below(3)]!]));
    for (let count = 1 + random.below(4); count > 0; count--) {
      wire[random.below(wire.length)] = alphabet[random.below(alphabet.length)]!;
    }
    const expected = decodeAll([wire]);
    assert.deepEqual(decodeAll(byteByByte(wire)), expected);
    assert.deepEqual(decodeAll(randomChunks(wire, random)), expected);
  }
});

test('a long double counts toward the reply size limit, with any chunking', () => {
  const spelled = Buffer.from(`,0.${'0'.repeat(300)}1\r\n`);
  for (const splitAt of [1, 100, spelled.length]) {
    const decoder = new ReplyDecoder({ ...DEFAULT_DECODER_LIMITS, replyBytesMax: 200 });
    decoder.feed(spelled.subarray(0, splitAt));
    decoder.feed(spelled.subarray(splitAt));
    assert.throws(() => decoder.next(), /size exceeds 200 bytes/);
  }
});
