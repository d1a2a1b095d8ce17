/**
 * Runs the routine procedures of the operator's guides as they are written, on machines that are network and
 * mount namespaces. Needs root.
 */
import test from 'node:test';
import { reasonNoNamespaces } from '../../testkit/namespaces.js';
import { runIsolated } from './machines.js';
import { ROUTINE_SCENARIOS } from './operations-steps.js';

for (const name of Object.keys(ROUTINE_SCENARIOS))
  test(`the guides run as written: ${name}`, { skip: reasonNoNamespaces(false) ?? false }, () => {
    runIsolated('operations-main.js', name);
  });
