/**
 * Tests commands that a slot rejects after a split. Each must get a reply, in order, even if it is rerouted
 * several times.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { TableInfo } from '../../src/cluster/topology.js';
import type { Args, CommandSpec } from '../../src/commands/core/command-spec.js';
import { isWrite, type Request, resolveCommand } from '../../src/commands/core/command-table.js';
import type { CommandSender, RouteOutcome } from '../../src/node/routing/route.js';
import { slotOfKey } from '../../src/slot/model/table-layout.js';
import { RouterHarness } from './router-harness.js';
import { table } from './session-harness.js';

const [before, now] = [table(0, 'default', 1), table(0, 'default', 2)];
const keys = Array.from({ length: 20 }, (_, at) => `key${at}`);
const [left, right] = [0, 1].map((slot) => keys.find((key) => slotOfKey(now, Buffer.from(key)) === slot)!);

/**
 * A client whose node routes by a table of one slot and reroutes by a table of two. Node 2 leads both slots.
 */
class Client implements CommandSender {
  readonly harness = new RouterHarness();
  readonly replied: string[] = [];

  constructor() {
    this.harness.table = now;
    for (const { groupId } of now.groups) this.harness.setLeader(2, 1, groupId);
  }

  send(command: string, from = before, slot = 0): void {
    const { spec, argv } = resolveCommand(command.split(' ').map((arg) => Buffer.from(arg))) as Request;
    this.route(from, slot, spec, argv, ({ kind }) => this.replied.push(`${spec.name} ${kind}`));
  }

  route(
    to: TableInfo,
    slot: number,
    spec: CommandSpec,
    argv: Args,
    done: (outcome: RouteOutcome) => void,
    rerouteDeadlineMs?: number,
  ): void {
    this.harness.session.add(to.groups[slot]!.groupId, {
      kind: isWrite(spec) ? 'write' : 'read',
      allowFollowerRead: false,
      body: { kind: 'pipelined', commands: [argv] },
      command: { sender: this, table: to, slot, spec, argv, rerouteDeadlineMs },
      skipsHold: rerouteDeadlineMs !== undefined,
      done,
    });
  }

  async runAsDistTxn(): Promise<RouteOutcome> {
    return { kind: 'done', replies: [] };
  }
}

test('a command whose keys were split apart waits for an earlier command, even if that is rerouted again', async () => {
  const client = new Client();
  const { harness } = client;
  for (const command of [`SET ${left} 1`, `RENAME ${left} ${right}`, `GET ${right}`]) client.send(command);
  for (const sent of harness.sent.slice()) harness.rejected(sent, 'moved');
  harness.rejected(harness.sent[3]!, 'moved');
  await harness.clock.pass(100);
  assert.deepEqual(harness.sentCommands.slice(3), [`2: SET ${left} 1`, `2: SET ${left} 1`]);
  assert.deepEqual(client.replied, []);
  harness.done(harness.sent[4]!);
  await harness.clock.pass(100);
  harness.done(harness.sent[5]!);
  assert.deepEqual(client.replied, ['set done', 'rename done', 'get done']);
});

test('only the first command of a pipeline is sent as following none, also when it is rerouted', () => {
  const client = new Client();
  const { harness } = client;
  for (const value of [1, 2]) client.send(`SET ${left} ${value}`);
  for (const sent of harness.sent.slice()) harness.rejected(sent, 'moved');
  const flags = harness.sent.map(({ request }) => request.followsInFlight === true);
  assert.deepEqual(flags, [false, true, false, true]);
});

test('WAIT tracks a rerouted write in its new slot, and earlier writes in their original slot', () => {
  const client = new Client();
  const { harness } = client;
  const [first, second] = [
    { index: 900, term: 4 },
    { index: 7, term: 5 },
  ];
  client.send(`SET ${left} 1`);
  client.send(`SET ${right} 1`);
  harness.done(harness.sent[0]!, 'ok', first);
  harness.rejected(harness.sent[1]!, 'moved');
  harness.done(harness.sent[2]!, 'ok', second);
  assert.deepEqual(
    Object.fromEntries(harness.session.writes.list().map(({ groupId, at }) => [groupId, at])),
    {
      [now.groups[0]!.groupId]: first,
      [now.groups[1]!.groupId]: second,
    },
  );
});

test('a command held behind rerouted commands can itself be rerouted', async () => {
  const client = new Client();
  const { harness } = client;
  for (const command of [`SET ${right} 1`, `SET ${left} 1`]) client.send(command);
  for (const sent of harness.sent.slice()) harness.rejected(sent, 'moved');
  client.send(`GET ${right}`);
  harness.done(harness.sent[2]!);
  harness.rejected(harness.sent[3]!, 'moved');
  await harness.clock.pass(100);
  harness.done(harness.sent[4]!);
  harness.rejected(harness.sent[5]!, 'moved');
  assert.deepEqual(harness.sentCommands.slice(4), [`2: SET ${left} 1`, `2: GET ${right}`, `2: GET ${right}`]);
  harness.done(harness.sent[6]!);
  assert.deepEqual(client.replied, ['set done', 'set done', 'get done']);
});

test('a command that is rerouted again stays ahead of later commands that are still waiting', async () => {
  const client = new Client();
  const { harness } = client;
  const commands = [1, 2, 3].map((value) => `SET ${left} ${value}`);
  for (const command of commands) client.send(command);
  for (let round = 0; round < 2; round++)
    for (const sent of harness.sent.slice(3 * round)) harness.rejected(sent, 'moved');
  // Each command now pauses before it is sent again. The first is rejected while the others are waiting.
  while (harness.sent.length === 6) await harness.clock.pass(1);
  harness.rejected(harness.sent[6]!, 'moved');
  await harness.clock.pass(200);
  assert.deepEqual(
    harness.sentCommands.slice(7),
    commands.map((command) => `2: ${command}`),
  );
});

for (const rejections of [
  [0, 1],
  [1, 0],
])
  test(`commands for two merged slots keep their order if they are rejected in the order ${rejections}`, async () => {
    const client = new Client();
    const { harness } = client;
    harness.table = before;
    client.send(`SET ${right} 1`, now, 1);
    client.send('FCALL any 0', now, 0);
    for (const at of rejections) harness.rejected(harness.sent[at]!, 'moved');
    await harness.clock.pass(100);
    assert.deepEqual(harness.sentCommands.slice(2), [`2: SET ${right} 1`, '2: FCALL any 0']);
  });
