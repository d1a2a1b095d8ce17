/** Commands that a changed slot sent back: whatever comes back again, each is answered, in the order in which they came. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { TableInfo } from '../../src/cluster/topology.js';
import type { Args, CommandSpec } from '../../src/commands/core/command-spec.js';
import { isWrite, type Request, resolveCommand } from '../../src/commands/core/command-table.js';
import type { CommandSender, RouteOutcome } from '../../src/node/routing/route.js';
import { slotOfKey } from '../../src/slot/model/table-layout.js';
import { Fleet } from './fleet.js';
import { table } from './session-world.js';

const [before, now] = [table(0, 'default', 1), table(0, 'default', 2)];
const keys = Array.from({ length: 20 }, (_, at) => `key${at}`);
const [left, right] = [0, 1].map((slot) => keys.find((key) => slotOfKey(now, Buffer.from(key)) === slot)!);

/** A client whose node sends by the table of one slot, and reroutes by the table of two. Node 2 leads both. */
class Client implements CommandSender {
  readonly fleet = new Fleet();
  readonly replied: string[] = [];

  constructor() {
    this.fleet.table = now;
    for (const { groupId } of now.groups) this.fleet.leads(2, 1, groupId);
  }

  send(words: string): void {
    const { spec, argv } = resolveCommand(words.split(' ').map((word) => Buffer.from(word))) as Request;
    this.route(before, 0, spec, argv, ({ kind }) => this.replied.push(`${spec.name} ${kind}`));
  }

  route(
    to: TableInfo,
    slot: number,
    spec: CommandSpec,
    argv: Args,
    done: (outcome: RouteOutcome) => void,
    rerouteDeadlineMs?: number,
  ): void {
    this.fleet.session.add(to.groups[slot]!.groupId, {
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

test('a command whose keys were parted waits for one before it, also when that one comes back again', async () => {
  const client = new Client();
  const { fleet } = client;
  for (const words of [`SET ${left} 1`, `RENAME ${left} ${right}`, `GET ${right}`]) client.send(words);
  for (const sent of fleet.sent.slice()) fleet.rejected(sent, 'moved');
  fleet.rejected(fleet.sent[3]!, 'moved');
  await fleet.clock.pass(100);
  assert.deepEqual(fleet.sentWords.slice(3), [`2: SET ${left} 1`, `2: SET ${left} 1`]);
  assert.deepEqual(client.replied, []);
  fleet.done(fleet.sent[4]!);
  await fleet.clock.pass(100);
  fleet.done(fleet.sent[5]!);
  assert.deepEqual(client.replied, ['set done', 'rename done', 'get done']);
});

test('WAIT looks for a rerouted write in the log of its new slot, and for earlier writes where they were made', () => {
  const client = new Client();
  const { fleet } = client;
  const [first, second] = [
    { index: 900, term: 4 },
    { index: 7, term: 5 },
  ];
  client.send(`SET ${left} 1`);
  client.send(`SET ${right} 1`);
  fleet.done(fleet.sent[0]!, 'ok', first);
  fleet.rejected(fleet.sent[1]!, 'moved');
  fleet.done(fleet.sent[2]!, 'ok', second);
  assert.deepEqual(Object.fromEntries(fleet.session.writes), {
    [now.groups[0]!.groupId]: first,
    [now.groups[1]!.groupId]: second,
  });
});

test('a command that was held behind rerouted ones is rerouted in its turn, although those ran after it had come', async () => {
  const client = new Client();
  const { fleet } = client;
  for (const words of [`SET ${right} 1`, `SET ${left} 1`]) client.send(words);
  for (const sent of fleet.sent.slice()) fleet.rejected(sent, 'moved');
  client.send(`GET ${right}`);
  fleet.done(fleet.sent[2]!);
  fleet.rejected(fleet.sent[3]!, 'moved');
  await fleet.clock.pass(100);
  fleet.done(fleet.sent[4]!);
  fleet.rejected(fleet.sent[5]!, 'moved');
  assert.deepEqual(fleet.sentWords.slice(4), [`2: SET ${left} 1`, `2: GET ${right}`, `2: GET ${right}`]);
  fleet.done(fleet.sent[6]!);
  assert.deepEqual(client.replied, ['set done', 'set done', 'get done']);
});
