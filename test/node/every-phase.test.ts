/** Who asked hears an answer or sees the connection close, whatever the command and whatever state its node is in. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { CommandSpec } from '../../src/commands/core/command-spec.js';
import { resolveCommand, validateRequest } from '../../src/commands/core/command-table.js';
import type { Port, SessionDeps } from '../../src/node/clients/session.js';
import { StartupSessionDeps } from '../../src/node/clients/startup-deps.js';
import { ReplyDecoder } from '../../src/resp/decoder.js';
import { everyCall, everyQuestion, type Question } from '../commands/every-call.js';
import { encodeCommand } from '../sim/workload.js';
import { type Client, SessionWorld, table } from './session-world.js';

const PATIENCE_MS = 10_000;
const LOOK_MS = 100;
const TABLES = [table(0, 'default', 4)];

for (const kept of [undefined, TABLES]) {
  const knowledge = kept === undefined ? 'before it knows the topology' : 'with the topology of its last run';
  test(`every command is answered by a node that opens its data, ${knowledge}`, async () => {
    const world = new SessionWorld();
    const topology = kept && { clusterId: 'c', epoch: 1, nodes: [], tables: kept };
    const host = new StartupSessionDeps(world.fleet.env, world.host.view, topology, 16);
    for (const port of ['plain', 'cluster'] as const) await repliesAll(world, host, port);
  });
}

test('what is sent below does not end at the gate, whatever the command', () => {
  const rows = new Map<CommandSpec, boolean>();
  for (const { row, argv } of everyCall()) {
    const request = resolveCommand(argv.map((word) => Buffer.from(word)));
    const isTaken = request.kind === 'request' && validateRequest(request) === undefined;
    rows.set(row, isTaken || rows.get(row) === true);
  }
  const rejected = [...rows].flatMap(([row, isTaken]) => (isTaken || row.subcommands ? [] : [row.name]));
  assert.deepEqual(rejected, [], 'these need an example');
});

async function repliesAll(world: SessionWorld, host: SessionDeps, port: Port): Promise<void> {
  const questions = everyQuestion();
  for (const question of questions) await ask(world.connect(port, host), world, question);
  assert.deepEqual(
    questions.flatMap(({ fault }) => fault ?? []),
    [],
  );
}

async function ask({ connection, stream }: Client, world: SessionWorld, question: Question): Promise<void> {
  const decoder = new ReplyDecoder();
  let seen = 0;
  connection.received(Buffer.concat(question.lines.map(encodeCommand)));
  for (let ms = 0; ms < PATIENCE_MS && !question.isOver; ms += LOOK_MS) {
    await world.fleet.clock.pass(LOOK_MS);
    for (; seen < stream.writes.length; seen++) decoder.feed(stream.writes[seen]!);
    for (let reply = decoder.next(); reply !== undefined; reply = decoder.next()) question.take(reply);
    question.isClosed = stream.ended || stream.destroyed;
  }
  connection.closed();
}
