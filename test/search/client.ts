/** Test fixture: a client of a simulated node that takes commands as lines of text. */
import { withSimCluster } from '../sim/cluster-with-client.js';
import { FAULT_FREE_SCENARIO } from '../sim/crash-script.js';
import type { SimCluster } from '../sim/sim-cluster.js';
import { plain } from './requests.js';

/** Sends the lines as one pipeline. Arguments are separated by spaces, and may be in single quotes. */
export type Pipeline = (...lines: string[]) => Promise<unknown[]>;

export function words(line: string): string[] {
  return Array.from(line.matchAll(/'([^']*)'|\S+/g), ([word, quoted]) => quoted ?? word);
}

export function withPipeline(
  slots: number,
  body: (send: Pipeline, sim: SimCluster) => Promise<void>,
): Promise<void> {
  const { node } = FAULT_FREE_SCENARIO;
  const binlog = { ...node.binlog, segmentBytes: 1 << 20, binlogBytesMax: 1 << 26 };
  return withSimCluster({ machines: 1, replicas: 1, slots, node: { ...node, binlog } }, (sim, execute) =>
    body(async (...lines) => (await execute(lines.map(words))).map(plain), sim),
  );
}
