/** Checks that no command is quadratic in the size of its arguments or of its values. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KINDS } from './command-cases.js';
import { commandScenarios } from './command-scenarios.js';
import { CLUSTER, findQuadraticGrowth } from './complexity.js';

/** The default is large enough to fill multi-level trees. */
const SIZE = Number(process.env.TALUS_GROWTH_PARTS ?? 400);

for (const kind of Object.keys(KINDS)) {
  test(`commands are not quadratic: ${kind}`, async () => {
    assert.deepEqual(await findQuadraticGrowth(CLUSTER, SIZE, [...commandScenarios([kind])]), []);
  });
}
