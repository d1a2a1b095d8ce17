/** Collects the voters' answers for one digest entry, on the leader. */

import type { MemberId } from '../../raft/message.js';
import type { Env, Timer } from '../../runtime/env.js';
import type { LogPosition } from '../../slot/apply/applier.js';
import type { DigestReply } from './messages.js';

export class Round {
  readonly results = new Map<MemberId, DigestReply>();
  /** Resolves when enough answers have come, or at the timeout. */
  readonly ended: Promise<void>;
  private resolve!: () => void;
  private readonly timer: Timer;

  /** `awaited`: the voters that are always waited for. The others lagged earlier in the pass, and are waited for only to break a tie. */
  constructor(
    env: Env,
    timeoutMs: number,
    readonly entry: LogPosition,
    private readonly voters: readonly MemberId[],
    private readonly awaited: readonly MemberId[],
  ) {
    this.ended = new Promise((resolve) => {
      this.resolve = resolve;
    });
    this.timer = env.after(timeoutMs, this.resolve);
  }

  /** The digests so far; undefined for a voter that could not read its rows. */
  get hashes(): ReadonlyMap<MemberId, string | undefined> {
    const hashes = new Map<MemberId, string | undefined>();
    for (const [member, result] of this.results) {
      if (result.kind === 'digest') hashes.set(member, result.hash);
      else if (result.kind === 'unreadable') hashes.set(member, undefined);
    }
    return hashes;
  }

  /** Whether a repetition of the step may bring a digest that is missing now. */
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
