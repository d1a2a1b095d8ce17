/** Tests that every command gets a reply or a closed connection from a node that is still starting. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { CommandSpec } from '../../src/commands/core/command-spec.js';
import { resolveCommand, validateRequest } from '../../src/commands/core/command-table.js';
import type { Port, SessionDeps } from '../../src/node/clients/session.js';
import { StartupSessionDeps } from '../../src/node/clients/startup-deps.js';
import { ReplyDecoder } from '../../src/resp/decoder.js';
import { allProbes, type CommandProbe, everyCall } from '../commands/every-call.js';
import { encodeCommand } from '../sim/workload.js';
import { type Client, SessionHarness, table } from './session-harness.js';

const TIMEOUT_MS = 10_000;
const POLL_MS = 100;
const TABLES = [table(0, 'default', 4)];

for (const knownTables of [undefined, TABLES]) {
  const knowledge =
    knownTables === undefined ? 'before it knows the topology' : 'with the topology of its last run';
  test(`every command gets a reply from a loading node, ${knowledge}`, async () => {
    const harness = new SessionHarness();
    const topology = knownTables && { clusterId: 'c', epoch: 1, nodes: [], tables: knownTables };
    const deps = new StartupSessionDeps(harness.routing.env, harness.deps.view, topology, 16);
    for (const port of ['plain', 'cluster'] as const) await assertAllReplied(harness, deps, port);
  });
}

test('every command has an example that passes validation', () => {
  const acceptedBySpec = new Map<CommandSpec, boolean>();
  for (const { spec, argv } of everyCall()) {
    const request = resolveCommand(argv.map((arg) => Buffer.from(arg)));
    const isAccepted = request.kind === 'request' && validateRequest(request) === undefined;
    acceptedBySpec.set(spec, isAccepted || acceptedBySpec.get(spec) === true);
  }
  const rejected = [...acceptedBySpec].flatMap(([row, isAccepted]) =>
    isAccepted || row.subcommands ? [] : [row.name],
  );
  assert.deepEqual(rejected, [], 'these commands need an example');
});

async function assertAllReplied(harness: SessionHarness, deps: SessionDeps, port: Port): Promise<void> {
  const questions = allProbes();
  for (const question of questions) await sendAndWait(harness.connect(port, deps), harness, question);
  assert.deepEqual(
    questions.flatMap(({ problem }) => problem ?? []),
    [],
  );
}

async function sendAndWait(
  { connection, stream }: Client,
  harness: SessionHarness,
  question: CommandProbe,
): Promise<void> {
  const decoder = new ReplyDecoder();
  let seen = 0;
  connection.received(Buffer.concat(question.lines.map(encodeCommand)));
  for (let ms = 0; ms < TIMEOUT_MS && !question.isComplete; ms += POLL_MS) {
    await harness.routing.clock.pass(POLL_MS);
    for (; seen < stream.writes.length; seen++) decoder.feed(stream.writes[seen]!);
    for (let reply = decoder.next(); reply !== undefined; reply = decoder.next()) question.take(reply);
    question.isClosed = stream.ended || stream.destroyed;
  }
  connection.closed();
}
