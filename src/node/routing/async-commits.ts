/**
 * Finds out whether the writes that async groups have acknowledged to this node were committed or lost.
 *
 * A client may call WAIT long after its write, when restarts, moves or a merge have erased the replicas' knowledge
 * (`slot/apply/term-history.ts`). The node therefore asks right away. All writes to one leader in one term share
 * a query, which the local replica usually answers.
 */
import type { Env, Timer } from '../../runtime/env.js';
import type { LogPosition } from '../../slot/apply/applier.js';
import type { TermProgress } from '../../slot/apply/term-history.js';
import type { Forwarder } from './forwarder.js';

interface FollowedTerm {
  readonly term: number;
  /** The latest acknowledged write. */
  lastIndex: number;
  committedIndex: number;
  isFinal: boolean;
  pollsSinceWrite: number;
}

const POLL_INTERVAL_MS = 100;
/** After this many polls, a term is polled only once in as many intervals. */
const FAST_POLLS = 20;
/** Polling ends after ten minutes without an answer, for example because the table was dropped. */
const POLLS_MAX = 6000;

export class AsyncCommits {
  private readonly byGroup = new Map<number, FollowedTerm[]>();
  private timer: Timer | undefined;

  constructor(
    private readonly env: Pick<Env, 'after'>,
    private readonly forwarder: Pick<Forwarder, 'cluster' | 'queryTerm'>,
  ) {}

  /** Returns the progress of the write's term, which is updated in place until it decides the write's fate. */
  follow(groupId: number, { index, term }: LogPosition): TermProgress {
    const terms = this.byGroup.get(groupId) ?? [];
    let followed = terms.find((candidate) => candidate.term === term);
    if (followed === undefined) {
      followed = { term, lastIndex: 0, committedIndex: 0, isFinal: false, pollsSinceWrite: 0 };
      this.byGroup.set(groupId, [...terms, followed]);
      this.schedulePoll();
    }
    followed.lastIndex = Math.max(followed.lastIndex, index);
    followed.pollsSinceWrite = 0;
    return followed;
  }

  private schedulePoll(): void {
    this.timer ??= this.env.after(POLL_INTERVAL_MS, () => {
      this.timer = undefined;
      for (const [groupId, terms] of this.byGroup) {
        for (const followed of terms) this.poll(groupId, followed);
        const undecided = terms.filter((one) => !isDecided(one) && one.pollsSinceWrite < POLLS_MAX);
        if (undecided.length > 0) this.byGroup.set(groupId, undecided);
        else this.byGroup.delete(groupId);
      }
      if (this.byGroup.size > 0) this.schedulePoll();
    });
  }

  private poll(groupId: number, followed: FollowedTerm): void {
    const { cluster } = this.forwarder;
    const ask = (nodeId: number): void =>
      this.forwarder.queryTerm(nodeId, groupId, followed.term, ({ committedIndex, isFinal }) => {
        followed.committedIndex = Math.max(followed.committedIndex, committedIndex);
        followed.isFinal ||= isFinal;
      });
    const knownIndex = followed.committedIndex;
    ask(cluster.nodeId);
    if (followed.committedIndex > knownIndex) return;
    const polls = followed.pollsSinceWrite++;
    if (isDecided(followed) || (polls > FAST_POLLS && polls % FAST_POLLS !== 0)) return;
    for (const nodeId of cluster.nodesWithLog(groupId)) ask(nodeId);
  }
}

function isDecided({ lastIndex, committedIndex, isFinal }: FollowedTerm): boolean {
  return isFinal || committedIndex >= lastIndex;
}
