/** Tests how a connection's commands are grouped, kept in order, and failed if a slot is unavailable. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { type Request, resolveCommand } from '../../src/commands/core/command-table.js';
import type { RouteOutcome } from '../../src/node/routing/route.js';
import { planUnit, Unit } from '../../src/node/routing/unit.js';
import { bulk } from '../../src/resp/reply.js';
import { groupIdOfKey } from '../../src/slot/model/table-layout.js';
import { CLIENT, formatOutcome, type LocalCall, RouterHarness, SELF } from './router-harness.js';
import { table } from './session-harness.js';

const TABLE = table(0, 'default', 2);
const NO_LEADER_TIMEOUT_MS = 2000;
const groupOf = (key: string): number => groupIdOfKey(TABLE, Buffer.from(key));
const [groupOfA, groupOfB] = [groupOf('a'), groupOf('b')];
assert.notEqual(groupOfA, groupOfB);

function withLeader(nodeId: number, groupIds = [groupOfA, groupOfB]): RouterHarness {
  const harness = new RouterHarness();
  harness.setTable(TABLE);
  for (const groupId of groupIds) harness.setLeader(nodeId, 1, groupId);
  return harness;
}

async function send(harness: RouterHarness, ...commands: readonly string[]): Promise<void> {
  harness.send(...commands);
  await harness.clock.pass(0);
}

async function answer(harness: RouterHarness, ...values: readonly string[]): Promise<void> {
  harness.done(harness.sent.at(-1)!, values);
  await harness.clock.pass(0);
}

function commandsOf({ request: { body }, commandText }: LocalCall): readonly string[] {
  return body.kind === 'distTxn' ? body.commands.map(({ argv }) => argv.join(' ')) : [commandText];
}

/** Completes the first `count` commands of the request, or rejects it if there are none. */
function completePrefix({ request }: LocalCall, count: number): void {
  if (count === 0) request.done({ kind: 'rejected', reason: 'timeout' });
  else request.done({ kind: 'done', replies: Array.from({ length: count }, () => bulk('ok')) });
}

const alternating = (count: number): string[] =>
  Array.from({ length: count }, (_, at) => `SET ${at % 2 === 0 ? 'a' : 'b'} ${at}`);

test('commands for one slot are in flight together, and one for another slot waits for all of them', async () => {
  const harness = withLeader(2);
  await send(harness, 'SET a 1', 'SET a 2');
  await send(harness, 'SET a 3', 'SET b 4', 'SET a 5');
  assert.deepEqual(harness.sentCommands, ['2: SET a 1', '2: SET a 2', '2: SET a 3']);
  for (const at of [2, 0]) harness.done(harness.sent[at]!);
  assert.equal(harness.sent.length, 3);
  harness.done(harness.sent[1]!);
  assert.deepEqual(harness.sentCommands.slice(3), ['2: [SET b 4, SET a 5]']);
});

test('commands that arrive together form one batch, also after a command for a single slot', async () => {
  const harness = withLeader(2);
  await send(harness, 'SET a 0');
  await answer(harness, 'ok');
  await send(harness, ...alternating(4));
  assert.deepEqual(harness.sentCommands.slice(1), [`2: [${alternating(4).join(', ')}]`]);
});

test('the rest of a batch that has completed a prefix is sent again, ahead of newer commands', async () => {
  const harness = withLeader(2);
  await send(harness, 'SET a 1', 'GET b', 'SET a 3');
  await send(harness, 'SET b 4');
  await answer(harness, 'x', 'y');
  assert.deepEqual(harness.replies, ['SET a 1 -> x', 'GET b -> y']);
  assert.deepEqual(harness.sentCommands.slice(1), ['2: [SET a 3, SET b 4]']);
});

test('a batch with an unknown outcome is not sent again, and only its reads count as rejected', async () => {
  const harness = withLeader(2);
  await send(harness, 'SET a 1', 'GET b');
  harness.down(2);
  harness.setLeader(3, 2, groupOfA);
  await harness.clock.pass(100);
  assert.deepEqual([harness.sent.length, harness.replies], [1, ['SET a 1 -> unknown', 'GET b -> timeout']]);
});

test('if a batch is rejected, each command gets its own outcome', async () => {
  const harness = withLeader(2);
  await send(harness, 'SET a 1', 'GET b');
  for (const at of [0, 1]) {
    harness.rejected(harness.sent[at]!, 'diskFull');
    await harness.clock.pass(0);
  }
  await answer(harness, 'value');
  assert.deepEqual(harness.replies, ['SET a 1 -> diskFull', 'GET b -> value']);
});

test('a task runs after the earlier commands and before the later ones', async () => {
  const harness = withLeader(2);
  const ends: (() => void)[] = [];
  await send(harness, 'SET a 1');
  harness.pipeline.runTask((end) => ends.push(end));
  await send(harness, 'SET a 2');
  assert.equal(ends.length, 0);
  await answer(harness, 'ok');
  assert.equal(harness.sent.length, 1);
  ends[0]!();
  assert.deepEqual(harness.sentCommands, ['2: SET a 1', '2: SET a 2']);
});

test('a caller can wait for the earlier commands without delaying the later ones', async () => {
  const harness = withLeader(2);
  for (const value of [1, 2]) {
    await send(harness, `SET a ${value}`);
    harness.pipeline.whenCompleted(() => harness.replies.push(`after ${value}`));
  }
  await send(harness, 'SET a 3');
  for (const at of [1, 0, 2]) harness.done(harness.sent[at]!);
  assert.deepEqual(harness.replies, [
    'SET a 2 -> ok',
    'SET a 1 -> ok',
    'after 1',
    'after 2',
    'SET a 3 -> ok',
  ]);
});

test('a read is served at once only if nothing is pending in any slot', async () => {
  const harness = withLeader(2);
  harness.onReadNow = () => [bulk('now')];
  const body = { kind: 'pipelined', commands: [[Buffer.from('GET'), Buffer.from('b')]] } as const;
  await send(harness, 'SET a 1');
  assert.equal(harness.pipeline.readNow(groupOfB, body, undefined), undefined);
  await answer(harness, 'ok');
  assert.deepEqual(harness.pipeline.readNow(groupOfB, body, undefined), [bulk('now')]);
});

test('a MULTI block whose watched keys have moved is aborted', async () => {
  const harness = withLeader(2);
  const request = resolveCommand(['SET', 'a', '1'].map((arg) => Buffer.from(arg))) as Request;
  const done = (outcome: RouteOutcome): void => void harness.replies.push(formatOutcome(outcome));
  const watched = [{ groupId: groupOfA, token: '1:0', keys: request.keys }];
  const unit = new Unit([{ table: TABLE, request }], done, true, watched);
  harness.pipeline.add(planUnit(unit, harness.router.node.topology(), CLIENT));
  await harness.clock.pass(0);
  harness.rejected(harness.sent[0]!, 'moved');
  assert.deepEqual(harness.replies, ['watchConflict']);
});

test('a slot without a leader fails only its own commands, which wait for it once', async () => {
  const harness = withLeader(SELF, [groupOfA]);
  harness.onLocal = (call) => {
    const commands = commandsOf(call);
    const blocked = commands.findIndex((command) => command.startsWith('SET b'));
    completePrefix(call, blocked < 0 ? commands.length : blocked);
  };
  const commands = alternating(200);
  await send(harness, ...commands);
  await harness.clock.pass(NO_LEADER_TIMEOUT_MS + 100);
  assert.deepEqual(
    harness.replies,
    commands.map((command, at) => `${command} -> ${at % 2 === 0 ? 'ok' : 'noLeader'}`),
  );
  await send(harness, 'SET b later');
  assert.equal(harness.replies.length, commands.length, 'a newer command waits again');
});

for (const command of ['EVAL return 0', 'MSET a 1 b 2'])
  test(`a pipeline of ${command} waits only once if no slot has a leader`, async () => {
    const harness = withLeader(2, []);
    await send(harness, ...Array.from({ length: 200 }, () => command));
    await harness.clock.pass(NO_LEADER_TIMEOUT_MS + 100);
    assert.deepEqual(harness.replies, new Array(200).fill(`${command} -> noLeader`));
  });

test('a script without keys goes to whichever slot gets a leader first', async () => {
  const harness = withLeader(2, []);
  await send(harness, 'EVAL return 0');
  harness.setLeader(2, 1, TABLE.groups[1]!.groupId);
  await harness.clock.pass(10);
  assert.equal(harness.sentCommands.length, 1);
});

test('a pipeline waits only once for a layout that this node does not learn', async () => {
  const harness = withLeader(SELF);
  harness.onLocal = ({ request }) => request.done({ kind: 'rejected', reason: 'moved' });
  await send(harness, ...alternating(100), 'MSET a 1 b 2', 'MSET a 3 b 4');
  await harness.clock.pass(NO_LEADER_TIMEOUT_MS + 100);
  assert.equal(harness.replies.length, 102);
});

test('waiting commands use a slot again as soon as it has a leader', async () => {
  const harness = withLeader(2, [groupOfA]);
  await send(harness, 'SET b 1');
  harness.pipeline.runTask((end) => {
    harness.setLeader(2, 1, groupOfB);
    end();
  });
  await send(harness, 'SET b 2');
  await harness.clock.pass(NO_LEADER_TIMEOUT_MS + 100);
  assert.deepEqual([harness.replies, harness.sentCommands], [['SET b 1 -> noLeader'], ['2: SET b 2']]);
});

for (const prefix of [0, 1, 7])
  test(`each command is sent only a few times if every batch completes ${prefix} commands`, async () => {
    const harness = withLeader(SELF);
    harness.onLocal = (call) => {
      const { length } = commandsOf(call);
      completePrefix(call, length === 1 ? 1 : Math.min(length, prefix));
    };
    await send(harness, ...alternating(1000));
    await harness.clock.pass(100);
    assert.equal(harness.replies.length, 1000);
    const sent = harness.local.flatMap(commandsOf).length;
    assert.ok(sent <= 5 * 1000, `${sent} commands`);
  });

test('in any order of events, each command gets one reply, and those that run do so once and in order', async () => {
  const step = fc.oneof(
    fc.record({ kind: fc.constant('send' as const), keys: fc.array(fc.constantFrom('a', 'b', 'a 0 b')) }),
    fc.record({ kind: fc.constant('complete' as const), count: fc.nat(4) }),
    fc.record({ kind: fc.constantFrom('moved' as const, 'busy' as const, 'notLeader' as const) }),
    fc.record({ kind: fc.constant('resize' as const), slots: fc.constantFrom(1, 2) }),
    fc.record({ kind: fc.constant('pass' as const), ms: fc.nat(50) }),
  );
  const property = fc.asyncProperty(fc.array(step, { maxLength: 40, size: 'max' }), async (steps) => {
    const harness = withLeader(SELF);
    harness.members = [SELF];
    harness.localLeadership = { nodeId: SELF, term: 1 };
    const open = harness.local;
    const executed: string[] = [];
    let count = 0;
    harness.onLocal = () => {
      const isOneSlot = open.every(
        ({ groupId, request }) => groupId === open[0]!.groupId && request.body.kind !== 'distTxn',
      );
      assert.ok(open.length === 1 || isOneSlot, 'requests whose order is undefined are in flight');
    };
    const complete = (limit: number): void => {
      const call = open.shift();
      if (call === undefined) return;
      const commands = commandsOf(call).slice(0, limit);
      executed.push(...commands);
      completePrefix(call, commands.length);
    };
    for (const one of steps) {
      if (one.kind === 'send') harness.send(...one.keys.map((key) => `MSET ${key} ${count++}`));
      else if (one.kind === 'complete') complete(one.count);
      else if (one.kind === 'resize') harness.setTable(table(0, 'default', one.slots));
      else if (one.kind === 'pass') await harness.clock.pass(one.ms);
      else open.shift()?.request.done({ kind: 'rejected', reason: one.kind });
    }
    for (let round = 0; round < 1000 && harness.replies.length < count; round++) {
      while (open.length > 0) complete(Number.POSITIVE_INFINITY);
      await harness.clock.pass(20);
    }
    const numberOf = (command: string): number => Number(/\d+(?= ->|$)/.exec(command)![0]);
    const sorted = (commands: readonly string[]) => commands.map(numberOf).sort((a, b) => a - b);
    assert.deepEqual(sorted(harness.replies), [...new Array(count).keys()]);
    assert.deepEqual(executed.map(numberOf), sorted(harness.replies.filter((reply) => reply.endsWith('ok'))));
  });
  await fc.assert(property, { numRuns: 100 });
});

test('a command that a local slot rejects at once becomes a transaction if its keys now span slots', async () => {
  const harness = withLeader(SELF);
  const bodies: string[] = [];
  harness.setTable({ ...TABLE, slots: 1, groups: TABLE.groups.slice(0, 1) });
  harness.onLocal = (call) => {
    const { body } = call.request;
    bodies.push(body.kind);
    if (body.kind === 'distTxn') return completePrefix(call, body.commands.length);
    harness.setTable(TABLE);
    call.request.done({ kind: 'rejected', reason: 'moved' });
  };
  harness.pipeline.runTask((end) => queueMicrotask(end));
  await send(harness, 'MSET a 1 b 1', 'MSET a 2 b 2');
  assert.deepEqual(bodies, ['pipelined', 'distTxn']);
  assert.deepEqual(harness.replies, ['MSET a 1 b 1 -> ok', 'MSET a 2 b 2 -> ok']);
});
