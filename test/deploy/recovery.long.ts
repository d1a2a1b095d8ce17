/** Like operations.long.ts, for the maintenance and recovery procedures. Needs root. */
import test from 'node:test';
import { reasonNoNamespaces } from '../../testkit/namespaces.js';
import { runIsolated } from './machines.js';
import { RECOVERY_SCENARIOS } from './operations-steps.js';

for (const name of Object.keys(RECOVERY_SCENARIOS))
  test(`the procedures run as written: ${name}`, { skip: reasonNoNamespaces(false) ?? false }, () => {
    runIsolated('operations-main.js', name);
  });
