/**
 * Tests the forwarder: serving forwarded requests, chunking large replies, and handling malformed replies.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Forwarder } from '../../src/node/routing/forwarder.js';
import {
  decodeReplyMessage,
  decodeRequest,
  encodeReplyMessage,
  encodeRequest,
} from '../../src/node/routing/wire.js';
import { array, bulk, type Reply } from '../../src/resp/reply.js';
import type { SlotRequest } from '../../src/slot/requests/request.js';
import { EXTENSION_MS_MAX } from '../../src/slot/requests/stall-timeout.js';
import type { AckQuery } from '../../src/slot/requests/wait-acks.js';
import { FormatError } from '../../src/util/bytes.js';
import { VirtualClock } from '../pm/virtual-env.js';
import { encoded } from '../resp/chunking.js';
import { CLUSTER, NO_SLOTS, SETTINGS } from './forwarding-cluster.js';
import { RouterHarness } from './router-harness.js';

interface Served {
  readonly forwarder: Forwarder;
  readonly clock: VirtualClock;
  /** The stream rejects larger messages. */
  readonly stream: { bytesMax: number };
  readonly requests: { readonly request: SlotRequest<Reply>; readonly expectedTerm: number }[];
  readonly replies: { readonly to: number; readonly message: ReturnType<typeof decodeReplyMessage> }[];
}

/** Creates a forwarder whose reply stream rejects messages larger than `bytesMax`. */
function createForwarder(bytesMax = Number.POSITIVE_INFINITY): Served {
  const requests: Served['requests'] = [];
  const replies: Served['replies'] = [];
  const clock = new VirtualClock();
  const stream = { bytesMax };
  const send = (to: number, kind: string, bytes: Buffer): boolean => {
    assert.equal(kind, 'reply');
    if (bytes.length > stream.bytesMax) return false;
    replies.push({ to, message: decodeReplyMessage(bytes) });
    return true;
  };
  const slots = {
    ...NO_SLOTS,
    execute: (_groupId: number, request: SlotRequest<Reply>, expectedTerm: number): void =>
      void requests.push({ request, expectedTerm }),
    leadership: () => ({ nodeId: 9, term: 4 }),
    removalProof: (groupId: number, memberId: number) => ({
      verdict: groupId === 7 && memberId === 4294967298 ? ('removed' as const) : ('unknown' as const),
      term: 4,
    }),
    queryAcks: (groupId: number, question: AckQuery) =>
      question.reply(groupId === 7 ? { kind: 'acks', count: 2, lost: false } : { kind: 'rejected' }),
  };
  return {
    forwarder: new Forwarder(clock.env(1).env, { send, unsentBytes: () => 0 }, slots, CLUSTER, SETTINGS),
    clock,
    stream,
    requests,
    replies,
  };
}

const REQUEST = {
  kind: 'execute',
  requestId: 11,
  groupId: 7,
  expectedTerm: 3,
  remainingMs: 1500,
  session: 'their session',
  access: 'write',
  body: { kind: 'pipelined', commands: [[Buffer.from('x')]] },
} as const;

test('executes a forwarded request with its term, session and remaining time, and replies to the sender', () => {
  const { forwarder, requests, replies } = createForwarder();
  forwarder.onRequest(5, encodeRequest(REQUEST));
  const [{ request, expectedTerm } = assert.fail('not executed')] = requests;
  assert.deepEqual(
    [request.session, request.kind, request.deadlineMs, expectedTerm],
    ['their session', 'write', 1500, 3],
  );
  request.done({ kind: 'done', replies: [bulk('yes')] });
  assert.deepEqual(replies, [
    { to: 5, message: { kind: 'done', requestId: 11, replies: [Buffer.from('$3\r\nyes\r\n')] } },
  ]);
});

test('if a reply cannot be sent, a read is reported as rejected and a write as unknown', () => {
  const { forwarder, requests, replies } = createForwarder(1000);
  forwarder.onRequest(5, encodeRequest({ ...REQUEST, access: 'read' }));
  forwarder.onRequest(5, encodeRequest({ ...REQUEST, requestId: 12 }));
  for (const { request } of requests) request.done({ kind: 'done', replies: [bulk('x'.repeat(2000))] });
  assert.deepEqual(
    replies.map(({ message }) => message),
    [
      { kind: 'rejected', requestId: 11, reason: 'busy', leaderNodeId: 9, term: 4 },
      { kind: 'unknown', requestId: 12 },
    ],
  );
});

test('replies that a full stream has dropped are reported as unknown when it drains, unless they have timed out', async () => {
  const { forwarder, clock, stream, requests, replies } = createForwarder(0);
  const complete = (requestId: number, outcome: Parameters<SlotRequest<Reply>['done']>[0]): void => {
    forwarder.onRequest(5, encodeRequest({ ...REQUEST, requestId, acceptsMultipartReply: true }));
    requests.pop()!.request.done(outcome);
  };
  complete(1, { kind: 'done', replies: [bulk('yes')] });
  await clock.pass(EXTENSION_MS_MAX + 2 * SETTINGS.requestTimeoutMs);
  complete(2, { kind: 'done', replies: [bulk('yes')] });
  complete(3, { kind: 'rejected', reason: 'notLeader' });
  complete(4, { kind: 'done', replies: [bulk('x'.repeat(200_000))] });
  await clock.pass(EXTENSION_MS_MAX);
  stream.bytesMax = Number.POSITIVE_INFINITY;
  await clock.pass(SETTINGS.requestTimeoutMs);
  assert.deepEqual(
    replies,
    [2, 3, 4].map((requestId) => ({ to: 5, message: { kind: 'unknown', requestId } })),
  );
});

test('a rejection includes a leader hint, and an unknown outcome does not', () => {
  const { forwarder, requests, replies } = createForwarder();
  forwarder.onRequest(5, encodeRequest(REQUEST));
  forwarder.onRequest(5, encodeRequest({ ...REQUEST, requestId: 12 }));
  requests[0]!.request.done({ kind: 'rejected', reason: 'notLeader' });
  requests[1]!.request.done({ kind: 'unknown' });
  assert.deepEqual(
    replies.map(({ message }) => message),
    [
      { kind: 'rejected', requestId: 11, reason: 'notLeader', leaderNodeId: 9, term: 4 },
      { kind: 'unknown', requestId: 12 },
    ],
  );
});

test('a leader query is served by the local replica', () => {
  const { forwarder, replies } = createForwarder();
  forwarder.onRequest(5, encodeRequest({ kind: 'leader', requestId: 1, groupId: 7 }));
  assert.deepEqual(replies, [{ to: 5, message: { kind: 'leader', requestId: 1, leaderNodeId: 9, term: 4 } }]);
});

test('a removal proof comes from the local replica, and is delivered to the requester once', async () => {
  const { forwarder, replies } = createForwarder();
  const question = { kind: 'removalProof', requestId: 1, groupId: 7, memberId: 4294967298, term: 3 } as const;
  forwarder.onRequest(5, encodeRequest(question));
  forwarder.onRequest(5, encodeRequest({ ...question, requestId: 2, memberId: 2 }));
  assert.deepEqual(
    replies.map(({ message }) => message),
    [
      { kind: 'removalProof', requestId: 1, verdict: 'removed', term: 4 },
      { kind: 'removalProof', requestId: 2, verdict: 'unknown', term: 4 },
    ],
  );
  const clock = new VirtualClock();
  const sentRequests: Buffer[] = [];
  const send = (_to: number, _stream: string, bytes: Buffer): boolean => sentRequests.push(bytes) > 0;
  const requester = new Forwarder(
    clock.env(1).env,
    { send, unsentBytes: () => 0 },
    NO_SLOTS,
    CLUSTER,
    SETTINGS,
  );
  const proofs: string[] = [];
  for (const term of [4, 5]) {
    requester.requestRemovalProof(
      2,
      7,
      9,
      1,
      ({ verdict, term: of }) => void proofs.push(`${term}: ${verdict} in ${of}`),
    );
    const { requestId } = decodeRequest(sentRequests.at(-1)!);
    const reply = encodeReplyMessage({ kind: 'removalProof', requestId, verdict: 'removed', term });
    if (term === 5) await clock.pass(1000);
    requester.onReply(reply);
    requester.onReply(reply);
  }
  assert.deepEqual(proofs, ['4: removed in 4'], 'a late reply is ignored');
});

test('unexpected, late and duplicate replies are ignored, and a truncated reply throws FormatError', () => {
  const harness = new RouterHarness();
  harness.setLeader(2, 1);
  harness.submit('write', 'w');
  const [sent] = harness.sent;
  const { requestId } = sent!.request;
  harness.forwarder.onReply(encodeReplyMessage({ kind: 'unknown', requestId: requestId + 99 }));
  assert.throws(
    () =>
      harness.forwarder.onReply(
        encodeReplyMessage({ kind: 'done', requestId, replies: [Buffer.from('$5\r\nab')] }),
      ),
    FormatError,
  );
  assert.deepEqual(harness.replies, []);
  harness.done(sent!);
  harness.done(sent!);
  harness.down(2);
  assert.deepEqual(harness.replies, ['w -> ok']);
});

test('a large reply is sent in chunks, which small replies can overtake', async () => {
  const clock = new VirtualClock();
  const { env } = clock.env(1);
  const sizes: number[] = [];
  const arrived: string[] = [];
  let unsent = 0;
  const requester = new Forwarder(
    env,
    { send: (_to, _stream, bytes) => requests.push(bytes) > 0, unsentBytes: () => 0 },
    NO_SLOTS,
    CLUSTER,
    SETTINGS,
  );
  const requests: Buffer[] = [];
  const toLeader: SlotRequest<Reply>[] = [];
  const slots = {
    ...NO_SLOTS,
    execute: (_groupId: number, request: SlotRequest<Reply>): void => void toLeader.push(request),
  };
  const send = (_to: number, _stream: string, bytes: Buffer): boolean => {
    sizes.push(bytes.length);
    unsent += bytes.length;
    requester.onReply(bytes);
    return true;
  };
  const leader = new Forwarder(env, { send, unsentBytes: () => unsent }, slots, CLUSTER, SETTINGS);
  const large = array(Array.from({ length: 60 }, (_, at) => bulk(`${at}`.repeat(50_000))));
  const expected: Readonly<Record<string, Reply>> = { large, small: bulk('small') };
  const sendRead = (session: string): void =>
    requester.send(2, 7, 3, {
      ...{ session, kind: 'read', allowFollowerRead: false, body: REQUEST.body, deadlineMs: 5000 },
      onInterrupted: () => {},
      onForwardOutcome: (outcome) => {
        // Compare bytes, because a diff of several megabytes would be unreadable.
        const [reply] = outcome.kind === 'done' ? outcome.replies : [];
        arrived.push(
          reply !== undefined && bytesOf(reply).equals(bytesOf(expected[session]!)) ? session : 'other',
        );
      },
    });
  sendRead('large');
  sendRead('small');
  for (const bytes of requests) leader.onRequest(1, bytes);
  toLeader[0]!.done({ kind: 'done', replies: [large] });
  await clock.pass(5);
  const before = sizes.length;
  assert.ok(
    before > 2 && unsent < 1_500_000,
    `${before} chunks and ${unsent} bytes were sent before the stream was full`,
  );
  toLeader[1]!.done({ kind: 'done', replies: [bulk('small')] });
  assert.deepEqual(arrived, ['small']);
  for (let round = 0; round < 20 && arrived.length < 2; round++) {
    unsent = 0;
    await clock.pass(5);
  }
  assert.deepEqual(arrived, ['small', 'large']);
  assert.ok(sizes.every((size) => size < 200_000));
});

test('a node that does not support chunks gets its reply in one message', () => {
  const { forwarder, requests, replies } = createForwarder();
  forwarder.onRequest(5, encodeRequest({ ...REQUEST, access: 'read' }));
  const value = 'x'.repeat(1_000_000);
  requests[0]!.request.done({ kind: 'done', replies: [bulk(value)] });
  assert.deepEqual(replies[0]!.message, {
    kind: 'done',
    requestId: 11,
    replies: [Buffer.from(`$${value.length}\r\n${value}\r\n`)],
  });
});

const bytesOf = (reply: Reply): Buffer => encoded(reply, 'peer');

for (const name of ['repliesToPeers', 'repliesFromPeers'] as const)
  test(`reads fail when ${name} is full, and writes get their replies`, async () => {
    const clock = new VirtualClock();
    const { env } = clock.env(1);
    env.memory[name].limitBytes = 1_500_000;
    const toLeader: SlotRequest<Reply>[] = [];
    const execute = (_groupId: number, request: SlotRequest<Reply>): void => void toLeader.push(request);
    const slots = { ...NO_SLOTS, execute };
    const send = (_to: number, stream: string, bytes: Buffer): boolean => {
      if (stream === 'request') forwarder.onRequest(1, bytes);
      else forwarder.onReply(bytes);
      return true;
    };
    const forwarder = new Forwarder(env, { send, unsentBytes: () => 0 }, slots, CLUSTER, SETTINGS);
    const arrived: string[] = [];
    for (const kind of ['read', 'read', 'read', 'write'] as const)
      forwarder.send(2, 7, 3, {
        session: 's',
        kind,
        allowFollowerRead: false,
        body: REQUEST.body,
        deadlineMs: 5000,
        onInterrupted: () => {},
        onForwardOutcome: (outcome) =>
          arrived.push(`${kind} ${outcome.kind === 'done' && outcome.replies[0]!.kind}`),
      });
    // Only a smaller reply is sent at the same time as an earlier one.
    const items = Array.from({ length: 1000 }, () => bulk(Buffer.alloc(1000)));
    for (const [at, request] of toLeader.entries())
      request.done({ kind: 'done', replies: [array(items.slice(at))] });
    await clock.pass(100);
    assert.ok(
      arrived.length === 4 && arrived.includes('read error') && arrived.includes('write array'),
      `${arrived}`,
    );
    assert.equal(env.memory.root.usedBytes, 0);
  });
