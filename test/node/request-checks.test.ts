/** Tests which pre-dispatch checks apply to a request, and that the docs list them correctly. */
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
import { SessionHarness, table } from './session-harness.js';

const namesOf = (checks: number): readonly string[] =>
  REQUEST_CHECKS.filter((_, at) => (checks & (1 << at)) !== 0).map(({ name }) => name);

test('an ordinary request needs no check except for its own options', () => {
  const { session } = new SessionHarness(table(0, 'default', 1)).connect();
  const active = computeActiveChecks(session);
  assert.deepEqual(namesOf(active & checksForCommand(commandRegistry.findByName('get')!)), []);
  assert.deepEqual(namesOf(active & checksForCommand(commandRegistry.findByName('set')!)), ['options']);
  assert.deepEqual(namesOf(active & checksForCommand(commandRegistry.findByName('incr')!)), []);
});

test('a check is active only while its feature is in use', async () => {
  const harness = new SessionHarness(table(0, 'default', 1));
  const client = harness.connect();
  const get = checksForCommand(commandRegistry.findByName('get')!);
  const activeNames = (): readonly string[] => namesOf(computeActiveChecks(client.session) & get);
  await client.send('MULTI');
  assert.deepEqual(activeNames(), ['transaction']);
  await client.send('DISCARD');
  harness.view.clients.pauseFor(1000, 'all');
  assert.deepEqual(activeNames(), ['pause']);
  harness.view.clients.unpause();
  assert.deepEqual(activeNames(), []);
});

test('docs/internals/architecture.md lists the current checks', () => {
  const page = readFileSync(join(packageRoot(), 'docs/internals/architecture.md'), 'utf8');
  const rows = REQUEST_CHECKS.map(({ name, while: reason, effect }) => `| ${name} | ${reason} | ${effect} |`);
  const docLines = page.split('\n');
  const from = docLines.indexOf('| Check | Active when | Effect |') + 2;
  assert.deepEqual(docLines.slice(from, docLines.indexOf('', from)), rows);
});
