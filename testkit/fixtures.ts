/** Clusters that stop when a test, or a file of tests, ends. */
import { after } from 'node:test';
import { type ClusterOptions, TalusCluster } from './talus-cluster.js';

export async function clusterForTest(
  context: { after(hook: () => Promise<void>): void },
  options?: ClusterOptions,
): Promise<TalusCluster> {
  const cluster = await TalusCluster.start(options);
  context.after(() => cluster.stop());
  return cluster;
}

/** Await this at the top level of a file, before its first test. */
export function clusterForFile(options?: ClusterOptions): Promise<TalusCluster> {
  return clusterForTest({ after }, options);
}
