/**
 * The masters that are copied: the one that was named, or those of its Redis Cluster with their hash slots.
 */

import type { Reply } from '../../resp/reply.js';
import { hash14 } from '../../slot/model/hash-slot.js';
import { grouped } from '../../util/group-by.js';
import { itemsOf, numberOf, textOf } from '../client/reply-accessors.js';
import { Client } from '../client/resp-client.js';
import { type ServerAddress, shown } from '../client/server-address.js';

export interface Master {
  readonly address: ServerAddress;
  owns(key: Buffer): boolean;
}

export async function clusterMasters(seed: ServerAddress): Promise<readonly Master[]> {
  const client = await Client.open({ ...seed, database: undefined });
  try {
    const reply = await client.ask('CLUSTER', 'SLOTS');
    const ranges = itemsOf(reply).map((range) => rangeOf(range, seed));
    if (ranges.length === 0) throw new Error('that cluster serves no slots');
    return mastersOf(ranges);
  } finally {
    client.close();
  }
}

interface Range {
  readonly first: number;
  readonly last: number;
  readonly address: ServerAddress;
}

/** `[first, last, [host, port, id], replicas...]`; a node that doesn't know its own host leaves it empty. */
function rangeOf(range: Reply, seed: ServerAddress): Range {
  const [first, last, master] = itemsOf(range);
  const [host, port] = itemsOf(master);
  return {
    first: numberOf(first)!,
    last: numberOf(last)!,
    address: { ...seed, host: textOf(host) || seed.host, port: numberOf(port)!, database: undefined },
  };
}

function mastersOf(ranges: readonly Range[]): readonly Master[] {
  const byAddress = grouped(ranges, ({ address }) => shown(address));
  return [...byAddress.values()].map((own) => ({
    address: own[0]!.address,
    owns: (key) => own.some(({ first, last }) => first <= hash14(key) && hash14(key) <= last),
  }));
}
