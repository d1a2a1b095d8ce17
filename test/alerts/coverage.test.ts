/** Every shipped alert must have a test that makes it fire. */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { parse } from 'yaml';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { RULES_FILE } from './prometheus.js';
import { STATES } from './states.js';

test('every alert fires in some state', () => {
  const { groups } = parse(readFileSync(RULES_FILE, 'utf8')) as { groups: { rules: { alert: string }[] }[] };
  const shipped = groups.flatMap(({ rules }) => rules.map(({ alert }) => alert));
  const tested = Object.values(STATES).flatMap((state) => Object.values(state).flat());
  assert.deepEqual(new Set(shipped), new Set(tested));
});

test('some test brings a cluster into each state', () => {
  const directory = join(packageRoot(), 'test', 'alerts');
  const source = readdirSync(directory)
    .map((name) => readFileSync(join(directory, name), 'utf8'))
    .join();
  assert.deepEqual(
    Object.keys(STATES).filter((state) => !new RegExp(`(expect|assertAlerts)\\('${state}'`).test(source)),
    [],
  );
});
