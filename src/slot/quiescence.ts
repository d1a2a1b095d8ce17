/** When a slot next needs the clock. Of a thousand slots most only wait for their next heartbeat, and are skipped until then. */
import type { Raft } from '../raft/raft.js';
import type { Serving } from './serving.js';
import type { Installs } from './snapshot/install.js';

export interface QuiescenceParts<R> {
  readonly raft: Raft;
  readonly serving: Pick<Serving<R, never>, 'acks' | 'dueKeys' | 'requests'>;
  readonly installs: Installs;
}

export class Quiescence<R> {
  /** The time from which on the slot needs the clock; Infinity: it rests. It is stored, as every tick reads it. */
  dueMs = 0;

  constructor(private readonly parts: QuiescenceParts<R>) {}

  /** True when Raft got a tick: it may have messages to send. */
  tick(nowMs: number): boolean {
    const { raft, installs } = this.parts;
    const { requests, acks, dueKeys } = this.parts.serving;
    const isCoresTime = nowMs >= raft.nextTickMs && !installs.isInstalling;
    if (isCoresTime) raft.tick(nowMs);
    requests.expire(nowMs);
    acks.expire(nowMs);
    dueKeys.look();
    return isCoresTime;
  }

  /** True when nothing waits for the clock and no client for an answer: the pump need not tick the slot until something happens. */
  get isResting(): boolean {
    return this.parts.raft.nextTickMs === Number.POSITIVE_INFINITY && !this.isAsked;
  }

  /** Computes `dueMs` anew. Must be called whenever anything may have changed. */
  look(): void {
    const { raft } = this.parts;
    const { acks, requests, dueKeys } = this.parts.serving;
    const isWatching = acks.waitingCount > 0 || dueKeys.isWatching;
    this.dueMs = isWatching ? 0 : Math.min(raft.nextTickMs, requests.nextDeadlineMs);
  }

  /** Whether a client waits for an answer, by a deadline. */
  private get isAsked(): boolean {
    const { acks, requests } = this.parts.serving;
    return requests.outstanding > 0 || acks.waitingCount > 0;
  }
}
