/**
 * The compose file and the Helm chart without Docker and Kubernetes: each container's command, variables and files are given to a process, which
 * has an address, a name and a volume of its own. The nodes found one cluster, and no lost volume makes a second one.
 */
import test from 'node:test';
import { reasonNoNamespaces } from '../../testkit/namespaces.js';
import { runApart } from './machines.js';

const PROGRAM = new URL('containers-main.js', import.meta.url);

for (const source of ['compose', 'chart'])
  test(
    `${source}: three nodes found one cluster, and each may lose its volume`,
    { skip: reasonNoNamespaces(false) },
    () => void runApart(PROGRAM, source),
  );
