/**
 * Implements WAIT: counts how many other members have persisted a connection's writes, by querying the
 * leader of each group that the connection wrote to.
 *
 * The leader holds a query until enough members have the write, but for at most one second. A closed
 * connection or a leader change is therefore noticed within that time, however long the client waits. With
 * several groups, the result is the lowest count. If a write was lost together with its leader, no replica
 * will ever have it, and the wait ends immediately.
 */

import { pause } from '../../runtime/env.js';
import type { AckReply } from '../../slot/requests/wait-acks.js';
import { minOf } from '../../util/lists.js';
import type { Leadership } from './forwarder.js';
import type { Router } from './router.js';
import { fateOf, type SessionWrite, type SessionWrites } from './session-writes.js';

export interface WaitOptions {
  readonly needed: number;
  /** Whether to also wait until the writes are committed, and thus synced on a majority. */
  readonly needsCommit: boolean;
  /** Infinity waits until enough members have the writes or the connection closes. */
  readonly timeoutMs: number;
  /** Returns whether the client's connection has closed. */
  isClientClosed(): boolean;
}

export interface WaitResult {
  /** The lowest count among the writes, or undefined if there are none to count. */
  readonly count: number | undefined;
  readonly isCommitted: boolean;
}

const ROUND_MS = 1000;
/** Maximum time to wait for a leader before the next attempt. */
const RETRY_MS = 50;
/** A write that the leader cannot find counts as lost unless a replica confirms it within this time. */
const CONFIRMATION_MS = 2500;

/** Resolves as soon as the count is high enough, a write is lost, or the timeout expires. */
export async function waitForAcks(
  router: Router,
  session: SessionWrites,
  options: WaitOptions,
): Promise<WaitResult> {
  const topology = router.node.topology();
  const isDropped = ({ tableId }: SessionWrite): boolean =>
    tableId !== undefined && topology.tableById(tableId) === undefined;
  const writes = session.list().filter((write) => !isDropped(write));
  const count = await new AckWait(router, options).run(writes);
  if (count !== 'lost') return { count, isCommitted: writes.every((write) => fateOf(write) === 'committed') };
  session.onLossReported(writes);
  return { count: 0, isCommitted: false };
}

/** Undefined if the write does not limit the result. */
type Count = number | 'lost' | undefined;

class AckWait {
  private readonly deadlineMs: number;
  private isDone = false;

  constructor(
    private readonly deps: Router,
    private readonly options: WaitOptions,
  ) {
    // WAIT 0 only reports the current count, so one round is enough.
    const mustWait = options.needed > 0 || options.needsCommit;
    this.deadlineMs =
      deps.env.monotonicMs() + (mustWait ? options.timeoutMs : Math.min(options.timeoutMs, ROUND_MS));
  }

  async run(writes: readonly SessionWrite[]): Promise<Count> {
    const result = await new Promise<Count>((resolve, reject) => {
      const counts: number[] = [];
      const polls = writes.map(async (write) => {
        const count = await this.poll(write);
        if (count === 'lost') resolve(count);
        else if (count !== undefined) counts.push(count);
      });
      Promise.all(polls).then(() => resolve(counts.length > 0 ? minOf(counts) : undefined), reject);
    });
    this.isDone = true;
    return result;
  }

  private async poll(write: SessionWrite): Promise<Count> {
    const { env, leaders } = this.deps;
    const { needed, needsCommit } = this.options;
    let count = 0;
    do {
      const fate = fateOf(write);
      if (fate === 'lost') return fate;
      const isGone = this.deps.isGroupGone(write.groupId);
      if (isGone && fate === 'committed') return this.countAfterMerge(write);
      const leader = leaders.get(write.groupId);
      const reply = isGone
        ? MISSING
        : leader === undefined
          ? REJECTED
          : await this.queryLeader(leader, write);
      if (reply.kind === 'acks') count = reply.count;
      if (reply.kind === 'acks' && !reply.lost) {
        if (count < needed) continue;
        if (!needsCommit || fateOf(write) === 'committed') break;
        await pause(env, Math.min(RETRY_MS, this.remainingMs()));
      } else if (reply.kind === 'acks' && write.progress === undefined) return 'lost';
      else if (reply.kind === 'acks' && fate === 'undecided') {
        if (!(await this.isConfirmed(write))) return 'lost';
      } else {
        if (leader !== undefined) leaders.invalidate(write.groupId, leader);
        await this.waitForLeader(write.groupId);
      }
    } while (!this.isOver);
    return count;
  }

  private get isOver(): boolean {
    return this.isDone || this.options.isClientClosed() || this.remainingMs() <= 0;
  }

  /** A group is merged into another only when all of its members have its entire log. */
  private countAfterMerge({ tableId }: SessionWrite): Count {
    const table = tableId === undefined ? undefined : this.deps.node.topology().tableById(tableId);
    return table && table.replicas - 1;
  }

  /** Tells a write whose entry was compacted or merged away from one that was lost. */
  private async isConfirmed(write: SessionWrite): Promise<boolean> {
    for (let ms = 0; ms < CONFIRMATION_MS && fateOf(write) === 'undecided' && !this.isOver; ms += RETRY_MS)
      await pause(this.deps.env, Math.min(RETRY_MS, this.remainingMs()));
    return fateOf(write) === 'committed';
  }

  private queryLeader(leader: Leadership, write: SessionWrite): Promise<AckReply> {
    const { groupId, at, progress } = write;
    // An async leader cannot look up a compacted entry, but counts by the index alone within its own term.
    const isKnownCommitted = progress !== undefined && fateOf(write) === 'committed';
    const term = isKnownCommitted ? Math.max(at.term, leader.term) : at.term;
    const { env, nodeId, local, forwarder } = this.deps;
    const deadlineMs = env.monotonicMs() + Math.min(ROUND_MS, this.remainingMs());
    return new Promise((resolve) => {
      const query = { index: at.index, term, needed: this.options.needed, deadlineMs, reply: resolve };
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
const MISSING: AckReply = { kind: 'acks', count: 0, lost: true };
