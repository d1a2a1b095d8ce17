/**
 * Tests a blocking command on the client's node: which slots it queries, how it is woken, and how it cleans
 * up.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { BlockedCall } from '../../src/node/clients/blocked/blocked-call.js';
import { BlockedCalls } from '../../src/node/routing/blocked-calls.js';
import type { RouteOutcome, RouteRequest } from '../../src/node/routing/route.js';
import type { Completion } from '../../src/resp/handler.js';
import { bulk, integer, NULL_ARRAY, type Reply } from '../../src/resp/reply.js';
import { VirtualClock } from '../pm/virtual-env.js';

const NOTHING: RouteOutcome = { kind: 'done', replies: [NULL_ARRAY] };
const done = (text: string): RouteOutcome => ({ kind: 'done', replies: [bulk(text)] });

/** Group n is led by node n. */
class BlockedCallHarness {
  readonly clock = new VirtualClock();
  readonly env = this.clock.env(1).env;
  readonly calls = new BlockedCalls(this.env);
  /** The requests sent, the replies to the client and the wait queues left, in order. */
  readonly log: string[] = [];
  private readonly pending: { readonly groupId: number; readonly request: RouteRequest }[] = [];
  rejection: Reply | undefined;

  wait(
    groupIds: readonly number[],
    timeoutMs = Number.POSITIVE_INFINITY,
    runCrossSlot?: () => Promise<RouteOutcome>,
  ): BlockedCall {
    let routes = 0;
    const call = new BlockedCall(
      {
        env: this.env,
        calls: this.calls,
        scheduler: { defer: (run) => this.env.defer(run), isTimeUp: () => false },
        queue: { name: 's', execute: (groupId, request) => this.take(groupId, request) },
        leave: (node, groupId, _session, part) => void this.log.push(`leave ${node} ${groupId} ${part}`),
        rejection: () => this.rejection,
        // Each reroute simulates a split that moves the keys to the next group.
        route: () => {
          const offset = routes++;
          const argv = [Buffer.from('blpop')];
          return { parts: groupIds.map((groupId) => ({ groupId: groupId + offset, argv })), runCrossSlot };
        },
        rerouteMsMax: 1000,
      },
      { tableId: 0, kind: 'write', timeoutMs },
      (reply) => void this.log.push(`told ${formatReply(reply)}`),
    );
    call.start();
    return call;
  }

  reply(outcome: RouteOutcome): void {
    const { groupId, request } = this.pending.shift()!;
    request.done(outcome, { nodeId: groupId, term: 1 });
  }

  get newEvents(): string {
    return this.log.splice(0).join(', ');
  }

  private take(groupId: number, request: RouteRequest): void {
    this.log.push(`${request.kind} ${groupId}`);
    this.pending.push({ groupId, request });
  }
}

test('a call that has been tried in one slot sees a rejection before it takes an element in the next', () => {
  const harness = new BlockedCallHarness();
  const call = harness.wait([1, 2]);
  harness.rejection = { kind: 'error', text: 'NOPERM no longer allowed' };
  call.wake(2, 1);
  harness.reply(NOTHING);
  assert.equal(harness.newEvents, 'write 1, leave 1 1 0, told NOPERM');
});

test('a client that closes its sending side during the first pass still has each key tried', () => {
  const harness = new BlockedCallHarness();
  harness.wait([1, 2]).timeOut();
  harness.reply(NOTHING);
  harness.reply(done('element'));
  assert.equal(harness.newEvents, 'write 1, write 2, leave 1 1 0, told element');
});

function formatReply(reply: Completion): string {
  if (reply.kind === 'bulk') return reply.bytes.toString();
  return reply.kind === 'error' ? reply.text.split(' ')[0]! : reply.kind;
}

test('queries the slots in order, blocks, and retries at the slot that wakes it', async () => {
  const harness = new BlockedCallHarness();
  harness.wait([1, 2, 1]);
  for (const part of [0, 1, 2]) {
    assert.equal(harness.newEvents, `write ${[1, 2, 1][part]}`);
    harness.reply(NOTHING);
  }
  await harness.clock.pass(1e9);
  assert.equal(harness.newEvents, '');
  assert.ok(harness.calls.wake(2, 's', 1));
  assert.equal(harness.newEvents, 'write 2');
  // A wake-up may be spurious. A wake-up from another slot during the retry must not be lost.
  harness.calls.wake(1, 's', 2);
  harness.reply(NOTHING);
  assert.equal(harness.newEvents, 'write 1');
  harness.reply(done('x'));
  assert.equal(harness.newEvents, 'leave 1 1 0, leave 2 2 1, told x');
  assert.equal(harness.calls.wake(1, 's', 0), false);
});

test('times out to the millisecond, but only after every slot has replied', async () => {
  const harness = new BlockedCallHarness();
  harness.wait([1], 1500);
  harness.reply(NOTHING);
  await harness.clock.pass(1499);
  assert.equal(harness.newEvents, 'write 1');
  await harness.clock.pass(1);
  assert.equal(harness.newEvents, 'leave 1 1 0, told null');
  harness.wait([1, 2], 1);
  await harness.clock.pass(100);
  harness.reply(NOTHING);
  assert.equal(harness.newEvents, 'write 1, write 2');
  harness.reply(done('y'));
  assert.equal(harness.newEvents, 'leave 1 1 0, told y');
  const month = 30 * 24 * 3600 * 1000;
  harness.wait([1], month);
  harness.reply(NOTHING);
  await harness.clock.pass(month - 1);
  assert.equal(harness.newEvents, 'write 1');
  await harness.clock.pass(1);
  assert.match(harness.newEvents, /told null/);
});

test('a blocked client survives a leader failure, and a client with a pop in flight is disconnected', async () => {
  const harness = new BlockedCallHarness();
  harness.wait([1, 2]);
  harness.reply(NOTHING);
  harness.reply(NOTHING);
  assert.equal(harness.newEvents, 'write 1, write 2');
  harness.calls.peerDown(2);
  assert.equal(harness.newEvents, 'read 2');
  harness.reply({ kind: 'rejected', reason: 'noLeader' });
  await harness.clock.pass(100);
  assert.equal(harness.newEvents, 'read 2');
  // The probe finds an element, so the call pops it.
  harness.reply({ kind: 'done', replies: [integer(1)] });
  assert.equal(harness.newEvents, 'write 2');
  harness.reply({ kind: 'unknown' });
  assert.equal(harness.newEvents, 'leave 1 1 0, told close');
});

test('a disconnected client leaves all wait queues, including one that it is just entering', () => {
  const harness = new BlockedCallHarness();
  const call = harness.wait([1, 2]);
  harness.reply(NOTHING);
  call.onDisconnect();
  assert.equal(harness.newEvents, 'write 1, write 2, leave 1 1 0, told close');
  harness.reply(NOTHING);
  assert.equal(harness.newEvents, 'leave 2 2 1');
});

test('CLIENT UNBLOCK ends a wait in a permitted table, unless an element arrives first', async () => {
  const harness = new BlockedCallHarness();
  const mayUse = (tableId: number): boolean => tableId === 0;
  harness.wait([1]);
  const late = harness.calls.unblock('s', 'error', mayUse);
  harness.reply(done('x'));
  assert.equal(await late, false);
  assert.equal(harness.newEvents, 'write 1, told x');
  for (const [by, expected] of [
    ['timeout', 'null'],
    ['error', 'UNBLOCKED'],
  ] as const) {
    harness.wait([1]);
    harness.reply(NOTHING);
    assert.equal(await harness.calls.unblock('s', by, () => false), false);
    assert.equal(await harness.calls.unblock('s', by, mayUse), true);
    assert.equal(harness.newEvents, `write 1, leave 1 1 0, told ${expected}`);
  }
  assert.equal(await harness.calls.unblock('s', 'error', mayUse), false);
});

test('a cross-slot blocking command runs as a transaction, and blocks at the slot of its source key', async () => {
  const harness = new BlockedCallHarness();
  const outcomes = [done('x'), NOTHING, NOTHING];
  harness.wait([1], undefined, async () => {
    harness.log.push('unit');
    return outcomes.pop()!;
  });
  await turn();
  assert.equal(harness.newEvents, 'unit, read 1');
  harness.reply(NOTHING);
  harness.calls.wake(1, 's', 0);
  await turn();
  assert.equal(harness.newEvents, 'unit, read 1');
  harness.reply({ kind: 'done', replies: [integer(1)] });
  await turn();
  assert.equal(harness.newEvents, 'unit, leave 1 1 0, told x');
});

test('a stopping node disconnects blocked clients without a reply', () => {
  const harness = new BlockedCallHarness();
  harness.wait([1]);
  harness.reply(NOTHING);
  harness.calls.disconnectAll();
  assert.equal(harness.newEvents, 'write 1, leave 1 1 0, told close');
});
