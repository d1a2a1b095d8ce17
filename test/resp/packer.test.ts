/**
 * Tests packed replies, which store very many elements as bytes. They must encode like plain replies in every
 * dialect, and survive any chunking between nodes.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { type Dialect, encodeIncrementally, estimateReplyBytes } from '../../src/resp/encoder.js';
import { isPacked, PACKED_MIN } from '../../src/resp/packed.js';
import { buildEntries, buildList, ChunkedReplyReader, concatLists } from '../../src/resp/packer.js';
import { bulk, integer, latin1, NULL, type Reply } from '../../src/resp/reply.js';
import { ReplyWriter } from '../../src/resp/writer.js';
import { FormatError } from '../../src/util/bytes.js';
import { encoded } from './chunking.js';

const DIALECTS: readonly Dialect[] = [2, 3, 'peer'];

function stepwise(reply: Reply, dialect: Dialect): Buffer {
  const out = new ReplyWriter();
  const chunks: Buffer[] = [];
  for (const passthrough of encodeIncrementally(reply, dialect, out))
    chunks.push(out.take(), passthrough ?? Buffer.alloc(0));
  const last = out.take();
  assert.ok(last.length > 0, 'the final chunk is empty');
  return Buffer.concat([...chunks, last]);
}

const number = (value: number): Reply => ({ kind: 'double', value });
const elements: Readonly<Record<string, (at: number) => Reply>> = {
  strings: (at) => (at % 2 === 0 ? bulk(`element ${at}`) : latin1(`ÿ${at}`)),
  'strings and scores': (at) => (at % 2 === 0 ? bulk(`member ${at}`) : number(at / 4)),
  'long strings': (at) => (at % 1000 === 7 ? bulk(Buffer.alloc(9000, at)) : integer(at)),
  'strings and nulls': (at) => (at % 5 === 0 ? NULL : bulk(String(at))),
};

function* repeated<One>(count: number, one: (at: number) => One): Generator<One> {
  for (let at = 0; at < count; at++) yield one(at);
}

/** Returns the same reply in packed and in plain form. */
function bothForms(
  kind: 'array' | 'set' | 'map' | 'pairs' | 'keyed',
  count: number,
  one: (at: number) => Reply,
) {
  if (kind === 'array' || kind === 'set')
    return [buildList(kind, repeated(count, one)), { kind, items: [...repeated(count, one)] }] as const;
  const entry = (at: number): readonly [Reply, Reply] => [one(2 * at), one(2 * at + 1)];
  return [
    buildEntries(kind, repeated(count, entry)),
    { kind, entries: [...repeated(count, entry)] },
  ] as const;
}

for (const [name, one] of Object.entries(elements)) {
  test(`${name}: packed replies encode like plain ones, and survive any chunking`, async () => {
    const kinds = fc.constantFrom('array', 'set', 'map', 'pairs', 'keyed');
    const property = fc.property(
      kinds,
      fc.integer({ min: PACKED_MIN, max: PACKED_MIN + 3 }),
      fc.iterator(fc.integer({ min: 100, max: 200_000 }), { minLength: Infinity }),
      (kind, count, chunkSizes) => {
        const [packed, plain] = bothForms(kind, count, one);
        assert.ok(isPacked(packed));
        const sent = encoded(plain, 'peer');
        const reader = new ChunkedReplyReader();
        let received: Reply | undefined;
        for (let at = 0; at < sent.length;) {
          assert.equal(received, undefined);
          const end = at + chunkSizes.next().value!;
          received = reader.next(sent.subarray(at, end));
          at = end;
        }
        assert.ok(received !== undefined && isPacked(received));
        assert.equal(reader.next(Buffer.alloc(0)), received);
        const replies: Reply[] = [packed, received];
        for (const dialect of DIALECTS) {
          const expected = encoded(plain, dialect);
          for (const reply of replies) {
            assert.ok(stepwise(reply, dialect).equals(expected));
            assert.ok(encoded(reply, dialect).equals(expected));
            assert.ok(estimateReplyBytes(reply) >= expected.length);
          }
        }
      },
    );
    await fc.assert(property, { numRuns: 12 });
  });
}

test('a reply with few elements is not packed', () => {
  assert.deepEqual(buildList('set', [integer(1)]), { kind: 'set', items: [integer(1)] });
  assert.deepEqual(buildEntries('map', []), { kind: 'map', entries: [] });
});

test('rejects a reply with more elements than it declares', () => {
  const sent = encoded(buildList('array', repeated(PACKED_MIN, integer)), 'peer');
  for (const more of [':1\r\n', ':1']) {
    assert.throws(() => new ChunkedReplyReader().next(Buffer.concat([sent, Buffer.from(more)])), FormatError);
    const reader = new ChunkedReplyReader();
    reader.next(sent);
    assert.throws(() => reader.next(Buffer.from(more)), FormatError);
  }
});

test('concatenated lists keep their order, packed or not', () => {
  const lists = [3, PACKED_MIN, 0, 5, PACKED_MIN + 1].map((count, list) =>
    buildList(
      'array',
      repeated(count, (at) => bulk(`${list}:${at}`)),
    ),
  );
  const joined = concatLists('array', lists);
  assert.ok(isPacked(joined));
  const items = lists.flatMap((list) => ('items' in list ? list.items : []));
  assert.deepEqual(encoded(joined, 2), encoded({ kind: 'array', items }, 2));
  assert.deepEqual(concatLists('array', [lists[0]!, lists[2]!, lists[3]!]), {
    kind: 'array',
    items: [...repeated(3, (at) => bulk(`0:${at}`)), ...repeated(5, (at) => bulk(`3:${at}`))],
  });
});
