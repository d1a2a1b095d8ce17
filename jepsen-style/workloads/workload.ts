/**
 * The workload interface, and helpers that all workloads share: driving the clients, and reading every key
 * back through every node.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Random } from '../../src/runtime/random.js';
import type { Address } from '../../testkit/resp-client.js';
import type { Cluster } from '../cluster.js';
import type { History } from '../history.js';
import type { Pacer } from '../pacer.js';
import { PinnedClient, type Request, readRequest } from '../pinned-client.js';
import type { Recorder } from '../recorder.js';
import { type CheckResult, fail, pass } from '../report.js';

export interface WorkloadContext {
  readonly recorder: Recorder;
  /** Addresses that clients use, in node order. */
  readonly nodes: readonly Address[];
  /** Undefined if the harness did not start the servers. */
  readonly cluster?: Cluster | undefined;
  readonly random: Random;
  readonly clients: number;
  readonly timeoutMs: number;
  /** Prefix of every key, so that the harness can run against a server that holds other data. */
  readonly prefix: string;
  readonly onAnomaly: (text: string) => void;
  /** Limits the rate of the load. The final reads are not limited. */
  readonly pacer?: Pacer | undefined;
}

export interface Workload {
  readonly name: string;
  /** Runs the clients until `isOver` returns true. No operation is in flight when it resolves. */
  drive(context: WorkloadContext, isOver: () => boolean): Promise<void>;
  /** Returns every string key that was written, for the final reads. */
  keys(): readonly string[];
  check(history: History): CheckResult[];
  /** Minimum number of acknowledged operations for a valid run, if it differs from the default. */
  readonly operationsMin?: number;
  /** An async table that the harness creates for this workload. If undefined, the default table is used. */
  readonly table?: { readonly name: string; readonly slots: number };
  /** Set if the workload injects its own faults, and checks its replies and its progress as it runs. */
  readonly checksItself?: boolean;
  /** Returns lines for the configuration file of every node. */
  nodeSettings?(seed: number): readonly string[];
  /** Called after the faults are healed and the keys were read back. */
  conclude?(context: WorkloadContext): Promise<CheckResult[]>;
}

export function createClient(context: WorkloadContext, node: number, table?: string): PinnedClient {
  const { recorder, nodes, timeoutMs, onAnomaly, pacer } = context;
  return new PinnedClient(recorder, node, nodes[node - 1]!, timeoutMs, onAnomaly, table, pacer);
}

/** Runs `processesPerClient` pipelined processes on each client. Each process sends one request at a time. */
export async function driveClients(
  context: WorkloadContext,
  processesPerClient: number,
  isOver: () => boolean,
  next: () => Request,
): Promise<void> {
  const drivers = Array.from({ length: context.clients }, async (_, index) => {
    const client = createClient(context, 1 + (index % context.nodes.length));
    const drive = async (): Promise<void> => {
      const worker = client.newProcess();
      while (!isOver()) await client.perform(worker, next());
    };
    await Promise.all(Array.from({ length: processesPerClient }, drive));
    client.close();
  });
  await Promise.all(drivers);
}

const READ_BACK_CONCURRENCY = 64;
const READ_BACK_MS_MAX = 60_000;
const RETRY_PAUSE_MS = 200;

/**
 * Reads every key through every node, which must succeed once the faults are healed. The reads are recorded,
 * so the checkers verify their values.
 */
export async function readBack(context: WorkloadContext, keys: readonly string[]): Promise<CheckResult> {
  const deadlineMs = performance.now() + READ_BACK_MS_MAX;
  const unread = await Promise.all(
    context.nodes.map((_, index) => readAllThrough(context, index + 1, keys, deadlineMs)),
  );
  const missing = unread.reduce((sum, count) => sum + count, 0);
  const summary = `${keys.length} keys through ${context.nodes.length} nodes`;
  if (missing === 0) return pass('read-back', summary);
  return fail(
    'read-back',
    `${missing} reads got no reply after the faults ended: ${summary}; per node: ${unread.join(', ')}`,
  );
}

async function readAllThrough(
  context: WorkloadContext,
  node: number,
  keys: readonly string[],
  deadlineMs: number,
): Promise<number> {
  const client = createClient(context, node);
  const queue = [...keys];
  let unread = 0;
  const drain = async (): Promise<void> => {
    const worker = client.newProcess();
    for (let key = queue.pop(); key !== undefined; key = queue.pop()) {
      const request = readRequest(key);
      while ((await client.perform(worker, request)).kind !== 'ok') {
        if (performance.now() > deadlineMs) {
          unread++;
          break;
        }
        await sleep(RETRY_PAUSE_MS);
      }
    }
  };
  await Promise.all(Array.from({ length: READ_BACK_CONCURRENCY }, drain));
  client.close();
  return unread;
}
