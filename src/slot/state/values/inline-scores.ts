/**
 * The score index of a small sorted set: its members in score order. Such a set is stored *inline*, as arrays
 * in the key's value (its *body*), and is ordered by the hash of each member.
 *
 * The index is built on first use, and from then on is stored in the body and kept up to date. A set that is
 * only written, or only queried by member, never builds it. That saves one array copy per change and stores
 * each score only once.
 */
import { inlinePairs, type SortedBody } from '../../model/value-body.js';
import type { Change, Direction, EditableOrdered, Pair } from '../../model/value-handles.js';
import { scoreKey } from './hash-ordered-fields.js';
import { InlineOrdered } from './inline-collections.js';

export class InlineScores implements EditableOrdered {
  private built: InlineOrdered | undefined;

  /**
   * `members` are the members of `body`, possibly with later changes. A caller that changes them must make
   * the same change here.
   */
  constructor(
    private readonly body: SortedBody,
    private readonly members: InlineOrdered,
  ) {
    this.built = body.scores && new InlineOrdered(body.scores);
  }

  /** Undefined if the index has not been built. */
  get root(): SortedBody['scores'] {
    return this.built?.root;
  }

  get count(): number {
    return this.members.count;
  }

  get texts(): readonly string[] {
    return this.ordered.texts;
  }

  get(key: Buffer): Buffer | undefined {
    return this.ordered.get(key);
  }

  getAll(keys: readonly Buffer[]): readonly (Buffer | undefined)[] {
    return this.ordered.getAll(keys);
  }

  at(rank: number): Pair | undefined {
    return this.ordered.at(rank);
  }

  countBelow(key: Buffer): number {
    return this.ordered.countBelow(key);
  }

  iterateFrom(rank: number, direction: Direction, limit?: number): Iterable<Pair> {
    return this.ordered.iterateFrom(rank, direction, limit);
  }

  prefetchRanks(): void {}

  put(key: Buffer, value: Buffer): Buffer | undefined {
    return this.built?.put(key, value);
  }

  delete(key: Buffer): Buffer | undefined {
    return this.built?.delete(key);
  }

  change(changes: readonly Change[]): readonly (Buffer | undefined)[] {
    return this.built?.change(changes) ?? [];
  }

  deleteRange(from: number, to: number): void {
    this.built?.deleteRange(from, to);
  }

  private get ordered(): InlineOrdered {
    if (this.built !== undefined) return this.built;
    const { keys, values } = this.members.root;
    // Each character is one byte, so string order equals byte order.
    const ordered = keys.map((key, i) => scoreKey(key, values[i]!)).sort();
    const root = inlinePairs(
      ordered,
      ordered.map(() => ''),
    );
    // Cache the index only in an unchanged body, and never in the empty body, which all new sets share.
    if (this.members.root === this.body.members && keys.length > 0) this.body.scores = root;
    this.built = new InlineOrdered(root);
    return this.built;
  }
}

/**
 * Returns true if the index has not been built, in which case computing changes for it would be wasted work.
 */
export function isScoreIndexUnbuilt(scores: EditableOrdered): boolean {
  return scores instanceof InlineScores && scores.root === undefined;
}
