/**
 * Checks election safety: a group has at most one leader per term, and a member votes for at most one
 * candidate per term, even across crashes.
 */
import type { Reporter } from './reporter.js';

export class Elections {
  private readonly leaders = new Map<string, number>();
  private readonly votes = new Map<string, number>();
  /** The first candidate of each group and term. */
  private readonly candidates = new Map<string, number>();

  constructor(private readonly reporter: Reporter) {}

  /** Records a leader. Returns true if it was not known before. */
  leads(groupId: number, term: number, ownerId: number): boolean {
    const key = `${groupId}/${term}`;
    const before = this.leaders.get(key);
    if (before !== undefined && before !== ownerId)
      this.reporter.fail(`group ${groupId}, term ${term}: both ${before} and ${ownerId} lead`);
    this.leaders.set(key, ownerId);
    return before === undefined;
  }

  campaigned(groupId: number, term: number, candidate: number): void {
    const key = `${groupId}/${term}`;
    const first = this.candidates.get(key);
    if (first === undefined) this.candidates.set(key, candidate);
    else if (first !== candidate) this.reporter.counted('two candidates in one term');
    this.voted(groupId, term, candidate, candidate);
  }

  voted(groupId: number, term: number, voter: number, candidate: number): void {
    const key = `${groupId}/${term}/${voter}`;
    const before = this.votes.get(key);
    if (before === undefined) this.votes.set(key, candidate);
    else if (before !== candidate)
      this.reporter.fail(`group ${groupId}, term ${term}: ${voter} voted for ${before} and for ${candidate}`);
  }
}
