/** The gates of a request: what an ordinary one passes, and that the page which shows them is theirs. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { commandRegistry } from '../../src/commands/core/command-table.js';
import {
  checksForCommand,
  computeActiveChecks,
  REQUEST_CHECKS,
} from '../../src/node/clients/request-checks.js';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { SessionWorld, table } from './session-world.js';

const namesOf = (gates: number): readonly string[] =>
  REQUEST_CHECKS.filter((_, at) => (gates & (1 << at)) !== 0).map(({ name }) => name);

test('an ordinary request passes no gate but that of its own options', () => {
  const { session } = new SessionWorld(table(0, 'default', 1)).connect();
  const standing = computeActiveChecks(session);
  assert.deepEqual(namesOf(standing & checksForCommand(commandRegistry.findByName('get')!)), []);
  assert.deepEqual(namesOf(standing & checksForCommand(commandRegistry.findByName('set')!)), ['options']);
  assert.deepEqual(namesOf(standing & checksForCommand(commandRegistry.findByName('incr')!)), []);
});

test('a feature puts its gate into the way of the connection that uses it, and takes it away again', async () => {
  const world = new SessionWorld(table(0, 'default', 1));
  const client = world.connect();
  const get = checksForCommand(commandRegistry.findByName('get')!);
  const met = (): readonly string[] => namesOf(computeActiveChecks(client.session) & get);
  await client.send('MULTI');
  assert.deepEqual(met(), ['transaction']);
  await client.send('DISCARD');
  world.view.clients.pauseFor(1000, 'all');
  assert.deepEqual(met(), ['pause']);
  world.view.clients.unpause();
  assert.deepEqual(met(), []);
});

test('docs/internals/architecture.md shows the gates as they stand', () => {
  const page = readFileSync(join(packageRoot(), 'docs/internals/architecture.md'), 'utf8');
  const rows = REQUEST_CHECKS.map(({ name, while: reason, effect }) => `| ${name} | ${reason} | ${effect} |`);
  const shown = page.split('\n');
  const from = shown.indexOf('| gate | stands while | exit |') + 2;
  assert.deepEqual(shown.slice(from, shown.indexOf('', from)), rows);
});
