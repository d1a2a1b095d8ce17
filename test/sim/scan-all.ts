/** A whole SCAN while nobody writes: it must meet every key that can be read. */
import type { Reply } from '../../src/resp/reply.js';
import { type ClientSettings, type Next, SimClient } from './sim-clients.js';
import { textOf } from './workload.js';
import type { World } from './world.js';

const PURPOSE = 903;
const SCAN_MS_MAX = 30_000;
const ONE_BY_ONE: ClientSettings = { pipeline: 1, thinkUsMax: 2000 };
const COUNTS = ['1', '5', '100'];

export async function scanMeets(world: World, keys: ReadonlySet<string>): Promise<void> {
  const rng = world.rng(PURPOSE);
  const count = COUNTS[rng.below(COUNTS.length)]!;
  const met = new Set<string>();
  let cursor = '0';
  let isOver = false;
  const next = (): Next => {
    if (isOver) return undefined;
    return {
      argv: ['SCAN', cursor, 'COUNT', count],
      settle: (fate, reply) => {
        // Refused or lost: the same page is asked for again.
        if (fate !== 'done') return;
        const [at, page] = itemsOf(reply!);
        for (const key of itemsOf(page!)) met.add(textOf(key)!);
        cursor = textOf(at!)!;
        isOver = cursor === '0';
      },
    };
  };
  let client: SimClient | undefined;
  await world.wait('a scan to its end', SCAN_MS_MAX, () => {
    if (!isOver && (client === undefined || client.ended)) {
      client = new SimClient(PURPOSE, 1 + rng.below(world.machines.length), world, rng, ONE_BY_ONE, next);
      client.start();
    }
    return isOver;
  });
  client?.stop();
  for (const key of keys) if (!met.has(key)) throw new Error(`${key} can be read, and SCAN misses it`);
}

function itemsOf(reply: Reply): readonly Reply[] {
  if (reply.kind !== 'array') throw new Error(`no array: ${JSON.stringify(reply)}`);
  return reply.items;
}
