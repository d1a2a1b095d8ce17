/** Tests how a node resolves forwarded writes whose replies were lost, and how it keeps pipelines recoverable. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Request, resolveCommand } from '../../src/commands/core/command-table.js';
import type { WriteVerdict } from '../../src/node/routing/outcome-query.js';
import type { RouteOutcome } from '../../src/node/routing/route.js';
import { encodeReplyMessage, type WireReply } from '../../src/node/routing/wire.js';
import { bulk } from '../../src/resp/reply.js';
import { GROUP, RouterHarness } from './router-harness.js';

function withLeader(...writes: readonly string[]): RouterHarness {
  const harness = new RouterHarness();
  harness.usesWriteIds = true;
  harness.setLeader(2, 1);
  for (const write of writes) harness.submit('write', write);
  return harness;
}

function answer(
  harness: RouterHarness,
  from: number,
  verdicts: readonly WriteVerdict[],
  originOffset = 0,
): void {
  const requestId = harness.sent[0]!.request.writeId!.origin + originOffset;
  harness.forwarder.onReply(encodeReplyMessage({ kind: 'outcomes', requestId, verdicts }), from);
}

const idOf = (harness: RouterHarness, at: number) => harness.sent[at]!.request.writeId!;

test('a committed write gets its reply, and the others are sent again in order, before newer ones', async () => {
  const harness = withLeader('a', 'b', 'c');
  harness.down(2);
  harness.setLeader(3, 2);
  harness.submit('write', 'd');
  await harness.clock.pass(100);
  const [a, b, c] = [0, 1, 2].map((at) => idOf(harness, at).sequence) as [number, number, number];
  assert.deepEqual(harness.outcomeQueries.at(-1)?.query.sequences, [a, b, c]);
  assert.equal(harness.sent.length, 3);
  answer(harness, 3, [
    { kind: 'notLogged', sequence: c },
    { kind: 'done', sequence: a, replies: [bulk('first')], logPosition: { index: 9, term: 1 } },
    { kind: 'notLogged', sequence: b },
  ]);
  await harness.clock.pass(10);
  assert.deepEqual(harness.replies, ['a -> first']);
  assert.deepEqual(harness.sentCommands.slice(3), ['3: b', '3: c', '3: d']);
  assert.deepEqual(harness.session.writes.list()[0]?.at, { index: 9, term: 1 });
  assert.ok(idOf(harness, 3).sequence > c);
});

test('a write is uncertain only after every replica has said that it cannot tell', async () => {
  const harness = withLeader('a');
  harness.down(2);
  const unknown = [{ kind: 'unknown', sequence: idOf(harness, 0).sequence }] as const;
  answer(harness, 3, unknown);
  await harness.clock.pass(1000);
  assert.deepEqual(harness.replies, []);
  answer(harness, 2, unknown);
  await harness.clock.pass(100);
  assert.deepEqual(harness.replies, ['a -> unknown']);
});

for (const [ending, expected] of [
  ['ends', 'xxxxxxxxxxy'],
  ['stops', 'unknown'],
])
  test(`a write in doubt waits while its large reply is arriving, until that ${ending}`, async () => {
    const harness = withLeader('a', 'b');
    const [large, other] = harness.sent.map(({ request }) => request.requestId) as [number, number];
    const reply = (message: WireReply) => harness.forwarder.onReply(encodeReplyMessage(message), 2);
    reply({ kind: 'part', requestId: large, bytes: Buffer.from('$11\r\n') });
    reply({ kind: 'unknown', requestId: other });
    for (const node of [2, 3])
      answer(harness, node, [{ kind: 'unknown', sequence: idOf(harness, 0).sequence }]);
    for (let part = 0; part < 10; part++) {
      await harness.clock.pass(100);
      reply({ kind: 'part', requestId: large, bytes: Buffer.from('x') });
    }
    assert.deepEqual(harness.replies, []);
    if (ending === 'ends')
      reply({ kind: 'done', requestId: large, replies: [Buffer.from('y\r\n')], at: { index: 9, term: 1 } });
    await harness.clock.pass(1000);
    assert.deepEqual(harness.replies, [`a -> ${expected}`]);
  });

test('a write in doubt waits behind the large reply to another write, until the request timeout', async () => {
  const harness = withLeader('a', 'b');
  const [large, other] = harness.sent.map(({ request }) => request.requestId) as [number, number];
  const reply = (message: WireReply) => harness.forwarder.onReply(encodeReplyMessage(message), 2);
  const stream = async (parts: number): Promise<void> => {
    for (let part = 0; part < parts; part++) {
      await harness.clock.pass(100);
      reply({ kind: 'part', requestId: large, bytes: Buffer.from('x') });
    }
  };
  reply({ kind: 'part', requestId: large, bytes: Buffer.from('$1000\r\n') });
  reply({ kind: 'unknown', requestId: other });
  for (const node of [2, 3])
    answer(harness, node, [{ kind: 'unknown', sequence: idOf(harness, 1).sequence }]);
  await stream(40);
  assert.deepEqual(harness.replies, []);
  await stream(20);
  assert.deepEqual(harness.replies, ['b -> unknown']);
});

test('without a verdict, a write is uncertain after the request timeout and is never sent again', async () => {
  const harness = withLeader('a');
  harness.down(2);
  harness.setLeader(3, 2);
  await harness.clock.pass(4900);
  assert.deepEqual(harness.replies, []);
  await harness.clock.pass(1000);
  assert.deepEqual([harness.replies, harness.sentCommands], [['a -> unknown'], ['2: a']]);
});

test("a verdict for this node's previous process is ignored, and the leader's late reply is accepted", async () => {
  const harness = withLeader('a');
  harness.down(2);
  answer(harness, 3, [{ kind: 'notLogged', sequence: idOf(harness, 0).sequence }], 1);
  harness.done(harness.sent[0]!, 'late', { index: 9, term: 1 });
  await harness.clock.pass(100);
  assert.deepEqual([harness.replies, harness.sentCommands], [['a -> late'], ['2: a']]);
});

test('a late reply from a write that changed nothing does not overtake an earlier, fenced write', async () => {
  const harness = withLeader('push', 'pop');
  harness.down(2);
  harness.setLeader(3, 2);
  harness.done(harness.sent[1]!, 'empty');
  answer(
    harness,
    3,
    [0, 1].map((at) => ({ kind: 'notLogged', sequence: idOf(harness, at).sequence })),
  );
  await harness.clock.pass(100);
  assert.deepEqual([harness.replies, harness.sentCommands.slice(2)], [[], ['3: push', '3: pop']]);
});

test('a write to a silent or deposed leader is put in doubt without waiting for the timeout', async () => {
  for (const fail of [
    (one: RouterHarness) => one.silent.add(2),
    (one: RouterHarness) => Object.assign(one, { localApplied: { index: 8, term: 2 } }),
  ]) {
    const harness = withLeader('a');
    await harness.clock.pass(600);
    assert.equal(harness.outcomeQueries.length, 0);
    fail(harness);
    await harness.clock.pass(400);
    assert.ok(harness.outcomeQueries.some(({ peer }) => peer === 3));
  }
});

test('the low-water mark is the oldest write that has not completed', () => {
  const harness = withLeader('a', 'b', 'c');
  harness.done(harness.sent[1]!);
  harness.submit('write', 'd');
  harness.done(harness.sent[0]!);
  harness.submit('write', 'e');
  assert.deepEqual(
    [idOf(harness, 3).lowWater, idOf(harness, 4).lowWater],
    [idOf(harness, 0).sequence, idOf(harness, 2).sequence],
  );
});

function submitRead(harness: RouterHarness, text: string): void {
  const { spec, argv } = resolveCommand(text.split(' ').map((arg) => Buffer.from(arg))) as Request;
  const done = ({ kind }: RouteOutcome): void => void harness.replies.push(`${text} -> ${kind}`);
  const body = { kind: 'pipelined', commands: [argv] } as const;
  harness.session.execute(GROUP, { kind: 'read', allowFollowerRead: false, body, spec, done });
}

const accesses = ({ sent }: RouterHarness) =>
  sent.map(({ commandText, request }) => `${request.access} ${commandText}`);

test('a predictable read between two writes is logged, and any other read waits for the writes before it', async () => {
  const harness = withLeader('a');
  submitRead(harness, 'GET k');
  assert.deepEqual(accesses(harness), ['write a']);
  harness.submit('write', 'b');
  submitRead(harness, 'SRANDMEMBER k');
  harness.submit('write', 'c');
  assert.deepEqual(accesses(harness), ['write a', 'write GET k', 'write b']);
  for (const sent of [...harness.sent]) harness.done(sent);
  await harness.clock.pass(10);
  assert.deepEqual(accesses(harness).slice(3), ['read SRANDMEMBER k']);
  harness.done(harness.sent[3]!);
  await harness.clock.pass(10);
  assert.deepEqual(accesses(harness).slice(4), ['write c']);
});

test('a logged read that a full disk rejects is sent again as a read', async () => {
  const harness = withLeader('a');
  submitRead(harness, 'GET k');
  harness.submit('write', 'b');
  for (const sent of [...harness.sent]) harness.rejected(sent, 'diskFull');
  await harness.clock.pass(10);
  assert.deepEqual(accesses(harness).slice(3), ['read GET k']);
});

test('without write ids, reads and writes are in flight together, and a lost write is uncertain at once', async () => {
  const harness = new RouterHarness();
  harness.setLeader(2, 1);
  harness.submit('write', 'a');
  submitRead(harness, 'GET k');
  assert.deepEqual(accesses(harness), ['write a', 'read GET k']);
  assert.equal(harness.sent[0]!.request.writeId, undefined);
  harness.down(2);
  await harness.clock.pass(10);
  assert.deepEqual([harness.replies, harness.outcomeQueries], [['a -> unknown'], []]);
});
