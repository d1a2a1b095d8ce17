/**
 * The `register` workload: reads, writes and deletes on many registers. Each is shared by five clients on
 * different nodes and retired after about 300 operations, because the linearizability search is exponential
 * in concurrency and in unknown outcomes, but not in the number of keys.
 *
 * Every value is written only once, so that a read identifies its write. An unknown outcome counts as several
 * operations, so a key that is hit by faults is retired sooner.
 */
import { checkRegisters } from '../checkers/register.js';
import type { History } from '../history.js';
import { integerReply, okReply, type PinnedClient, type Request, readRequest } from '../pinned-client.js';
import type { CheckResult } from '../report.js';
import { createClient, type Workload, type WorkloadContext } from './workload.js';

const CLIENTS_PER_KEY = 5;
const OPERATIONS_PER_KEY_MAX = 300;
const COST_OF_UNKNOWN = 15;

/** The key that five clients currently share. */
interface SharedKey {
  key: string;
  cost: number;
}

export class RegisterWorkload implements Workload {
  readonly name = 'register';
  private readonly written: string[] = [];
  private readonly sharedKeys: SharedKey[] = [];
  private values = 0;

  /**
   * Each of a client's pipelined processes uses a different key, so a client never has two operations in
   * flight on one key.
   */
  constructor(private readonly processesPerClient = 4) {}

  async drive(context: WorkloadContext, isOver: () => boolean): Promise<void> {
    const teams: SharedKey[][] = [];
    const clients = Array.from({ length: context.clients }, (_, index) => {
      if (index % CLIENTS_PER_KEY === 0) {
        teams.push(Array.from({ length: this.processesPerClient }, () => this.newSharedKey(context)));
      }
      return this.driveClient(context, teams.at(-1)!, 1 + (index % context.nodes.length), isOver);
    });
    await Promise.all(clients);
  }

  keys(): readonly string[] {
    return this.written;
  }

  /** Returns the keys that the clients are currently using. */
  activeKeys(): readonly string[] {
    return this.sharedKeys.map(({ key }) => key);
  }

  check(history: History): CheckResult[] {
    return checkRegisters(history.operations);
  }

  private newSharedKey(context: WorkloadContext): SharedKey {
    const shared = { key: '', cost: 0 };
    this.rotate(context, shared);
    this.sharedKeys.push(shared);
    return shared;
  }

  private rotate(context: WorkloadContext, shared: SharedKey): void {
    // Sequential numbers alone would map to only a few slots at a time.
    shared.key = `${context.prefix}:register:${this.written.length}:${context.random.below(1e6)}`;
    shared.cost = 0;
    this.written.push(shared.key);
  }

  private async driveClient(
    context: WorkloadContext,
    sharedKeys: readonly SharedKey[],
    node: number,
    isOver: () => boolean,
  ): Promise<void> {
    const client = createClient(context, node);
    await Promise.all(sharedKeys.map((shared) => this.driveProcess(context, client, shared, isOver)));
    client.close();
  }

  private async driveProcess(
    context: WorkloadContext,
    client: PinnedClient,
    shared: SharedKey,
    isOver: () => boolean,
  ): Promise<void> {
    const worker = client.newProcess();
    while (!isOver()) {
      if (shared.cost >= OPERATIONS_PER_KEY_MAX) this.rotate(context, shared);
      shared.cost++;
      const { kind } = await client.perform(worker, this.nextRequest(context, shared.key));
      if (kind === 'unreachable') shared.cost--;
      if (kind === 'unknown') shared.cost += COST_OF_UNKNOWN;
    }
  }

  private nextRequest(context: WorkloadContext, key: string): Request {
    const roll = context.random.below(20);
    if (roll < 10) return readRequest(key);
    if (roll < 12) return { f: 'delete', key, value: null, args: ['DEL', key], valueOf: integerReply };
    const value = `v${this.values++}`;
    return { f: 'write', key, value, args: ['SET', key, value], valueOf: okReply };
  }
}
