/**
 * The `async` workload: tests what an async table loses when its leaders fail. Clients push unique values to
 * lists, and each reply gives the value's position.
 *
 * One extra client per node pushes to its own list, and follows each push with WAIT for a majority.
 *
 * The workload polls each node's count of lost writes. That count resets on restart, so the last sample of
 * each process is summed. At the end, every list is read from every node's local replica.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { callOnce, RespClient } from '../../testkit/resp-client.js';
import type { RespReply } from '../../testkit/resp-parser.js';
import { checkAsyncLog, type FinalLists } from '../checkers/async-log.js';
import type { History } from '../history.js';
import { integerReply, type PinnedClient, type Request } from '../pinned-client.js';
import { type CheckResult, fail } from '../report.js';
import { createClient, type Workload, type WorkloadContext } from './workload.js';

const PROCESSES_PER_CLIENT = 4;
const LISTS = 8;
/** A list is replaced by a new one after this many pushes. */
const PUSHES_PER_LIST = 400;
const SAMPLE_EVERY_MS = 100;
/** A restarted node counts its lost writes only after its group has a leader again. */
const READ_MS_MAX = 60_000;
const RETRY_MS = 200;
const WAIT_MS = 1000;
/** Paces the WAIT client, so that its list stays small enough to read in one request. */
const CONFIRMED_EVERY_MS = 20;

export class AsyncWorkload implements Workload {
  readonly name = 'async';
  readonly table = { name: 'quick', slots: 8 };
  private readonly lists: string[] = [];
  private readonly active: { key: string; pushes: number }[] = [];
  private valueCount = 0;
  /** Number of lost writes, by `node/process id`. */
  private readonly counts = new Map<string, number>();
  private final: FinalLists | undefined;

  async drive(context: WorkloadContext, isOver: () => boolean): Promise<void> {
    for (let i = 0; i < LISTS; i++) this.active.push(this.newList(context));
    const clients = Array.from({ length: context.clients }, (_, index) =>
      this.driveClient(context, 1 + (index % context.nodes.length), isOver),
    );
    await Promise.all([
      ...clients,
      ...context.nodes.map((_, index) => this.sample(context, index + 1, isOver)),
      ...context.nodes.map((_, index) => this.pushAndWait(context, index + 1, isOver)),
    ]);
  }

  /** The keys are lists, which `conclude` reads. */
  keys(): readonly string[] {
    return [];
  }

  async conclude(context: WorkloadContext): Promise<CheckResult[]> {
    const deadlineMs = performance.now() + READ_MS_MAX;
    const byNode = new Map<number, ReadonlyMap<string, readonly string[]>>();
    for (let node = 1; node <= context.nodes.length; node++) {
      const lists = await this.readAll(context, node, deadlineMs);
      if (lists === undefined) return [fail('read-back', `timed out reading the lists from node ${node}`)];
      byNode.set(node, lists);
    }
    for (let node = 1; node <= context.nodes.length; node++) await this.pollLostWrites(context, node);
    this.final = { byNode, reportedLost: [...this.counts.values()].reduce((sum, count) => sum + count, 0) };
    return [];
  }

  check(history: History): CheckResult[] {
    return checkAsyncLog(history.operations, this.final ?? { byNode: new Map(), reportedLost: 0 });
  }

  private newList({ prefix, random }: WorkloadContext): { key: string; pushes: number } {
    const key = `${prefix}:async:${this.lists.length}:${random.below(1e6)}`;
    this.lists.push(key);
    return { key, pushes: 0 };
  }

  private async driveClient(context: WorkloadContext, node: number, isOver: () => boolean): Promise<void> {
    const client = createClient(context, node, this.table.name);
    await Promise.all(
      Array.from({ length: PROCESSES_PER_CLIENT }, () => this.driveProcess(context, client, isOver)),
    );
    client.close();
  }

  private async driveProcess(
    context: WorkloadContext,
    client: PinnedClient,
    isOver: () => boolean,
  ): Promise<void> {
    const worker = client.newProcess();
    while (!isOver()) await client.perform(worker, this.nextRequest(context));
  }

  /**
   * WAIT refers to the connection's last write, so each push and its WAIT are pipelined on a dedicated
   * connection.
   */
  private async pushAndWait(context: WorkloadContext, node: number, isOver: () => boolean): Promise<void> {
    const client = createClient(context, node, this.table.name);
    const [pusher, waiter] = [client.newProcess(), client.newProcess()];
    const { key } = this.newList(context);
    const others = String(Math.floor(context.nodes.length / 2));
    while (!isOver()) {
      const push = this.pushOf(key);
      const args = ['WAIT', others, String(WAIT_MS)];
      const wait = { f: 'wait', key, value: push.value, args, valueOf: integerReply };
      await Promise.all([client.perform(pusher, push), client.perform(waiter, wait)]);
      await sleep(CONFIRMED_EVERY_MS);
    }
    client.close();
  }

  private nextRequest(context: WorkloadContext): Request {
    const at = context.random.below(LISTS);
    if (this.active[at]!.pushes++ >= PUSHES_PER_LIST) this.active[at] = this.newList(context);
    return this.pushOf(this.active[at]!.key);
  }

  private pushOf(key: string): Request {
    const value = `w${this.valueCount++}`;
    return { f: 'push', key, value, args: ['RPUSH', key, value], valueOf: integerReply };
  }

  private async sample(context: WorkloadContext, node: number, isOver: () => boolean): Promise<void> {
    while (!isOver()) {
      await this.pollLostWrites(context, node);
      await sleep(SAMPLE_EVERY_MS);
    }
  }

  /** Samples the node's count of lost writes. If the node is down, its last sample is kept. */
  private async pollLostWrites(context: WorkloadContext, node: number): Promise<void> {
    const text = await query(context, node, ['INFO', 'server', 'async']);
    if (text?.kind !== 'bulk') return;
    const field = (name: string): string =>
      new RegExp(`^${name}:(\\d+)\\r$`, 'm').exec(text.text)?.[1] ?? '0';
    this.counts.set(`${node}/${field('process_id')}`, Number(field('async_writes_cut')));
  }

  private async readAll(
    context: WorkloadContext,
    node: number,
    deadlineMs: number,
  ): Promise<ReadonlyMap<string, readonly string[]> | undefined> {
    const lists = new Map<string, readonly string[]>();
    while (lists.size < this.lists.length) {
      if (performance.now() > deadlineMs) return undefined;
      const left = this.lists.filter((key) => !lists.has(key));
      await this.readSome(context, node, left, lists).catch(() => {});
      if (lists.size < this.lists.length) await sleep(RETRY_MS);
    }
    return lists;
  }

  /** Reads lists from the node's local replicas where possible. Stops at the first error. */
  private async readSome(
    { nodes, timeoutMs }: WorkloadContext,
    node: number,
    keys: readonly string[],
    lists: Map<string, readonly string[]>,
  ): Promise<void> {
    const client = await RespClient.connect(nodes[node - 1]!, timeoutMs);
    const begun = await Promise.all([client.call('SELECT', this.table.name), client.call('READONLY')]);
    for (const key of begun.every(({ kind }) => kind === 'ok') ? keys : []) {
      const outcome = await client.call('LRANGE', key, '0', '-1');
      if (outcome.kind !== 'ok' || outcome.reply.kind !== 'array') break;
      const { items } = outcome.reply;
      lists.set(
        key,
        items.map((item) => (item.kind === 'bulk' ? item.text : '')),
      );
    }
    client.close();
  }
}

/** Returns undefined if the command fails. */
async function query(
  { nodes, timeoutMs }: WorkloadContext,
  node: number,
  args: readonly string[],
): Promise<RespReply | undefined> {
  const outcome = await callOnce(nodes[node - 1]!, timeoutMs, args);
  return outcome.kind === 'ok' ? outcome.reply : undefined;
}
