/**
 * Tests the wire format of forwarded requests and replies: they round-trip, and malformed input is rejected
 * safely.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { decodePayload, encodePayload, isAtomic, type Payload } from '../../src/node/routing/payload.js';
import { restoreErrorKind } from '../../src/node/routing/peer-reply.js';
import {
  decodeReplyMessage,
  decodeRequest,
  encodeReplyMessage,
  encodeRequest,
  type WireReply,
  type WireRequest,
} from '../../src/node/routing/wire.js';
import { type ErrorKind, error, OK } from '../../src/resp/reply.js';
import { FormatError } from '../../src/util/bytes.js';

const PLAIN = { noNullPrototype: true } as const;
const id = fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER });
const bytes = fc.uint8Array({ maxLength: 40 }).map((one) => Buffer.from(one));
/**
 * Command names never start with the bytes that mark internal commands, users and cross-slot transactions.
 */
const command = fc
  .array(bytes, { maxLength: 4 })
  .filter(([name]) => name === undefined || name.length === 0 || name[0]! > 2);
const request: fc.Arbitrary<WireRequest> = fc.oneof(
  fc.record({ kind: fc.constant('leader' as const), requestId: id, groupId: id }, PLAIN),
  fc.record(
    { kind: fc.constant('removalProof' as const), requestId: id, groupId: id, memberId: id, term: id },
    PLAIN,
  ),
  fc.record(
    {
      kind: fc.constant('execute' as const),
      requestId: id,
      groupId: id,
      expectedTerm: id,
      remainingMs: fc.nat(),
      session: fc.string({ unit: 'grapheme', maxLength: 20 }),
      access: fc.constantFrom('read' as const, 'write' as const),
      body: fc.record(
        {
          kind: fc.constantFrom('pipelined' as const, 'atomic' as const),
          commands: fc.array(command, { maxLength: 4 }),
        },
        PLAIN,
      ),
    },
    PLAIN,
  ),
);
const reply: fc.Arbitrary<WireReply> = fc.oneof(
  fc.record({ kind: fc.constant('unknown' as const), requestId: id }, PLAIN),
  fc.record({ kind: fc.constant('leader' as const), requestId: id, leaderNodeId: id, term: id }, PLAIN),
  fc.record(
    {
      kind: fc.constant('removalProof' as const),
      requestId: id,
      verdict: fc.constantFrom('unknown' as const, 'member' as const, 'removed' as const),
      term: id,
    },
    PLAIN,
  ),
  fc.record(
    { kind: fc.constant('done' as const), requestId: id, replies: fc.array(bytes, { maxLength: 4 }) },
    PLAIN,
  ),
  fc.record(
    {
      kind: fc.constant('rejected' as const),
      requestId: id,
      reason: fc.constantFrom('notLeader', 'busy', 'tooLarge', 'diskFull', 'timeout', 'replyTooLarge'),
      leaderNodeId: id,
      term: id,
    },
    PLAIN,
  ) as fc.Arbitrary<WireReply>,
);

test('requests and replies round-trip', async () => {
  await fc.assert(fc.property(request, (one) => assert.deepEqual(decodeRequest(encodeRequest(one)), one)));
  await fc.assert(
    fc.property(reply, (one) => assert.deepEqual(decodeReplyMessage(encodeReplyMessage(one)), one)),
  );
});

test('a negative remaining time is sent as zero', () => {
  const sent = encodeRequest({
    kind: 'execute',
    requestId: 1,
    groupId: 1,
    expectedTerm: 1,
    remainingMs: -3.5,
    session: 's',
    access: 'read',
    body: { kind: 'pipelined', commands: [] },
  });
  const back = decodeRequest(sent);
  assert.equal(back.kind === 'execute' && back.remainingMs, 0);
});

test('truncated, mutated and random messages either decode or throw FormatError', async () => {
  const encoded = fc.oneof(request.map(encodeRequest), reply.map(encodeReplyMessage));
  const change = fc.array(fc.tuple(fc.nat(60), fc.integer({ min: 0, max: 255 })), { maxLength: 3 });
  const tampered = fc.tuple(encoded, change, fc.nat(80)).map(([message, changes, length]) => {
    const mutated = Buffer.from(message);
    for (const [at, value] of changes) if (at < mutated.length) mutated[at] = value;
    return mutated.subarray(0, length);
  });
  const noise = fc.uint8Array({ maxLength: 40 }).map((one) => Buffer.from([1, ...one]));
  await fc.assert(
    fc.property(fc.oneof(tampered, noise), (message) => {
      for (const decode of [decodeRequest, decodeReplyMessage]) {
        try {
          decode(message);
        } catch (error) {
          assert.ok(error instanceof FormatError, String(error));
        }
      }
    }),
    { numRuns: 1000 },
  );
});

test('an unrecognized removal verdict decodes as unknown', () => {
  const sent = encodeReplyMessage({ kind: 'removalProof', requestId: 1, verdict: 'removed', term: 9 });
  sent[3] = 77;
  assert.deepEqual(decodeReplyMessage(sent), {
    kind: 'removalProof',
    requestId: 1,
    verdict: 'unknown',
    term: 9,
  });
});

test('a huge count throws FormatError without allocating', () => {
  const hugeCount = [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x0f];
  assert.throws(() => decodeReplyMessage(Buffer.from([1, 0, 1, ...hugeCount])), FormatError);
  assert.throws(() => decodeRequest(Buffer.from([1, 0, 1, 1, 1, 1, 0, 1, 0, ...hugeCount])), FormatError);
});

test('watched keys and cross-slot transactions use the wire format of the released version', () => {
  const key = Buffer.from('a');
  const get = [Buffer.from('get'), key];
  const eval_ = ['eval', 'return 1', '0'].map((arg) => Buffer.from(arg));
  const user = { name: 'anna', permissions: '+@all' };
  const watched = [{ token: '7:1', keys: [key] }];
  const cases: readonly (readonly [payload: Payload, lines: readonly string[]])[] = [
    [{ kind: 'atomic', commands: [get], watched }, ['WATCH 7:1 a', 'get a']],
    [
      {
        kind: 'step',
        command: { kind: 'lock', txnId: '1.1.x.1', waits: true, exclusive: [key], shared: [] },
        watched,
      },
      ['WATCH 7:1 a', '\0lock 1.1.x.1 1 a'],
    ],
    [
      {
        kind: 'distTxn',
        watched: [{ groupId: 5, token: '7:1', keys: [key] }],
        commands: [
          { tableId: 0, argv: get, user: undefined },
          { tableId: 3, argv: eval_, user },
          { tableId: 3, argv: get, user: undefined },
        ],
      },
      [
        ...['\0unit', '\0watched 5 7:1 a', '\0table 0', 'get a'],
        ...['\0table 3', '\x01 anna +@all eval return 1 0', 'get a'],
      ],
    ],
  ];
  for (const [payload, lines] of cases) {
    // An internal command keeps its encoding.
    const written = encodePayload({ ...payload });
    assert.deepEqual(
      written.map((argv) => argv.join(' ')),
      lines,
    );
    assert.ok(isAtomic(payload));
    assert.deepEqual(decodePayload('atomic', written), payload);
  }
});

test('errors that affect routing keep their kind between nodes', () => {
  const kinds: readonly (readonly [text: string, reason: ErrorKind])[] = [
    ['ERR Script attempted to access a non local key in a cluster node', 'foreignKeys'],
    ['NOSCRIPT No matching script. Please use EVAL.', 'noScript'],
    ['ERR Function not found', 'noFunction'],
  ];
  for (const [text, reason] of kinds) assert.deepEqual(restoreErrorKind(error(text)), error(text, reason));
  for (const other of [error('ERR syntax error'), OK]) assert.equal(restoreErrorKind(other), other);
});
