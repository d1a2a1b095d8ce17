/** Checks that a full SCAN without concurrent writes returns every key that can be read. */
import type { Reply } from '../../src/resp/reply.js';
import { type ClientSettings, type NextAction, SimClient } from './sim-client.js';
import type { SimCluster } from './sim-cluster.js';
import { textOf } from './workload.js';

const RNG_PURPOSE = 903;
const SCAN_MS_MAX = 30_000;
const UNPIPELINED: ClientSettings = { pipeline: 1, thinkUsMax: 2000 };
const COUNTS = ['1', '5', '100'];

export async function assertScanFinds(sim: SimCluster, keys: ReadonlySet<string>): Promise<void> {
  const rng = sim.rng(RNG_PURPOSE);
  const count = COUNTS[rng.below(COUNTS.length)]!;
  const found = new Set<string>();
  let cursor = '0';
  let isOver = false;
  const next = (): NextAction => {
    if (isOver) return undefined;
    return {
      argv: ['SCAN', cursor, 'COUNT', count],
      settle: (outcome, reply) => {
        // If the command is rejected or lost, the same page is requested again.
        if (outcome !== 'done') return;
        const [at, page] = itemsOf(reply!);
        for (const key of itemsOf(page!)) found.add(textOf(key)!);
        cursor = textOf(at!)!;
        isOver = cursor === '0';
      },
    };
  };
  let client: SimClient | undefined;
  await sim.wait('a full scan', SCAN_MS_MAX, () => {
    if (!isOver && (client === undefined || client.ended)) {
      client = new SimClient(RNG_PURPOSE, 1 + rng.below(sim.machines.length), sim, rng, UNPIPELINED, next);
      client.start();
    }
    return isOver;
  });
  client?.stop();
  for (const key of keys) if (!found.has(key)) throw new Error(`${key} can be read, but SCAN misses it`);
}

function itemsOf(reply: Reply): readonly Reply[] {
  if (reply.kind !== 'array') throw new Error(`expected an array: ${JSON.stringify(reply)}`);
  return reply.items;
}
