/** A whole cluster in virtual time, without faults, and one client of it: for tests that say what is asked, and look at what came of it. */
import type { Reply } from '../../src/resp/reply.js';
import { QUIET_WORLD } from './crash-script.js';
import { runWorld } from './simulate.js';
import type { Scenario } from './swarm.js';
import { encodeCommand } from './workload.js';
import type { World } from './world.js';

/** Sends the commands together, and resolves with a reply for each. */
export type Ask = (commands: readonly (readonly string[])[]) => Promise<readonly Reply[]>;

const REPLY_MS_MAX = 10_000;

export async function askWorld(
  scenario: Partial<Scenario>,
  act: (world: World, ask: Ask) => Promise<void>,
): Promise<void> {
  await runWorld({ seed: 1, scenario: { ...QUIET_WORLD, ...scenario } }, async (world) => {
    const replies: Reply[] = [];
    await world.start();
    const client = world.connect(1, { reply: (reply) => void replies.push(reply), closed: () => {} })!;
    await act(world, async (commands) => {
      replies.length = 0;
      client.send(Buffer.concat(commands.map(encodeCommand)));
      await world.wait('answers', REPLY_MS_MAX, () => replies.length === commands.length);
      return [...replies];
    });
    return 0;
  });
}

/** In all logs together. */
export function entriesLogged(world: World): number {
  return world.groupIds().reduce((sum, groupId) => {
    const last = world.replicasOf(groupId).map((slot) => slot.status.lastIndex);
    return sum + Math.max(...last);
  }, 0);
}
