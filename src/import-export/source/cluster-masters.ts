/**
 * Describes the masters to import from, and discovers the masters of a Redis Cluster along with the hash
 * slots that each one owns.
 */

import type { Reply } from '../../resp/reply.js';
import { HASH_SLOTS, hash14 } from '../../slot/model/hash-slot.js';
import { replyItems, replyNumber, replyText } from '../client/reply-accessors.js';
import { RespClient } from '../client/resp-client.js';
import { formatAddress, type ServerAddress } from '../client/server-address.js';

export interface Master {
  readonly address: ServerAddress;
  owns(key: Buffer): boolean;
  /**
   * Asks a master of a cluster whether hash slots have moved since the discovery, or are moving.
   * Rejects if the master does not answer.
   */
  hasResharded?(): Promise<boolean>;
}

/** Keys are being moved between the source's masters, so the imported data may be missing some of them. */
export class ReshardingDetected extends Error {
  override readonly name = 'ReshardingDetected';
}

/** Rejects if a hash slot is being migrated, so that the import fails before it writes anything. */
export async function discoverClusterMasters(seed: ServerAddress): Promise<readonly Master[]> {
  const client = await RespClient.open({ ...seed, database: undefined });
  try {
    const reply = await client.send('CLUSTER', 'SLOTS');
    const ranges = replyItems(reply).map((range) => parseSlotRange(range, seed));
    if (ranges.length === 0) throw new Error('the source cluster has no hash slots assigned');
    const masters = groupByMaster(ranges);
    await checkHashSlots(masters);
    return masters;
  } finally {
    client.close();
  }
}

/**
 * Throws if hash slots have moved or are moving, because a migrated key looks like a deleted one, both in the
 * replication stream and to a scan. Returns a message for each master that could not be checked.
 */
export async function checkHashSlots(masters: readonly Master[]): Promise<readonly string[]> {
  const unconfirmed: string[] = [];
  const check = async ({ address, hasResharded }: Master): Promise<void> => {
    const server = formatAddress(address);
    const hasMoved = await hasResharded?.().catch(() => {
      unconfirmed.push(`${server} did not answer CLUSTER NODES or CLUSTER SLOTS`);
    });
    if (hasMoved)
      throw new ReshardingDetected(
        `${server} reports that hash slots are moving or have moved to another master, so keys may be missing: import the cluster after its resharding or failover has finished`,
      );
  };
  await Promise.all(masters.map(check));
  return unconfirmed;
}

interface HashSlotRange {
  readonly first: number;
  readonly last: number;
  /** The IDs of the master and its replicas, in that order. */
  readonly nodeIds: readonly string[];
  readonly address: ServerAddress;
}

/**
 * Parses an entry of CLUSTER SLOTS: `[first, last, [host, port, id], replicas...]`. The host is empty if the
 * node does not know its own address.
 */
function parseSlotRange(range: Reply, seed: ServerAddress): HashSlotRange {
  const [first, last, ...nodes] = replyItems(range);
  const [host, port] = replyItems(nodes[0]);
  return {
    first: replyNumber(first)!,
    last: replyNumber(last)!,
    nodeIds: nodes.map((node) => replyText(replyItems(node)[2]) ?? ''),
    address: { ...seed, host: replyText(host) || seed.host, port: replyNumber(port)!, database: undefined },
  };
}

function groupByMaster(ranges: readonly HashSlotRange[]): readonly Master[] {
  const byAddress = Map.groupBy(ranges, ({ address }) => formatAddress(address));
  return [...byAddress.values()].map((ownedRanges) => ({
    address: ownedRanges[0]!.address,
    owns: (key) => ownedRanges.some(({ first, last }) => first <= hash14(key) && hash14(key) <= last),
    hasResharded: () => hasResharded(ownedRanges[0]!.address, ranges),
  }));
}

const MIGRATING_OR_IMPORTING = /\[\d+-[<>]-\w+\]/;

async function hasResharded(address: ServerAddress, discovered: readonly HashSlotRange[]): Promise<boolean> {
  const owners = new Array<string>(HASH_SLOTS).fill('');
  for (const { first, last, nodeIds } of discovered) owners.fill(nodeIds[0]!, first, last + 1);
  const client = await RespClient.open(address);
  try {
    // CLUSTER SLOTS shows a migration only after its last key has moved. It is read second, so that a migration
    // that ends between the two commands is not missed.
    const [nodes] = await client.sendAll([['CLUSTER', 'NODES']]);
    if (MIGRATING_OR_IMPORTING.test(replyText(nodes) ?? '')) return true;
    // A master that has become a replica in a failover still forwards all changes.
    const hasMoved = replyItems(await client.send('CLUSTER', 'SLOTS'))
      .map((range) => parseSlotRange(range, address))
      .some(({ first, last, nodeIds }) => owners.slice(first, last + 1).some((id) => !nodeIds.includes(id)));
    if (!hasMoved && nodes?.kind === 'error') throw new Error(nodes.text);
    return hasMoved;
  } finally {
    client.close();
  }
}
