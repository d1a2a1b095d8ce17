/**
 * The memory of all client connections of a node: the queues in which they wait for it, and client eviction, as with
 * Redis' `maxmemory-clients` (docs/internals/memory.md).
 */
import type { Env } from '../runtime/env.js';
import { type MemoryAccount, SMALL_BYTES } from '../runtime/memory/account.js';
import type { MemoryTree } from '../runtime/memory/tree.js';
import { WaitQueue } from '../runtime/memory/wait-queue.js';
import type { Reply } from './reply.js';

/** While an account is full, a client that holds part of it may transfer nothing for this long. */
const STALL_MS_MAX = 3000;
const STALL_CHECK_MS = 250;
/** One check counts for no more than this, because the node itself may have been paused since the previous one. */
const STALL_STEP_MS_MAX = 1000;
/** The approximate size of the objects of a shared message or reply, and of each queue entry that refers to it. */
const SHARED_OVERHEAD_BYTES = 512;
const ENTRY_BYTES = 96;

export interface EvictableClient {
  bytesHeldIn(account: MemoryAccount): number;
  /** Grows as the client sends or reads. Undefined while the node is not waiting for the client. */
  readonly progress: number | undefined;
  disconnect(reason: string, isInput?: boolean): void;
}

export class ClientMemory {
  readonly accounts: MemoryTree;
  readonly clients = new Set<EvictableClient>();
  /** Clients that are sending a large request. */
  readonly inputQueue: WaitQueue;
  /** Reads whose replies did not fit. */
  readonly replyQueue: WaitQueue;
  /** Reads that ran out of memory in a query or between nodes. */
  readonly retryQueue: WaitQueue;
  /** The output of the client that was last allowed to exceed `replies` because it had the account to itself. */
  oversized: { readonly replyMemoryBytes: number } | undefined;
  private readonly references = new Map<object, number>();
  private readonly lastProgress = new WeakMap<
    EvictableClient,
    { progress: number | undefined; stalledMs: number }
  >();
  private readonly lastCheckMs = new Map<MemoryAccount, number>();

  constructor(private readonly env: Pick<Env, 'after' | 'monotonicMs' | 'memory'>) {
    this.accounts = env.memory;
    this.inputQueue = new WaitQueue(env, () => this.evictStalled(env.memory.input));
    this.replyQueue = new WaitQueue(env, () => this.evictStalled(env.memory.replies));
    this.retryQueue = new WaitQueue(env);
  }

  /** Returns whether the reply is already queued for another client, and so needs no more memory. */
  isCharged(reply: Reply): boolean {
    return this.references.has(identityOf(reply));
  }

  /** Adds or removes a queued reply. Messages and large replies count once, however many clients share them. */
  charge(reply: Reply, bytes: number, isPush: boolean, sign: 1 | -1): void {
    const account = isPush ? this.accounts.subscribers : this.accounts.replies;
    if (!isPush && bytes <= SMALL_BYTES) return account.add(sign * bytes);
    const identity = identityOf(reply);
    const before = this.references.get(identity) ?? 0;
    if (before + sign === 0) this.references.delete(identity);
    else this.references.set(identity, before + sign);
    const isOnlyReference = before === 0 || before + sign === 0;
    account.add(sign * (isOnlyReference ? bytes + SHARED_OVERHEAD_BYTES : ENTRY_BYTES));
  }

  /** Disconnects the client that holds the most, unless it has the account to itself. */
  evictLargest(account: MemoryAccount): void {
    let largest: EvictableClient | undefined;
    for (const client of this.clients)
      if (client.bytesHeldIn(account) > (largest?.bytesHeldIn(account) ?? SMALL_BYTES)) largest = client;
    if (largest && !account.admits(0, largest.bytesHeldIn(account))) largest.disconnect(account.reject());
  }

  evictStalled(account: MemoryAccount): void {
    const atMs = this.env.monotonicMs();
    const elapsedMs = atMs - (this.lastCheckMs.get(account) ?? Number.NEGATIVE_INFINITY);
    if (elapsedMs < STALL_CHECK_MS) return;
    this.lastCheckMs.set(account, atMs);
    for (const client of this.clients) {
      if (client.bytesHeldIn(account) <= SMALL_BYTES) continue;
      const { progress } = client;
      const last = this.lastProgress.get(client);
      const isStalled = progress !== undefined && last?.progress === progress;
      const stalledMs = isStalled ? last.stalledMs + Math.min(elapsedMs, STALL_STEP_MS_MAX) : 0;
      this.lastProgress.set(client, { progress, stalledMs });
      if (stalledMs >= STALL_MS_MAX) client.disconnect(account.reject(), account === this.accounts.input);
    }
  }
}

function identityOf(reply: Reply): object {
  return reply.kind === 'bulk' ? reply.bytes : reply;
}
