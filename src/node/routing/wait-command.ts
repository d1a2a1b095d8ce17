/**
 * WAIT: how many other members have a connection's last writes on their disks, asked of the leader of each group that it wrote to.
 *
 * A leader holds the question until enough members have the write, for a second at most: so a closed connection or a change of leader is
 * noticed within that time, however long the client waits. Over several groups the lowest count is the answer. If a write was lost with its
 * leader, no replica will ever have it, and the wait ends at once.
 */

import type { Env } from '../../runtime/env.js';
import type { LogPlace } from '../../slot/apply/applier.js';
import type { AckAnswer } from '../../slot/requests/wait-acks.js';
import { minOf } from '../../util/lists.js';
import type { Forwarder, Leadership, LocalSlots } from './forwarder.js';
import type { Leaders } from './leader-cache.js';

export interface WaitsParts {
  readonly env: Env;
  readonly nodeId: number;
  readonly local: LocalSlots;
  readonly forwarder: Forwarder;
  readonly leaders: Leaders;
  /** Whether the group no longer exists, because another one has taken over its keys. */
  isGone(groupId: number): boolean;
}

export interface WaitGoal {
  readonly needed: number;
  /** Infinity: wait until enough members have the writes, or the connection closes. */
  readonly timeoutMs: number;
  /** Whether the client's connection has closed. */
  isGone(): boolean;
}

const ROUND_MS = 1000;
/** Longest wait for a leader before the next attempt. */
const RETRY_MS = 50;

/** Resolves to the lowest count over all groups, once it is enough, a write is lost, or the time is over. */
export function countAcks(
  parts: WaitsParts,
  writes: ReadonlyMap<number, LogPlace>,
  desired: WaitGoal,
): Promise<number> {
  return new Wait(parts, writes, desired).run();
}

class Wait {
  private readonly counts = new Map<number, number>();
  private readonly deadlineMs: number;
  private readonly whenLost: (() => void)[] = [];
  private over = false;

  constructor(
    private readonly parts: WaitsParts,
    private readonly writes: ReadonlyMap<number, LogPlace>,
    private readonly desired: WaitGoal,
  ) {
    // WAIT 0 only reports the current count, so one round is enough.
    const timeoutMs = desired.needed > 0 ? desired.timeoutMs : Math.min(desired.timeoutMs, ROUND_MS);
    this.deadlineMs = parts.env.monotonicMs() + timeoutMs;
  }

  async run(): Promise<number> {
    const all = Promise.all([...this.writes].map(([groupId, at]) => this.follow(groupId, at)));
    await Promise.race([all, new Promise<void>((resolve) => this.whenLost.push(resolve))]);
    this.over = true;
    return minOf([...this.writes.keys()].map((groupId) => this.counts.get(groupId) ?? 0));
  }

  private async follow(groupId: number, at: LogPlace): Promise<void> {
    while (!this.over) {
      // The group was merged away, and its members had its whole log before that.
      if (this.parts.isGone(groupId)) return void this.counts.set(groupId, this.desired.needed);
      const leader = this.parts.leaders.of(groupId);
      const answer = leader === undefined ? REFUSED : await this.ask(leader, groupId, at);
      if (answer.kind === 'acks') {
        this.counts.set(groupId, answer.count);
        if (answer.lost) for (const resolve of this.whenLost) resolve();
        if (answer.lost || answer.count >= this.desired.needed) return;
      } else if (leader !== undefined) this.parts.leaders.doubt(groupId, leader);
      if (this.desired.isGone() || this.remainingMs() <= 0) return;
      if (answer.kind === 'refused') await this.leaderKnown(groupId);
    }
  }

  private ask(leader: Leadership, groupId: number, { index, term }: LogPlace): Promise<AckAnswer> {
    const { env, nodeId, local, forwarder } = this.parts;
    const deadlineMs = env.monotonicMs() + Math.min(ROUND_MS, this.remainingMs());
    return new Promise((answer) => {
      const question = { index, term, needed: this.desired.needed, deadlineMs, answer };
      if (leader.nodeId === nodeId) local.askAcks(groupId, question);
      else forwarder.askAcks(leader.nodeId, groupId, question);
    });
  }

  /** Resolves when a leader is known, or after RETRY_MS. */
  private async leaderKnown(groupId: number): Promise<void> {
    const { env, leaders } = this.parts;
    await new Promise<void>((resolve) => {
      leaders.whenKnown(groupId, resolve);
      env.after(Math.min(RETRY_MS, this.remainingMs()), () => {
        leaders.stopWaiting(groupId, resolve);
        resolve();
      });
    });
  }

  private remainingMs(): number {
    return Math.max(0, this.deadlineMs - this.parts.env.monotonicMs());
  }
}

const REFUSED: AckAnswer = { kind: 'refused' };
