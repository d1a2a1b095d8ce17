/**
 * Runs the first section of docs/guides/deploy.md as written: three machines form a cluster with one
 * command each. Then the first machine is lost with its disk, and a new one replaces it. The machines are
 * namespaces that exist only for this test. Requires root.
 */
import test from 'node:test';
import { reasonNoNamespaces } from '../../testkit/namespaces.js';
import { runIsolated } from './machines.js';

test(
  'three machines form a cluster with one command each, and the first can be replaced',
  {
    skip: reasonNoNamespaces(false),
  },
  () => void runIsolated('three-machines-main.js'),
);
