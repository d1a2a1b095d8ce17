/**
 * Queries the nodes for leadership and readiness with Redis Cluster commands, which also works while the
 * placement manager is down.
 */
import { type Address, callOnce } from '../testkit/resp-client.js';
import type { RespReply } from '../testkit/resp-parser.js';

const TIMEOUT_MS = 2000;

/**
 * Returns the number of hash slots that each leader has in a table, by advertised port. Uses the first of
 * `nodes` that replies.
 */
export async function queryLeaders(nodes: readonly Address[], table: string): Promise<Map<number, number>> {
  for (const node of nodes) {
    const reply = await query(node, ['SELECT', table], ['CLUSTER', 'SLOTS']);
    if (reply?.kind === 'array' && reply.items.length > 0) return countLeaders(reply.items);
  }
  return new Map();
}

/** Returns true if the node executes commands. A node that is still loading replies with an error. */
export async function isServing(node: Address): Promise<boolean> {
  return (await query(node, ['GET', 'jepsen-probe'])) !== undefined;
}

export async function knowsTable(node: Address, name: string): Promise<boolean> {
  return (await query(node, ['SELECT', name])) !== undefined;
}

/** Returns the last command's reply, or undefined if any command failed. */
async function query(node: Address, ...commands: (readonly string[])[]): Promise<RespReply | undefined> {
  const outcome = await callOnce(node, TIMEOUT_MS, ...commands);
  return outcome.kind === 'ok' ? outcome.reply : undefined;
}

/**
 * Parses a CLUSTER SLOTS reply. Each item holds the first and last hash slot, then [host, port, ...] for the
 * leader and for each follower.
 */
export function countLeaders(ranges: readonly RespReply[]): Map<number, number> {
  const counts = new Map<number, number>();
  for (const range of ranges) {
    if (range.kind !== 'array') continue;
    const [first, last, leader] = range.items;
    const port = leader?.kind === 'array' ? leader.items[1] : undefined;
    if (first?.kind !== 'integer' || last?.kind !== 'integer' || port?.kind !== 'integer') continue;
    counts.set(port.value, (counts.get(port.value) ?? 0) + last.value - first.value + 1);
  }
  return counts;
}
