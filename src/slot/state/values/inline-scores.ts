/**
 * The members of a small sorted set in the order of their scores.
 *
 * The order is made when it is first needed, and is kept in the body and up to date from then on. Until then, and for a set that is
 * only written to or only asked for members, a change copies one array less, and memory holds each score once.
 */
import { inlinePairs, type SortedBody } from '../../model/value-body.js';
import type { Change, Direction, EditableOrdered, Pair } from '../../model/value-handles.js';
import { scoreKey } from './hash-ordered-fields.js';
import { InlineOrdered } from './inline-collections.js';

export class InlineScores implements EditableOrdered {
  private built: InlineOrdered | undefined;

  /** `members` are those of `body`, perhaps changed since. A caller that changes them makes the same change here. */
  constructor(
    private readonly body: SortedBody,
    private readonly members: InlineOrdered,
  ) {
    this.built = body.scores && new InlineOrdered(body.scores);
  }

  /** Undefined when the order was never needed. */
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
    // Each character is a byte, so strings sort as their bytes do.
    const ordered = keys.map((key, i) => scoreKey(key, values[i]!)).sort();
    const root = inlinePairs(
      ordered,
      ordered.map(() => ''),
    );
    // Cache the order only in an unchanged body, and never in the empty one, which all new sets share.
    if (this.members.root === this.body.members && keys.length > 0) this.body.scores = root;
    this.built = new InlineOrdered(root);
    return this.built;
  }
}

/** Whether the order isn't made yet: then a change of it would be computed for nothing. */
export function isScoreIndexUnbuilt(scores: EditableOrdered): boolean {
  return scores instanceof InlineScores && scores.root === undefined;
}
