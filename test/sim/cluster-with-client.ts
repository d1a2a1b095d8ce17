/** Test fixture: a simulated cluster without faults, and one client connected to it. */
import type { Reply } from '../../src/resp/reply.js';
import { FAULT_FREE_SCENARIO } from './crash-script.js';
import type { Scenario } from './scenario.js';
import type { SimCluster } from './sim-cluster.js';
import { runSimulation } from './simulate.js';
import { encodeCommand } from './workload.js';

/** Sends the commands as one pipeline, and resolves with their replies. */
export type Execute = (commands: readonly (readonly string[])[]) => Promise<readonly Reply[]>;

const REPLY_MS_MAX = 10_000;

export async function withSimCluster(
  { featureLevel, ...scenario }: Partial<Scenario> & { readonly featureLevel?: number },
  body: (sim: SimCluster, execute: Execute) => Promise<void>,
): Promise<void> {
  await runSimulation({ seed: 1, scenario: { ...FAULT_FREE_SCENARIO, ...scenario } }, async (sim) => {
    const replies: Reply[] = [];
    if (featureLevel !== undefined) sim.placement.nodeFeatureLevel = featureLevel;
    await sim.start();
    const client = sim.connect(1, { reply: (reply) => void replies.push(reply), closed: () => {} })!;
    await body(sim, async (commands) => {
      replies.length = 0;
      client.send(Buffer.concat(commands.map(encodeCommand)));
      await sim.wait('answers', REPLY_MS_MAX, () => replies.length === commands.length);
      return [...replies];
    });
    return 0;
  });
}

/** Returns the total number of entries in the logs of all groups. */
export function entriesLogged(sim: SimCluster): number {
  return sim.groupIds().reduce((sum, groupId) => {
    const last = sim.replicasOf(groupId).map((slot) => slot.status.lastIndex);
    return sum + Math.max(...last);
  }, 0);
}
