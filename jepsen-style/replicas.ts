/**
 * Checks that all replicas hold the same data, by reading each key from each node's local replica (READONLY).
 *
 * A node serves such a read only after its replica has applied everything that was committed when the read
 * arrived. Without concurrent writes, all nodes must therefore return the same value. Keys that are not read
 * are covered by comparing the disks after the nodes have stopped.
 */
import { type Address, RespClient } from '../testkit/resp-client.js';
import type { RespReply } from '../testkit/resp-parser.js';
import { retry } from '../testkit/wait.js';
import { readEngineDigests } from './engine-digests.js';
import { type CheckResult, fail, pass } from './report.js';

const TIMEOUT_MS = 10_000;
const REPLY_MS_MAX = 60_000;
const PAUSE_MS = 200;
const PIPELINE = 500;

/** Returns one line for each key that differs between nodes, up to a limit. */
export async function findDifferences(nodes: readonly Address[], keys: readonly string[]): Promise<string[]> {
  const held = await Promise.all(nodes.map((node) => readLocalReplicas(node, keys)));
  const found: string[] = [];
  for (const [at, key] of keys.entries()) {
    const values = held.map((values) => values[at]);
    if (values.some((value) => value !== values[0])) found.push(`${key}: ${values.join(' | ')}`);
    if (found.length === DIFFERENCES_MAX) break;
  }
  return found;
}

const DIFFERENCES_MAX = 20;
/** The default number of replicas of a table. */
const REPLICAS = 3;

/** Compares the engines of stopped nodes. Each slot's digest must occur once per replica. */
export async function compareDisks(engines: readonly string[]): Promise<CheckResult> {
  const replicas = Math.min(REPLICAS, engines.length);
  const held = await Promise.all(engines.map((path) => readEngineDigests(path)));
  const counts = new Map<string, number>();
  for (const digest of held.flat()) counts.set(digest, (counts.get(digest) ?? 0) + 1);
  const slots = held.flat().length / replicas;
  const areIdentical = slots > 0 && [...counts.values()].every((count) => count % replicas === 0);
  if (areIdentical) return pass('disks', `${slots} slots, ${replicas} replicas each with equal digests`);
  const lines = held.map((digests, at) => `node ${at + 1}: ${[...digests].sort().join(' ')}`);
  return fail('disks', 'the digests of the stopped nodes differ', lines.join('\n'));
}

/** Reads the keys from the node's local replicas, with retries. Returns one string per key. */
function readLocalReplicas(node: Address, keys: readonly string[]): Promise<string[]> {
  return retry(() => readAll(node, keys), REPLY_MS_MAX, PAUSE_MS);
}

async function readAll(node: Address, keys: readonly string[]): Promise<string[]> {
  const client = await RespClient.connect(node, TIMEOUT_MS);
  try {
    requireOk(await client.call('READONLY'));
    const values: string[] = [];
    for (let at = 0; at < keys.length; at += PIPELINE) {
      const replies = keys.slice(at, at + PIPELINE).map((key) => client.call('GET', key));
      for (const outcome of await Promise.all(replies)) values.push(textOf(requireOk(outcome)));
    }
    return values;
  } finally {
    client.close();
  }
}

function requireOk(outcome: Awaited<ReturnType<RespClient['call']>>): RespReply {
  if (outcome.kind !== 'ok') throw new Error(`could not read from a replica: ${outcome.error}`);
  return outcome.reply;
}

function textOf(reply: RespReply): string {
  return reply.kind === 'bulk' ? JSON.stringify(reply.text) : reply.kind;
}
