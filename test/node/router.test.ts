/** Tests how a session's commands are routed to leaders: ordering, retries and timeouts. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { bulk } from '../../src/resp/reply.js';
import { GROUP, RouterHarness, SELF, type Sent } from './router-harness.js';

test('commands to one leader are pipelined in order, with the expected term', () => {
  const harness = new RouterHarness();
  harness.setLeader(2, 5);
  harness.submit('write', 'a');
  harness.submit('read', 'b');
  assert.deepEqual(harness.sentCommands, ['2: a', '2: b']);
  assert.ok(harness.sent.every(({ request }) => request.expectedTerm === 5 && request.session === 'session'));
  harness.done(harness.sent[1]!);
  harness.done(harness.sent[0]!);
  assert.deepEqual(harness.replies, ['b -> ok', 'a -> ok']);
});

test("a read is served immediately if possible, but never before its session's earlier requests to that slot", () => {
  const harness = new RouterHarness();
  harness.onReadNow = (session) => [bulk(`now, ${session}`)];
  harness.setLeader(2, 5);
  harness.submit('read', 'a');
  harness.submit('write', 'b');
  harness.submit('read', 'c');
  harness.submit('read', 'elsewhere', GROUP + 1);
  assert.deepEqual(harness.replies, ['a -> now, session', 'elsewhere -> now, session']);
  assert.deepEqual(harness.sentCommands, ['2: b', '2: c']);
  for (const one of harness.sent) harness.done(one);
  harness.submit('read', 'd');
  assert.deepEqual(harness.replies.slice(2), ['b -> ok', 'c -> ok', 'd -> now, session']);
});

test('commands wait for pending ones before going to a new leader, and other slots are not delayed', () => {
  const harness = new RouterHarness();
  harness.setLeader(2, 5);
  harness.submit('write', 'a');
  harness.setLeader(3, 6);
  harness.submit('write', 'b');
  harness.setLeader(3, 1, GROUP + 1);
  harness.submit('write', 'elsewhere', GROUP + 1);
  assert.deepEqual(harness.sentCommands, ['2: a', '3: elsewhere']);
  harness.done(harness.sent[0]!);
  assert.deepEqual(harness.sentCommands, ['2: a', '3: elsewhere', '3: b']);
});

test('commands rejected by a former leader are retried in order, once all pending ones have ended', () => {
  const harness = new RouterHarness();
  harness.setLeader(2, 5);
  for (const command of ['a', 'b', 'c']) harness.submit('write', command);
  const [a, b, c] = harness.sent as [Sent, Sent, Sent];
  harness.rejected(c, 'notLeader', { nodeId: 3, term: 6 });
  harness.rejected(a, 'notLeader', { nodeId: 3, term: 6 });
  harness.submit('write', 'd');
  assert.equal(harness.sent.length, 3);
  harness.rejected(b, 'notLeader', { nodeId: 3, term: 6 });
  assert.deepEqual(harness.sentCommands.slice(3), ['3: a', '3: b', '3: c', '3: d']);
  assert.deepEqual(harness.replies, []);
});

test('a leader hint in a rejection does not let a later waiting command go first', () => {
  const harness = new RouterHarness();
  harness.setLeader(2, 5);
  harness.submit('write', 'a');
  harness.leaders.forgetNode(2);
  harness.submit('write', 'b');
  harness.rejected(harness.sent[0]!, 'notLeader', { nodeId: 3, term: 6 });
  assert.deepEqual(harness.sentCommands, ['2: a', '3: a', '3: b']);
});

for (const reason of ['tableFull', 'busy', 'notLeader', 'moved'] as const)
  for (const waitsFor of ['a task', 'a leader'])
    test(`a long pipeline that waits for ${waitsFor} can be rejected at once as ${reason}`, async () => {
      const harness = new RouterHarness();
      const count = 10_000;
      const lead = () => harness.setLeader(harness.router.nodeId, 5);
      harness.onLocal = ({ request }) => request.done({ kind: 'rejected', reason });
      if (waitsFor === 'a task') {
        lead();
        harness.pipeline.runTask(queueMicrotask);
      }
      for (let at = 0; at < count; at++) harness.send(`SET k ${at}`);
      lead();
      await harness.clock.pass(4500);
      assert.equal(harness.replies.length, count);
    });

test('after a membership change the router queries the new members, and clients see no error', async () => {
  const harness = new RouterHarness();
  harness.setLeader(2, 5);
  harness.submit('write', 'a');
  harness.submit('read', 'b');
  // The old leader transferred leadership and lost its replica, so it has no leader hint.
  for (const one of harness.sent.slice()) harness.rejected(one, 'notLeader');
  await harness.clock.pass(200);
  assert.deepEqual([harness.sent.length, harness.replies], [2, []]);
  harness.members = [4, 5];
  harness.leaderHints.set(5, { nodeId: 4, term: 7 });
  await harness.clock.pass(200);
  assert.deepEqual(harness.sentCommands.slice(2), ['4: a', '4: b']);
  for (const one of harness.sent.slice(2)) harness.done(one);
  assert.deepEqual(harness.replies, ['a -> ok', 'b -> ok']);
});

test('a write with an unknown outcome is not retried, and a read is', () => {
  const harness = new RouterHarness();
  harness.setLeader(2, 5);
  harness.submit('write', 'w');
  harness.submit('read', 'r');
  harness.down(2);
  assert.deepEqual(harness.replies, ['w -> unknown']);
  harness.setLeader(3, 6);
  assert.deepEqual(harness.sentCommands, ['2: w', '2: r', '3: r']);
  harness.done(harness.sent[0]!);
  assert.deepEqual(harness.replies, ['w -> unknown']);
});

test('other rejections are returned to the client without a retry', () => {
  for (const reason of ['busy', 'tooLarge', 'diskFull', 'timeout'] as const) {
    const harness = new RouterHarness();
    harness.setLeader(2, 5);
    harness.submit('write', 'w');
    harness.rejected(harness.sent[0]!, reason);
    assert.deepEqual(harness.replies, [`w -> ${reason}`]);
    assert.equal(harness.sent.length, 1);
  }
});

test('without a leader, the router queries members a few times per second and then rejects the request', async () => {
  const harness = new RouterHarness();
  harness.submit('write', 'w');
  await harness.clock.pass(1999);
  assert.deepEqual(harness.replies, []);
  assert.ok(
    harness.leaderQueries.length >= 10 && harness.leaderQueries.length <= 50,
    `${harness.leaderQueries.length}`,
  );
  assert.deepEqual(new Set(harness.leaderQueries), new Set([2, 3]));
  await harness.clock.pass(2);
  assert.deepEqual(harness.replies, ['w -> noLeader']);
  const count = harness.leaderQueries.length;
  await harness.clock.pass(1000);
  assert.ok(harness.leaderQueries.length <= count + 1, 'the queries stop when no request is waiting');
});

test('waiting commands are sent in order as soon as a member reports the leader', async () => {
  const harness = new RouterHarness();
  harness.submit('write', 'a');
  harness.submit('write', 'b');
  harness.leaderHints.set(2, { nodeId: 3, term: 4 });
  harness.leaderHints.set(3, { nodeId: 3, term: 4 });
  await harness.clock.pass(5);
  assert.deepEqual(harness.sentCommands, ['3: a', '3: b']);
});

test('a persistently stale leader hint does not cause a busy loop', async () => {
  const harness = new RouterHarness();
  const hint = { nodeId: 3, term: 4 };
  for (const member of [2, 3]) harness.leaderHints.set(member, hint);
  harness.setLeader(3, 4);
  harness.submit('write', 'w');
  for (let passed = 0; passed < 2500 && harness.replies.length === 0; passed++) {
    const last = harness.sent.at(-1)!;
    harness.rejected(last, 'notLeader', hint);
    await harness.clock.pass(1);
  }
  assert.deepEqual(harness.replies, ['w -> noLeader']);
  assert.ok(harness.sent.length < 60, `${harness.sent.length}`);
});

test('a write to an unreachable peer is retried, because it was never sent', async () => {
  const harness = new RouterHarness();
  harness.setLeader(2, 5);
  harness.unreachable.add(2);
  harness.submit('write', 'w');
  assert.deepEqual([harness.replies, harness.sent], [[], []]);
  harness.setLeader(3, 6);
  assert.deepEqual(harness.sentCommands, ['3: w']);
});

test('without a reply by the deadline and grace period, a write is unknown and a read times out', async () => {
  const harness = new RouterHarness({ requestTimeoutMs: 1000, noLeaderTimeoutMs: 500 });
  harness.setLeader(2, 5);
  harness.submit('write', 'w');
  harness.submit('read', 'r');
  await harness.clock.pass(1400);
  assert.deepEqual(harness.replies, []);
  await harness.clock.pass(600);
  assert.deepEqual(harness.replies, ['w -> unknown', 'r -> timeout']);
  assert.equal(harness.sent.length, 2);
});

test('a request does not time out while its peer keeps replying to others', async () => {
  const harness = new RouterHarness({ requestTimeoutMs: 1000, noLeaderTimeoutMs: 500 });
  harness.setLeader(2, 5);
  for (let count = 0; count < 40; count++) harness.submit('write', `${count}`);
  for (const one of harness.sent) {
    await harness.clock.pass(200);
    harness.done(one);
  }
  assert.deepEqual(
    harness.replies,
    harness.sent.map(({ commandText }) => `${commandText} -> ok`),
  );
});

test('a request does not time out while the local replica applies a slow entry, unlike fast ones', async () => {
  const harness = new RouterHarness({ requestTimeoutMs: 1000, noLeaderTimeoutMs: 500 });
  harness.setLeader(2, 5);
  harness.submit('write', 'w');
  for (let index = 0; index < 30; index++) {
    harness.localApplied = { index, term: 5, runningIndex: index + 1 };
    await harness.clock.pass(index === 0 ? 5000 : 100);
    if (index === 0) assert.deepEqual(harness.replies, []);
  }
  assert.deepEqual(harness.replies, ['w -> unknown']);
});

test('a request that waited behind earlier ones gets its full timeout', async () => {
  const harness = new RouterHarness({ requestTimeoutMs: 5000, noLeaderTimeoutMs: 2000 });
  harness.setLeader(2, 5);
  harness.submit('write', 'slow');
  harness.setLeader(3, 6);
  harness.submit('write', 'next');
  await harness.clock.pass(4000);
  harness.leaders.forgetNode(3);
  harness.done(harness.sent[0]!);
  await harness.clock.pass(1900);
  assert.deepEqual(harness.replies, ['slow -> ok']);
  harness.setLeader(3, 7);
  assert.deepEqual([harness.sent[1]!.commandText, harness.sent[1]!.request.remainingMs], ['next', 5000]);
});

test('a read is retried across repeated leader failures until it times out', async () => {
  const harness = new RouterHarness({ requestTimeoutMs: 1000, noLeaderTimeoutMs: 500 });
  for (let term = 1; harness.replies.length === 0 && term < 100; term++) {
    harness.setLeader(2, term);
    if (term === 1) harness.submit('read', 'r');
    await harness.clock.pass(100);
    harness.down(2);
  }
  assert.deepEqual(harness.replies, ['r -> timeout']);
  assert.ok(harness.sent.length >= 10, `${harness.sent.length}`);
});

test('a request goes to the local leader, and follows the leader hint if it is rejected', () => {
  const harness = new RouterHarness();
  harness.setLeader(SELF, 5);
  harness.submit('write', 'w');
  assert.deepEqual(
    harness.local.map(({ commandText, expectedTerm }) => [commandText, expectedTerm]),
    [['w', 5]],
  );
  harness.localLeadership = { nodeId: 2, term: 6 };
  harness.local[0]!.request.done({ kind: 'rejected', reason: 'notLeader' });
  assert.deepEqual(harness.sentCommands, ['2: w']);
});

test('a follower read goes to the local replica, and to the leader if it is rejected', () => {
  const harness = new RouterHarness();
  harness.setLeader(2, 5);
  harness.localLeadership = { nodeId: 2, term: 5 };
  harness.submitFollowerRead('r');
  assert.deepEqual(
    harness.local.map(({ commandText, expectedTerm, request }) => [
      commandText,
      expectedTerm,
      request.allowFollowerRead,
    ]),
    [['r', 0, true]],
  );
  assert.deepEqual(harness.sentCommands, []);
  harness.local[0]!.request.done({ kind: 'rejected', reason: 'notLeader' });
  assert.deepEqual(harness.sentCommands, ['2: r']);
});

test('a rejected follower read goes to the leader, and so does a later read that was already served', () => {
  const harness = new RouterHarness();
  harness.setLeader(2, 5);
  harness.localLeadership = { nodeId: 2, term: 5 };
  harness.submitFollowerRead('due');
  harness.submitFollowerRead('r');
  harness.local[1]!.request.done({ kind: 'done', replies: [bulk('ok')] });
  // The follower found an expired key.
  harness.local[0]!.request.done({ kind: 'rejected', reason: 'notLeader' });
  assert.deepEqual(harness.sentCommands, ['2: due', '2: r']);
  for (const one of harness.sent) harness.done(one);
  assert.deepEqual(harness.replies, ['due -> ok', 'r -> ok']);
});

test('a follower read that is rejected late gets the full time to find a leader', async () => {
  const harness = new RouterHarness();
  harness.setLeader(2, 5);
  harness.localLeadership = { nodeId: 2, term: 5 };
  harness.submitFollowerRead('r');
  await harness.clock.pass(2500);
  harness.localLeadership = { nodeId: 0, term: 6 };
  harness.local[0]!.request.done({ kind: 'rejected', reason: 'notLeader' });
  await harness.clock.pass(1900);
  assert.deepEqual([harness.replies, harness.sentCommands], [[], []]);
  harness.setLeader(3, 6);
  assert.deepEqual(harness.sentCommands, ['3: r']);
});

test('a write that a later read has overtaken is rejected instead of retried', () => {
  const harness = new RouterHarness();
  harness.setLeader(2, 5);
  harness.submit('write', 'w');
  harness.submit('read', 'r');
  harness.done(harness.sent[1]!);
  harness.rejected(harness.sent[0]!, 'notLeader', { nodeId: 3, term: 6 });
  assert.deepEqual(harness.replies, ['r -> ok', 'w -> noLeader']);
});

test("a follower read waits for the session's pending writes", () => {
  const harness = new RouterHarness();
  harness.setLeader(2, 5);
  harness.localLeadership = { nodeId: 2, term: 5 };
  harness.submit('write', 'w');
  harness.submitFollowerRead('r');
  assert.deepEqual(harness.local, []);
  harness.done(harness.sent[0]!);
  assert.deepEqual(
    harness.local.map(({ commandText }) => commandText),
    ['r'],
  );
});

test('a follower read goes to the leader if the node has no replica', () => {
  const harness = new RouterHarness();
  harness.setLeader(2, 5);
  harness.submitFollowerRead('r');
  assert.deepEqual(harness.sentCommands, ['2: r']);
});

test('an invalidated single-voter leader is rediscovered from the local replica', async () => {
  const harness = new RouterHarness();
  harness.members = [SELF];
  harness.localLeadership = { nodeId: SELF, term: 5 };
  harness.setLeader(SELF, 5);
  harness.submit('write', 'slow');
  harness.local[0]!.request.done({ kind: 'unknown' });
  harness.submit('write', 'next');
  await harness.clock.pass(100);
  assert.deepEqual(
    harness.local.map(({ commandText }) => commandText),
    ['slow', 'next'],
  );
});

test('a local replica that claims to lead but rejects requests is retried with a delay', async () => {
  const harness = new RouterHarness();
  harness.members = [SELF];
  harness.localLeadership = { nodeId: SELF, term: 5 };
  harness.setLeader(SELF, 5);
  harness.submit('write', 'w');
  for (let passed = 0, rejected = 0; passed < 2100; passed++) {
    if (rejected < harness.local.length)
      harness.local[rejected++]!.request.done({ kind: 'rejected', reason: 'notLeader' });
    await harness.clock.pass(1);
  }
  assert.deepEqual(harness.replies, ['w -> noLeader']);
  assert.ok(harness.local.length < 60, `${harness.local.length}`);
});

test('in any order of events, each command gets one reply, is pending at one leader at most, and runs in order', async () => {
  const step = fc.oneof(
    fc.record({ kind: fc.constantFrom('read' as const, 'write' as const) }),
    fc.record({ kind: fc.constant('lead' as const), node: fc.integer({ min: 2, max: 3 }) }),
    fc.record({ kind: fc.constantFrom('done' as const, 'refuse' as const), pick: fc.nat(5) }),
    fc.record({ kind: fc.constant('down' as const), node: fc.integer({ min: 2, max: 3 }) }),
    fc.record({ kind: fc.constant('pass' as const), ms: fc.nat(700) }),
  );
  const property = fc.property(fc.array(step, { maxLength: 30 }), async (steps) => {
    const harness = new RouterHarness({ requestTimeoutMs: 60_000, noLeaderTimeoutMs: 2000 });
    const open: Sent[] = [];
    const executed: number[] = [];
    let seen = 0;
    let term = 1;
    let count = 0;
    const checkOpenRequests = (): void => {
      for (; seen < harness.sent.length; seen++) open.push(harness.sent[seen]!);
      const targets = new Set(open.map(({ peer, request }) => `${peer}/${request.expectedTerm}`));
      assert.ok(targets.size <= 1, 'requests are pending at two leaders');
    };
    for (const one of steps) {
      if (one.kind === 'read' || one.kind === 'write') harness.submit(one.kind, `${count++}`);
      if (one.kind === 'lead') harness.setLeader(one.node, ++term);
      if (one.kind === 'done' && open.length > 0) {
        // A leader executes requests in arrival order.
        const next = open.shift()!;
        executed.push(Number(next.commandText));
        harness.done(next);
      }
      if (one.kind === 'refuse' && open.length > 0) {
        const [rejected] = open.splice(0, open.length);
        const all = [
          rejected!,
          ...harness.sent.filter((sent) => sent !== rejected && isPending(harness, sent)),
        ];
        for (const sent of all) harness.rejected(sent, 'notLeader');
      }
      if (one.kind === 'down') {
        for (let i = open.length - 1; i >= 0; i--) if (open[i]!.peer === one.node) open.splice(i, 1);
        harness.down(one.node);
      }
      if (one.kind === 'pass') await harness.clock.pass(one.ms);
      checkOpenRequests();
    }
    // A request that waits for earlier ones gets its own full timeout afterwards.
    await harness.clock.pass(125_000);
    assert.equal(harness.replies.length, count);
    assert.equal(new Set(harness.replies.map((reply) => reply.split(' ')[0])).size, count);
    assert.deepEqual(
      executed,
      [...executed].sort((a, b) => a - b),
    );
  });
  await fc.assert(property, { numRuns: 60 });
});

/** Returns true if the request has no reply yet. */
function isPending(harness: RouterHarness, sent: Sent): boolean {
  return harness.replies.every((reply) => !reply.startsWith(`${sent.commandText} `));
}
