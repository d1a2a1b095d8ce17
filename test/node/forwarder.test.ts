/** The serving side of a forwarded request, and what a malformed peer may and may not do. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Forwarder, type LocalSlots } from '../../src/node/routing/forwarder.js';
import {
  decodeReplyMessage,
  decodeRequest,
  encodeReplyMessage,
  encodeRequest,
} from '../../src/node/routing/wire.js';
import { array, bulk, type Reply } from '../../src/resp/reply.js';
import type { SlotRequest } from '../../src/slot/requests/request.js';
import type { AckQuery } from '../../src/slot/requests/wait-acks.js';
import { FormatError } from '../../src/util/bytes.js';
import { VirtualClock } from '../pm/virtual-env.js';
import { encoded } from '../resp/feeding.js';
import { Fleet } from './fleet.js';

interface Served {
  readonly forwarder: Forwarder;
  readonly requests: { readonly request: SlotRequest<Reply>; readonly expectedTerm: number }[];
  readonly replies: { readonly to: number; readonly message: ReturnType<typeof decodeReplyMessage> }[];
}

/** `bytesMax`: the lane has no room for more in one message. */
function serving(bytesMax = Number.POSITIVE_INFINITY): Served {
  const requests: Served['requests'] = [];
  const replies: Served['replies'] = [];
  const send = (to: number, lane: string, bytes: Buffer): boolean => {
    assert.equal(lane, 'reply');
    if (bytes.length > bytesMax) return false;
    replies.push({ to, message: decodeReplyMessage(bytes) });
    return true;
  };
  const slots = {
    readNow: () => undefined,
    execute: (_groupId: number, request: SlotRequest<Reply>, expectedTerm: number): void =>
      void requests.push({ request, expectedTerm }),
    leadership: () => ({ nodeId: 9, term: 4 }),
    rangeOf: () => undefined,
    removalProof: (groupId: number, memberId: number) => ({
      verdict: groupId === 7 && memberId === 4294967298 ? ('removed' as const) : ('unknown' as const),
      term: 4,
    }),
    queryAcks: (groupId: number, question: AckQuery) =>
      question.reply(groupId === 7 ? { kind: 'acks', count: 2, lost: false } : { kind: 'rejected' }),
    removeWaiter: () => {},
  };
  return {
    forwarder: new Forwarder(new VirtualClock().env(1).env, { send, unsentBytes: () => 0 }, slots, 5000),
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

test('a request is executed here with its term, session and what is left of its time, and answered to whom it came from', () => {
  const { forwarder, requests, replies } = serving();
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

test('for an answer that finds no room a word goes: a read was not done, of a write nobody knows', () => {
  const { forwarder, requests, replies } = serving(1000);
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

test('a refusal says who leads; an unknown outcome says just that', () => {
  const { forwarder, requests, replies } = serving();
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

test('the question who leads is answered from the own replica', () => {
  const { forwarder, replies } = serving();
  forwarder.onRequest(5, encodeRequest({ kind: 'leader', requestId: 1, groupId: 7 }));
  assert.deepEqual(replies, [{ to: 5, message: { kind: 'leader', requestId: 1, leaderNodeId: 9, term: 4 } }]);
});

test('the question of a member is answered from the own replica; the answer goes to who asked, once', async () => {
  const { forwarder, replies } = serving();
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
  const asked: Buffer[] = [];
  const send = (_to: number, _lane: string, bytes: Buffer): boolean => asked.push(bytes) > 0;
  const asking = new Forwarder(clock.env(1).env, { send, unsentBytes: () => 0 }, {} as LocalSlots, 5000);
  const heard: string[] = [];
  for (const term of [4, 5]) {
    asking.requestRemovalProof(
      2,
      7,
      9,
      1,
      ({ verdict, term: of }) => void heard.push(`${term}: ${verdict} in ${of}`),
    );
    const { requestId } = decodeRequest(asked.at(-1)!);
    const reply = encodeReplyMessage({ kind: 'removalProof', requestId, verdict: 'removed', term });
    if (term === 5) await clock.pass(1000);
    asking.onReply(reply);
    asking.onReply(reply);
  }
  assert.deepEqual(heard, ['4: removed in 4'], 'too late is not at all');
});

test('a reply to nothing, a late one and a second one change nothing; a torn one is malformed', () => {
  const fleet = new Fleet();
  fleet.leads(2, 1);
  fleet.ask('write', 'w');
  const [sent] = fleet.sent;
  const { requestId } = sent!.request;
  fleet.forwarder.onReply(encodeReplyMessage({ kind: 'unknown', requestId: requestId + 99 }));
  assert.throws(
    () =>
      fleet.forwarder.onReply(
        encodeReplyMessage({ kind: 'done', requestId, replies: [Buffer.from('$5\r\nab')] }),
      ),
    FormatError,
  );
  assert.deepEqual(fleet.replies, []);
  fleet.done(sent!);
  fleet.done(sent!);
  fleet.down(2);
  assert.deepEqual(fleet.replies, ['w -> ok']);
});

test('a large reply comes in parts, small ones pass between them, and what arrives is the reply', async () => {
  const clock = new VirtualClock();
  const { env } = clock.env(1);
  const sizes: number[] = [];
  const arrived: string[] = [];
  let unsent = 0;
  const asking = new Forwarder(
    env,
    { send: (_to, _lane, bytes) => requests.push(bytes) > 0, unsentBytes: () => 0 },
    {} as LocalSlots,
    5000,
  );
  const requests: Buffer[] = [];
  const toLeader: SlotRequest<Reply>[] = [];
  const slots = {
    readNow: () => undefined,
    execute: (_groupId: number, request: SlotRequest<Reply>): void => void toLeader.push(request),
  } as unknown as LocalSlots;
  const send = (_to: number, _lane: string, bytes: Buffer): boolean => {
    sizes.push(bytes.length);
    unsent += bytes.length;
    asking.onReply(bytes);
    return true;
  };
  const leader = new Forwarder(env, { send, unsentBytes: () => unsent }, slots, 5000);
  const large = array(Array.from({ length: 60 }, (_, at) => bulk(`${at}`.repeat(50_000))));
  const expected: Readonly<Record<string, Reply>> = { large, small: bulk('small') };
  const ask = (session: string): void =>
    asking.send(2, 7, 3, {
      ...{ session, kind: 'read', allowFollowerRead: false, body: REQUEST.body, deadlineMs: 5000 },
      onForwardOutcome: (outcome) => {
        // Compared as bytes: of megabytes that differ nobody wants to see the difference.
        const [reply] = outcome.kind === 'done' ? outcome.replies : [];
        arrived.push(
          reply !== undefined && bytesOf(reply).equals(bytesOf(expected[session]!)) ? session : 'other',
        );
      },
    });
  ask('large');
  ask('small');
  for (const bytes of requests) leader.onRequest(1, bytes);
  toLeader[0]!.done({ kind: 'done', replies: [large] });
  await clock.pass(5);
  const before = sizes.length;
  assert.ok(
    before > 2 && unsent < 1_500_000,
    `${before} parts, ${unsent} bytes, and the stream takes no more`,
  );
  toLeader[1]!.done({ kind: 'done', replies: [bulk('small')] });
  assert.deepEqual(arrived, ['small']);
  for (let turn = 0; turn < 20 && arrived.length < 2; turn++) {
    unsent = 0;
    await clock.pass(5);
  }
  assert.deepEqual(arrived, ['small', 'large']);
  assert.ok(sizes.every((size) => size < 200_000));
});

test('a node of a version that knows no parts gets its reply whole', () => {
  const { forwarder, requests, replies } = serving();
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
