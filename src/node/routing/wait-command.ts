/**
 * Implements WAIT: counts how many other members have persisted a connection's latest writes, by querying the
 * leader of each group that the connection wrote to.
 *
 * The leader holds a query until enough members have the write, but for at most one second. A closed
 * connection or a leader change is therefore noticed within that time, however long the client waits. With
 * several groups, the result is the lowest count. If a write was lost together with its leader, no replica
 * will ever have it, and the wait ends immediately.
 */

import type { Env } from '../../runtime/env.js';
import type { LogPosition } from '../../slot/apply/applier.js';
import type { AckReply } from '../../slot/requests/wait-acks.js';
import { minOf } from '../../util/lists.js';
import type { Forwarder, Leadership, LocalSlots } from './forwarder.js';
import type { LeaderCache } from './leader-cache.js';

export interface WaitDeps {
  readonly env: Env;
  readonly nodeId: number;
  readonly local: LocalSlots;
  readonly forwarder: Forwarder;
  readonly leaders: LeaderCache;
  /** Returns whether the group no longer exists because another group has taken over its keys. */
  isGroupGone(groupId: number): boolean;
}

export interface WaitOptions {
  readonly needed: number;
  /** Infinity waits until enough members have the writes or the connection closes. */
  readonly timeoutMs: number;
  /** Returns whether the client's connection has closed. */
  isClientClosed(): boolean;
}

const ROUND_MS = 1000;
/** Maximum time to wait for a leader before the next attempt. */
const RETRY_MS = 50;

/**
 * Resolves to the lowest acknowledgment count across all groups, as soon as that count is high enough, a
 * write is lost, or the timeout expires.
 */
export function waitForAcks(
  deps: WaitDeps,
  writes: ReadonlyMap<number, LogPosition>,
  options: WaitOptions,
): Promise<number> {
  return new AckWait(deps, writes, options).run();
}

class AckWait {
  private readonly counts = new Map<number, number>();
  private readonly deadlineMs: number;
  private readonly onWriteLost: (() => void)[] = [];
  private isDone = false;

  constructor(
    private readonly deps: WaitDeps,
    private readonly writes: ReadonlyMap<number, LogPosition>,
    private readonly options: WaitOptions,
  ) {
    // WAIT 0 only reports the current count, so one round is enough.
    const timeoutMs = options.needed > 0 ? options.timeoutMs : Math.min(options.timeoutMs, ROUND_MS);
    this.deadlineMs = deps.env.monotonicMs() + timeoutMs;
  }

  async run(): Promise<number> {
    const all = Promise.all([...this.writes].map(([groupId, at]) => this.pollGroup(groupId, at)));
    await Promise.race([all, new Promise<void>((resolve) => this.onWriteLost.push(resolve))]);
    this.isDone = true;
    return minOf([...this.writes.keys()].map((groupId) => this.counts.get(groupId) ?? 0));
  }

  private async pollGroup(groupId: number, at: LogPosition): Promise<void> {
    while (!this.isDone) {
      // The group was merged into another, and its members had its entire log before the merge.
      if (this.deps.isGroupGone(groupId)) return void this.counts.set(groupId, this.options.needed);
      const leader = this.deps.leaders.get(groupId);
      const result = leader === undefined ? REJECTED : await this.queryLeader(leader, groupId, at);
      if (result.kind === 'acks') {
        this.counts.set(groupId, result.count);
        if (result.lost) for (const resolve of this.onWriteLost) resolve();
        if (result.lost || result.count >= this.options.needed) return;
      } else if (leader !== undefined) this.deps.leaders.invalidate(groupId, leader);
      if (this.options.isClientClosed() || this.remainingMs() <= 0) return;
      if (result.kind === 'rejected') await this.waitForLeader(groupId);
    }
  }

  private queryLeader(leader: Leadership, groupId: number, { index, term }: LogPosition): Promise<AckReply> {
    const { env, nodeId, local, forwarder } = this.deps;
    const deadlineMs = env.monotonicMs() + Math.min(ROUND_MS, this.remainingMs());
    return new Promise((resolve) => {
      const query = { index, term, needed: this.options.needed, deadlineMs, reply: resolve };
      if (leader.nodeId === nodeId) local.queryAcks(groupId, query);
      else forwarder.queryAcks(leader.nodeId, groupId, query);
    });
  }

  /** Resolves when a leader is known, or after `RETRY_MS`. */
  private async waitForLeader(groupId: number): Promise<void> {
    const { env, leaders } = this.deps;
    await new Promise<void>((resolve) => {
      leaders.whenKnown(groupId, resolve);
      env.after(Math.min(RETRY_MS, this.remainingMs()), () => {
        leaders.stopWaiting(groupId, resolve);
        resolve();
      });
    });
  }

  private remainingMs(): number {
    return Math.max(0, this.deadlineMs - this.deps.env.monotonicMs());
  }
}

const REJECTED: AckReply = { kind: 'rejected' };
