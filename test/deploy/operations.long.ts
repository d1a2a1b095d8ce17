/** Runs every procedure of docs/guides/operations.md as it is written there, on machines that are network and mount namespaces. Needs root. */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import test from 'node:test';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { reasonNoNamespaces } from '../../testkit/namespaces.js';
import { runApart } from './machines.js';
import { findUntested, PAGE } from './operations-page.js';
import { SCENARIOS, TESTED_ELSEWHERE } from './operations-steps.js';

const steps = Object.values(SCENARIOS).flat();
const untested = (page: string): readonly string[] =>
  findUntested(page, steps, Object.keys(TESTED_ELSEWHERE));

test('every section and every command of the operations guide has a step', () => {
  assert.deepEqual(untested(PAGE), [], 'add steps to test/deploy/operations-steps.ts');
  for (const file of Object.values(TESTED_ELSEWHERE))
    assert.ok(existsSync(join(packageRoot(), 'test', file)), file);
});

test('a new section, a new command and a newly mentioned command are reported as untested', () => {
  const added = '\n### Defragment\n\nSee `talus defrag --dry-run`.\n\n```\nnpx talus defrag   # slow\n```\n';
  assert.deepEqual(untested(PAGE + added).slice(-3), [
    'Defragment: the whole section',
    'Defragment: npx talus defrag',
    'Defragment: talus defrag --dry-run',
  ]);
});

for (const name of Object.keys(SCENARIOS))
  test(`the operations guide runs as written: ${name}`, { skip: reasonNoNamespaces(false) ?? false }, () => {
    runApart('operations-main.js', name);
  });
