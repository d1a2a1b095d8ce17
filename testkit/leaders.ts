/** Helpers that find the leader of each slot with `CLUSTER SLOTS`. */

import { slotOfHash } from '../src/slot/model/hash-slot.js';
import { waitUntil } from './processes.js';
import { type Address, RespClient } from './resp-client.js';
import type { RespReply } from './resp-parser.js';

const TIMEOUT_MS = 5000;
const SETTLED_POLLS = 6;
const SETTLE_POLL_MS = 500;
const SETTLE_MS_MAX = 60_000;

/** Returns each slot's leader as `host:clusterPort`, or undefined if `node` knows of no leader. */
export async function leadersBySlot(node: Address, slots: number): Promise<(string | undefined)[]> {
  const client = await RespClient.connect(node, TIMEOUT_MS);
  const outcome = await client.call('CLUSTER', 'SLOTS');
  client.close();
  const leaders = new Array<string | undefined>(slots).fill(undefined);
  if (outcome.kind !== 'ok' || outcome.reply.kind !== 'array') return leaders;
  for (const range of outcome.reply.items) {
    const [first, last, leader] = range.kind === 'array' ? range.items : [];
    if (first?.kind !== 'integer' || last?.kind !== 'integer') continue;
    for (let slot = slotOfHash(first.value, slots); slot <= slotOfHash(last.value, slots); slot++)
      leaders[slot] = addressOf(leader);
  }
  return leaders;
}

/**
 * Like `leadersBySlot`, but waits until the leaders have been stable for a while, because PM rebalances them
 * after startup.
 */
export async function settledLeaders(node: Address, slots: number): Promise<(string | undefined)[]> {
  let last: (string | undefined)[] = [];
  let same = 0;
  const isSettled = async (): Promise<boolean> => {
    const now = await leadersBySlot(node, slots);
    same = !now.includes(undefined) && now.join() === last.join() ? same + 1 : 0;
    last = now;
    return same >= SETTLED_POLLS;
  };
  if (!(await waitUntil(isSettled, SETTLE_MS_MAX, SETTLE_POLL_MS)))
    throw new Error(`leaders still move after ${SETTLE_MS_MAX} ms`);
  return last;
}

function addressOf(reply: RespReply | undefined): string | undefined {
  const [host, port] = reply?.kind === 'array' ? reply.items : [];
  return host?.kind === 'bulk' && port?.kind === 'integer' ? `${host.text}:${port.value}` : undefined;
}

/**
 * Returns the number of the node that leads the most slots. Ties go to the first. `addresses` are in the same
 * format as `leaders`.
 */
export function busiestOf(leaders: readonly (string | undefined)[], addresses: readonly string[]): number {
  const led = addresses.map((address) => leaders.filter((leader) => leader === address).length);
  return 1 + led.indexOf(Math.max(...led));
}

export function slotsLedBy(address: string, leaders: readonly (string | undefined)[]): number[] {
  return leaders.flatMap((leader, slot) => (leader === address ? [slot] : []));
}
