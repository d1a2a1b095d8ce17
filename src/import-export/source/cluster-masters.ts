/**
 * Describes the masters to import from, and discovers the masters of a Redis Cluster along with the hash
 * slots that each one owns.
 */

import type { Reply } from '../../resp/reply.js';
import { HASH_SLOTS, hash14 } from '../../slot/model/hash-slot.js';
import { groupBy } from '../../util/group-by.js';
import { replyItems, replyNumber, replyText } from '../client/reply-accessors.js';
import { RespClient } from '../client/resp-client.js';
import { formatAddress, type ServerAddress } from '../client/server-address.js';

export interface Master {
  readonly address: ServerAddress;
  owns(key: Buffer): boolean;
  /**
   * Asks a master of a cluster whether hash slots have moved since the discovery, or are moving to a node that
   * was not discovered. Rejects if the master does not answer.
   */
  hasResharded?(): Promise<boolean>;
}

export async function discoverClusterMasters(seed: ServerAddress): Promise<readonly Master[]> {
  const client = await RespClient.open({ ...seed, database: undefined });
  try {
    const reply = await client.send('CLUSTER', 'SLOTS');
    const ranges = replyItems(reply).map((range) => parseSlotRange(range, seed));
    if (ranges.length === 0) throw new Error('the source cluster has no hash slots assigned');
    return groupByMaster(ranges);
  } finally {
    client.close();
  }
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
  const byAddress = groupBy(ranges, ({ address }) => formatAddress(address));
  return [...byAddress.values()].map((ownedRanges) => ({
    address: ownedRanges[0]!.address,
    owns: (key) => ownedRanges.some(({ first, last }) => first <= hash14(key) && hash14(key) <= last),
    hasResharded: () => hasResharded(ownedRanges[0]!.address, ranges),
  }));
}

async function hasResharded(address: ServerAddress, discovered: readonly HashSlotRange[]): Promise<boolean> {
  const owners = new Array<string>(HASH_SLOTS).fill('');
  for (const { first, last, nodeIds } of discovered) owners.fill(nodeIds[0]!, first, last + 1);
  const client = await RespClient.open(address);
  try {
    // CLUSTER SLOTS shows a migration only after its last key has moved. It is read second, so that a migration
    // that ends between the two commands is not missed.
    const [nodes] = await client.sendAll([['CLUSTER', 'NODES']]);
    const destinations = [...(replyText(nodes) ?? '').matchAll(/\[\d+->-(\w+)\]/g)];
    if (destinations.some(([, id]) => !owners.includes(id!))) return true;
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
