/**
 * The first screen of docs/guides/operations.md, run as it is written there: three machines become a cluster by one command each. Then the first of them is lost
 * with its disk, and a new one takes its place. The machines are namespaces that exist for this test only. Needs root.
 */
import test from 'node:test';
import { reasonNoNamespaces } from '../../testkit/namespaces.js';
import { runApart } from './machines.js';

test(
  'three machines, by one command each; and the loss of the first',
  {
    skip: reasonNoNamespaces(false),
  },
  () => void runApart('three-machines-main.js'),
);
