/**
 * Describes the masters to import from, and discovers the masters of a Redis Cluster along with the hash
 * slots that each one owns.
 */

import type { Reply } from '../../resp/reply.js';
import { hash14 } from '../../slot/model/hash-slot.js';
import { groupBy } from '../../util/group-by.js';
import { replyItems, replyNumber, replyText } from '../client/reply-accessors.js';
import { RespClient } from '../client/resp-client.js';
import { formatAddress, type ServerAddress } from '../client/server-address.js';

export interface Master {
  readonly address: ServerAddress;
  owns(key: Buffer): boolean;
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
  readonly address: ServerAddress;
}

/**
 * Parses an entry of CLUSTER SLOTS: `[first, last, [host, port, id], replicas...]`. The host is empty if the
 * node does not know its own address.
 */
function parseSlotRange(range: Reply, seed: ServerAddress): HashSlotRange {
  const [first, last, master] = replyItems(range);
  const [host, port] = replyItems(master);
  return {
    first: replyNumber(first)!,
    last: replyNumber(last)!,
    address: { ...seed, host: replyText(host) || seed.host, port: replyNumber(port)!, database: undefined },
  };
}

function groupByMaster(ranges: readonly HashSlotRange[]): readonly Master[] {
  const byAddress = groupBy(ranges, ({ address }) => formatAddress(address));
  return [...byAddress.values()].map((ownedRanges) => ({
    address: ownedRanges[0]!.address,
    owns: (key) => ownedRanges.some(({ first, last }) => first <= hash14(key) && hash14(key) <= last),
  }));
}
