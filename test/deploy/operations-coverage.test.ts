/** Checks that `operations-steps.ts` has a step for every procedure of the operator's guides. */
import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'node:test';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { findUntested, PAGE, parseSections } from './operations-page.js';
import { SCENARIOS, TESTED_ELSEWHERE } from './operations-steps.js';

const steps = Object.values(SCENARIOS).flat();
const alertRules = readFileSync(join(packageRoot(), 'deploy/grafana/alerts.yaml'), 'utf8');
/** The runbook's section for an alert links to procedures, so it needs no steps of its own. */
const alerts = [...alertRules.matchAll(/- alert: (\w+)/g)].map(([, name]) => name!);
const untested = (page: string): readonly string[] =>
  findUntested(page, steps, [...Object.keys(TESTED_ELSEWHERE), ...alerts]);

test('the runbook has a section for each alert', () => {
  const titles = parseSections(PAGE).map(({ title }) => title);
  assert.deepEqual(
    titles.filter((title) => /^Talus[A-Z]/.test(title)),
    alerts,
  );
});

test('every section and every command of the guides has a step', () => {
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
