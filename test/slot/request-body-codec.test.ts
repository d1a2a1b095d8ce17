/**
 * Compatibility tests for the encoding of internal commands and script users. Log entries written by a
 * released version must decode, and re-encode to the same bytes.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import type { InternalCommand } from '../../src/slot/model/internal-commands.js';
import { argumentCountOf, decodeEntry, encodeEntry } from '../../src/slot/model/log-entry.js';
import type { RequestBody } from '../../src/slot/model/request-body.js';
import { bodyFromCommands, bodyToCommands } from '../../src/slot/model/request-body-codec.js';
import { FormatError } from '../../src/util/bytes.js';

const TXN_ID = '8.1.1ih0i8s9dh1d3.1';
const key = (text: string): Buffer => Buffer.from(text);
/** Returns a transaction's write set that stores a one-character string. */
const encodedWriteSet = (name: string, hex: string): Buffer =>
  Buffer.concat([Buffer.from([1, name.length]), key(name), Buffer.from(hex, 'hex')]);

/** Log entries written by the released version 859279b. */
const RELEASED: readonly (readonly [entry: string, step: InternalCommand])[] = [
  [
    '0105000001a29d35dd7d47d43266d1560ecd0100010405006c6f636b13382e312e316968306938733964683164332e31013006626f74683a31',
    { kind: 'lock', txnId: TXN_ID, waits: false, exclusive: [key('both:1')], shared: [] },
  ],
  [
    '0105000001a29d35dda0ff181649c61fe21d010001070700636f6d6d697413382e312e316968306938733964683164332e310f0106626f74683a31010401010078000231320f0106626f74683a32010401010078000231360f0106626f74683a3301040101003100',
    {
      kind: 'commit',
      txnId: TXN_ID,
      writeSet: encodedWriteSet('both:1', '01040101007800'),
      participants: [
        { groupId: 12, writeSet: encodedWriteSet('both:2', '01040101007800') },
        { groupId: 16, writeSet: encodedWriteSet('both:3', '01040101003100') },
      ],
    },
  ],
  [
    '0105000001a29d35dda6aacbfa0950de0c7101000103070066696e69736813382e312e316968306938733964683164332e310f0106626f74683a3301040101003100',
    { kind: 'finish', txnId: TXN_ID, writeSet: encodedWriteSet('both:3', '01040101003100') },
  ],
  [
    '0105000001a29d35ddb121e51d81b769d84d010001020700666f7267657413382e312e316968306938733964683164332e31',
    { kind: 'forget', txnId: TXN_ID },
  ],
  [
    '0105000001a29d35fb0e2df79cc7e901c1b401000103060073706c6974040c000e000a180e0010003e03010302',
    {
      kind: 'split',
      interval: { from: 3072, to: 3584 },
      newSlot: { groupId: 24, interval: { from: 3584, to: 4096 }, keys: 62, members: [1, 3, 2] },
    },
  ],
  ['0105000001a29d360a456603ddddf7c60d9f010001020700657870656374011a', { kind: 'expectMerge', groupId: 26 }],
  [
    '0105000001a29d360a4b60421e9496577a480100010206006c65617665020008',
    { kind: 'leave', target: { groupId: 8, isComplete: false } },
  ],
  [
    '0105000001a29d360a5171af4fa5cce7ee9a0100010406006d65726765041c002000011a0101',
    { kind: 'merge', interval: { from: 7168, to: 8192 }, groupId: 26, generationOffset: 1 },
  ],
];

test('internal commands logged by a released version decode and re-encode to the same bytes', () => {
  for (const [hex, command] of RELEASED) {
    const bytes = Buffer.from(hex, 'hex');
    const entry = decodeEntry(bytes);
    assert.deepEqual(entry.bodies, [{ kind: 'step', command }]);
    assert.equal(encodeEntry(entry).toString('hex'), hex);
  }
});

/** Arguments as the released version builds them, with one character per byte. */
const RELEASED_ARGS: readonly (readonly [args: readonly string[], body: RequestBody])[] = [
  [
    ['\0lock', TXN_ID, '1:1', 'a', 'b'],
    step({ kind: 'lock', txnId: TXN_ID, waits: true, exclusive: [key('a')], shared: [key('b')] }),
  ],
  [['\0rows', TXN_ID, 'row'], step({ kind: 'readRows', txnId: TXN_ID, rows: [key('row')] })],
  [['\0rows', '', 'row'], step({ kind: 'readRows', txnId: undefined, rows: [key('row')] })],
  [['\0rows', TXN_ID], step({ kind: 'confirm', txnId: TXN_ID })],
  [['\0finish', TXN_ID, ''], step({ kind: 'finish', txnId: TXN_ID, writeSet: key('') })],
  [['\0fate', TXN_ID], step({ kind: 'isOpen', txnId: TXN_ID })],
  [
    ['\0load', 'put', '\x07', '\x01\x01a', 'v'],
    step({ kind: 'load', step: 'put', restoreId: 7, keys: [key('a')], values: [key('v')] }),
  ],
  [['\0home', 'a', 'b'], step({ kind: 'copyPages', keys: [key('a'), key('b')] })],
  [['\0expect'], step({ kind: 'expectMerge', groupId: undefined })],
  [
    ['\x01', 'anna', '~a* +@all', 'eval', 'return 1', '0'],
    {
      kind: 'pipelined',
      commands: [[key('eval'), key('return 1'), key('0')]],
      users: [{ name: 'anna', permissions: '~a* +@all' }],
    },
  ],
];

function step(one: InternalCommand): RequestBody {
  return { kind: 'step', command: one };
}

test('internal commands and script permissions use the wire format of the released version', () => {
  for (const [args, body] of RELEASED_ARGS) {
    const written = [args.map((arg) => Buffer.from(arg, 'latin1'))];
    assert.deepEqual(bodyFromCommands('pipelined', written), body);
    assert.deepEqual(bodyToCommands(body), written);
    assert.equal(argumentCountOf(body), args.length);
  }
});

test('newer internal commands round-trip', () => {
  const txnId = undefined;
  const steps: readonly InternalCommand[] = [
    { kind: 'readKeys', keys: [key('a'), key('')] },
    { kind: 'compareKeys', readSets: [{ readVersion: '7:1', keys: [key('a')] }], rows: [key('row')] },
    { kind: 'listKeys', txnId: TXN_ID, from: 17, count: 3, holdWritesMs: 100 },
    { kind: 'listKeys', txnId, from: '17', count: 3, holdWritesMs: 0 },
    { kind: 'compareSlot', txnId, readVersion: '7:1' },
    { kind: 'digest', from: { row: key('row'), page: 2 ** 31 }, bytes: 4096 },
    { kind: 'confirm', txnId },
    {
      kind: 'transact',
      txn: { atMs: 1, compares: [{ key: 'a', revision: 3 }], writes: [{ kind: 'delete', key: 'a' }] },
    },
  ];
  for (const one of steps)
    assert.deepEqual(bodyFromCommands('pipelined', bodyToCommands(step(one))), step(one));
});

test('rejects unknown and incomplete internal commands', async () => {
  const arg = fc.constantFrom('', '0', '1:9', 'x', '\xff', '\x01\x00');
  const name = fc.constantFrom(...NAMES, '\0none');
  await fc.assert(
    fc.property(name, fc.array(arg, { maxLength: 5 }), (first, others) => {
      const written = [[first, ...others].map((one) => Buffer.from(one, 'latin1'))];
      try {
        const body = bodyFromCommands('pipelined', written);
        assert.equal(body.kind, 'step');
        assert.deepEqual(bodyFromCommands('pipelined', bodyToCommands({ ...body })), body);
      } catch (thrown) {
        assert.ok(thrown instanceof FormatError, String(thrown));
      }
    }),
    { numRuns: 2000 },
  );
  const two = [
    [key('\0forget'), key(TXN_ID)],
    [key('get'), key('a')],
  ];
  assert.throws(() => bodyFromCommands('atomic', two), FormatError);
});

const NAMES = [
  ...['lock', 'rows', 'see', 'seen', 'names', 'quiet', 'commit', 'finish', 'forget', 'fate'],
  ...['home', 'split', 'expect', 'leave', 'merge', 'transact'],
].map((name) => `\0${name}`);
