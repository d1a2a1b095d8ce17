/** A client's call that waits: what it asks whom, what it hears, and what it leaves behind. */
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

/** Groups 1, 2, ... are led by nodes 1, 2, ... */
class World {
  readonly clock = new VirtualClock();
  readonly env = this.clock.env(1).env;
  readonly calls = new BlockedCalls(this.env);
  /** What was asked, what its client was told, and which lines it left; in order. */
  readonly log: string[] = [];
  private readonly asked: { readonly groupId: number; readonly request: RouteRequest }[] = [];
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
        queue: { name: 's', execute: (groupId, request) => this.take(groupId, request) },
        leave: (node, groupId, _session, part) => void this.log.push(`leave ${node} ${groupId} ${part}`),
        rejection: () => this.rejection,
        // After each split the keys are in the group with the next number.
        route: () => {
          const offset = routes++;
          const argv = [Buffer.from('blpop')];
          return { parts: groupIds.map((groupId) => ({ groupId: groupId + offset, argv })), runCrossSlot };
        },
        rerouteMsMax: 1000,
      },
      { tableId: 0, kind: 'write', timeoutMs },
      (reply) => void this.log.push(`told ${described(reply)}`),
    );
    call.start();
    return call;
  }

  reply(outcome: RouteOutcome): void {
    const { groupId, request } = this.asked.shift()!;
    request.done(outcome, { nodeId: groupId, term: 1 });
  }

  get news(): string {
    return this.log.splice(0).join(', ');
  }

  private take(groupId: number, request: RouteRequest): void {
    this.log.push(`${request.kind} ${groupId}`);
    this.asked.push({ groupId, request });
  }
}

function described(reply: Completion): string {
  if (reply.kind === 'bulk') return reply.bytes.toString();
  return reply.kind === 'error' ? reply.text.split(' ')[0]! : reply.kind;
}

test('slots are asked one after the other; then it rests, and goes where something has come', async () => {
  const world = new World();
  world.wait([1, 2, 1]);
  for (const part of [0, 1, 2]) {
    assert.equal(world.news, `write ${[1, 2, 1][part]}`);
    world.reply(NOTHING);
  }
  await world.clock.pass(1e9);
  assert.equal(world.news, '');
  assert.ok(world.calls.wake(2, 's', 1));
  assert.equal(world.news, 'write 2');
  // It may have come in vain; and what it hears of meanwhile is not forgotten.
  world.calls.wake(1, 's', 2);
  world.reply(NOTHING);
  assert.equal(world.news, 'write 1');
  world.reply(done('x'));
  assert.equal(world.news, 'leave 1 1 0, leave 2 2 1, told x');
  assert.equal(world.calls.wake(1, 's', 0), false);
});

test('time that runs out is told to the millisecond, but not before each slot was asked, nor while one may answer', async () => {
  const world = new World();
  world.wait([1], 1500);
  world.reply(NOTHING);
  await world.clock.pass(1499);
  assert.equal(world.news, 'write 1');
  await world.clock.pass(1);
  assert.equal(world.news, 'leave 1 1 0, told null');
  world.wait([1, 2], 1);
  await world.clock.pass(100);
  world.reply(NOTHING);
  assert.equal(world.news, 'write 1, write 2');
  world.reply(done('y'));
  assert.equal(world.news, 'leave 1 1 0, told y');
  const month = 30 * 24 * 3600 * 1000;
  world.wait([1], month);
  world.reply(NOTHING);
  await world.clock.pass(month - 1);
  assert.equal(world.news, 'write 1');
  await world.clock.pass(1);
  assert.match(world.news, /told null/);
});

test('with a leader a client that only waits loses nothing; one whose pop was under way is cut off', async () => {
  const world = new World();
  world.wait([1, 2]);
  world.reply(NOTHING);
  world.reply(NOTHING);
  assert.equal(world.news, 'write 1, write 2');
  world.calls.peerDown(2);
  assert.equal(world.news, 'read 2');
  world.reply({ kind: 'rejected', reason: 'noLeader' });
  await world.clock.pass(100);
  assert.equal(world.news, 'read 2');
  // There is something: now it is taken.
  world.reply({ kind: 'done', replies: [integer(1)] });
  assert.equal(world.news, 'write 2');
  world.reply({ kind: 'unknown' });
  assert.equal(world.news, 'leave 1 1 0, told close');
});

test('a client that is gone is taken out of its lines, also of one that it enters at that moment', () => {
  const world = new World();
  const call = world.wait([1, 2]);
  world.reply(NOTHING);
  call.onDisconnect();
  assert.equal(world.news, 'write 1, write 2, leave 1 1 0, told close');
  world.reply(NOTHING);
  assert.equal(world.news, 'leave 2 2 1');
});

test('CLIENT UNBLOCK ends a wait, unless something comes all the same, and only in tables that the asking one may use', async () => {
  const world = new World();
  const mayUse = (tableId: number): boolean => tableId === 0;
  world.wait([1]);
  const late = world.calls.unblock('s', 'error', mayUse);
  world.reply(done('x'));
  assert.equal(await late, false);
  assert.equal(world.news, 'write 1, told x');
  for (const [by, told] of [
    ['timeout', 'null'],
    ['error', 'UNBLOCKED'],
  ] as const) {
    world.wait([1]);
    world.reply(NOTHING);
    assert.equal(await world.calls.unblock('s', by, () => false), false);
    assert.equal(await world.calls.unblock('s', by, mayUse), true);
    assert.equal(world.news, `write 1, leave 1 1 0, told ${told}`);
  }
  assert.equal(await world.calls.unblock('s', 'error', mayUse), false);
});

test('a command that needs other slots, too, is run over them, and waits where its element comes from', async () => {
  const world = new World();
  const outcomes = [done('x'), NOTHING, NOTHING];
  world.wait([1], undefined, async () => {
    world.log.push('unit');
    return outcomes.pop()!;
  });
  await turn();
  assert.equal(world.news, 'unit, read 1');
  world.reply(NOTHING);
  world.calls.wake(1, 's', 0);
  await turn();
  assert.equal(world.news, 'unit, read 1');
  world.reply({ kind: 'done', replies: [integer(1)] });
  await turn();
  assert.equal(world.news, 'unit, leave 1 1 0, told x');
});

test('a node that stops ends what only waits, without an answer', () => {
  const world = new World();
  world.wait([1]);
  world.reply(NOTHING);
  world.calls.disconnectAll();
  assert.equal(world.news, 'write 1, leave 1 1 0, told close');
});
