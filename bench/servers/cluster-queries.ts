/** Queries a running cluster through its metrics endpoints and the `talus` command. */
import type { AdminSlot, AdminTable } from '../../src/rpc/admin/admin-wire.js';
import { talusOutput } from '../../testkit/admin.js';
import type { TalusCluster } from '../../testkit/talus-cluster.js';

/** Fetches a node's metrics once, and returns a function that looks one up. */
export function scrapeMetrics(cluster: TalusCluster, node: number): Promise<(name: string) => number> {
  return scrapePort(cluster.httpPort(node));
}

/** Like `scrapeMetrics`, for the node that has this HTTP port. */
export async function scrapePort(httpPort: number): Promise<(name: string) => number> {
  const text = await (await fetch(`http://127.0.0.1:${httpPort}/metrics`)).text();
  return (name) => Number(new RegExp(`^${name} (\\S+)$`, 'm').exec(text)?.[1]);
}

export async function fetchSlots(cluster: TalusCluster, table: string): Promise<readonly AdminSlot[]> {
  const status: { tables: (AdminTable & { slots: AdminSlot[] })[] } = JSON.parse(
    await talusOutput('status', '--json', '--pm', cluster.pmAddress),
  );
  return status.tables.find(({ name }) => name === table)!.slots;
}
