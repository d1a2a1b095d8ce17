/**
 * Tests the compose file and the Helm chart without Docker or Kubernetes. Each container's command, variables
 * and files are given to a process with its own address, name and volume. The nodes must form one cluster,
 * and a lost volume must never create a second one.
 */
import test from 'node:test';
import { reasonNoNamespaces } from '../../testkit/namespaces.js';
import { reasonNoHelm } from './helm.js';
import { runIsolated } from './machines.js';

const PROGRAM = new URL('containers-main.js', import.meta.url);

for (const source of ['compose', 'chart'])
  test(
    `${source}: three nodes form one cluster and survive the loss of each volume`,
    { skip: reasonNoNamespaces(false) ?? (source === 'chart' ? reasonNoHelm() : undefined) },
    () => void runIsolated(PROGRAM, source),
  );
