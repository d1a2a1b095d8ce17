/**
 * One round of the replica consistency check, on the leader. The leader has appended a log entry that tells
 * every replica to hash the same range of its data, and the round collects the voters' digests for that
 * entry. A pass (a complete check of a slot) takes many rounds, so a round avoids waiting for voters that are
 * known to lag.
 */

import type { MemberId } from '../../raft/message.js';
import type { Env, Timer } from '../../runtime/env.js';
import type { LogPosition } from '../../slot/apply/applier.js';
import type { DigestReply } from './messages.js';

export class Round {
  readonly results = new Map<MemberId, DigestReply>();
  /** Resolves when enough replies have arrived, or when the round times out. */
  readonly ended: Promise<void>;
  private readonly resolve: () => void;
  private readonly timer: Timer;

  /**
   * The round always waits for the voters in `awaited`. The other voters lagged earlier in the pass, so it
   * waits for them only to break a tie.
   */
  constructor(
    env: Env,
    timeoutMs: number,
    readonly entry: LogPosition,
    private readonly voters: readonly MemberId[],
    private readonly awaited: readonly MemberId[],
  ) {
    ({ promise: this.ended, resolve: this.resolve } = Promise.withResolvers<void>());
    this.timer = env.after(timeoutMs, this.resolve);
  }

  /** The digests received so far. The value is undefined for a voter that could not read its rows. */
  get hashes(): ReadonlyMap<MemberId, string | undefined> {
    const hashes = new Map<MemberId, string | undefined>();
    for (const [member, result] of this.results) {
      if (result.kind === 'digest') hashes.set(member, result.hash);
      else if (result.kind === 'unreadable') hashes.set(member, undefined);
    }
    return hashes;
  }

  /** Whether retrying the step could produce a digest that is still missing. */
  get shouldRetry(): boolean {
    return this.requiredVoters.some((member) => this.results.get(member)?.kind === 'skipped');
  }

  add(member: MemberId, result: DigestReply): void {
    this.results.set(member, result);
    if (this.requiredVoters.every((voter) => this.results.has(voter))) this.end();
  }

  end(): void {
    this.timer.cancel();
    this.resolve();
  }

  private get requiredVoters(): readonly MemberId[] {
    const distinct = new Set(this.hashes.values());
    return distinct.size > 1 || distinct.has(undefined) ? this.voters : this.awaited;
  }
}
