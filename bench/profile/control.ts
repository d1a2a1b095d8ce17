/** Controls the profiling agent (agent.ts) in the nodes of a cluster. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { signal, waitUntil } from '../../testkit/processes.js';
import type { TalusCluster } from '../../testkit/talus-cluster.js';

const WRITE_TIMEOUT_MS = 30_000;

/** Returns the environment that loads the agent. `kinds` lists what consecutive windows record. */
export function agentEnvironment(directory: string, kinds: string): Readonly<Record<string, string>> {
  const agent = new URL('./agent.js', import.meta.url).href;
  return { NODE_OPTIONS: `--import=${agent}`, TALUS_PROFILE_DIR: directory, TALUS_PROFILE_KINDS: kinds };
}

/** Starts or ends a recording window on every node. */
export function toggleWindow(cluster: TalusCluster): void {
  for (let node = 1; node <= cluster.nodes; node++) signal(cluster.pidOf(`node-${node}`), 'SIGUSR2');
}

export async function readWindow<T>(directory: string, node: number, kind: string): Promise<T> {
  const file = join(directory, `node-${node}-${kind}.json`);
  if (!(await waitUntil(() => existsSync(file), WRITE_TIMEOUT_MS, 100)))
    throw new Error(`${file} was not written`);
  return JSON.parse(readFileSync(file, 'utf8')) as T;
}
