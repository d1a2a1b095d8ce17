/**
 * The buffered changes to the expiry index. Renewing an expiry changes two rows, and few are ever read before their
 * checkpoint, so the changes of each millisecond are only logged. They are sorted when a read reaches them.
 */
import { invariant } from '../../../util/assert.js';
import { partitionPoint } from '../../../util/lists.js';
import { SortedSet } from '../../../util/sorted-set.js';
import { EXPIRIES, type ExpiryRow, type RowTable } from './row-kinds.js';

interface Millisecond {
  readonly expireAtMs: number;
  readonly changes: ExpiryRow[];
  /** The table's number of copies when this was created. If that has grown, a copy refers to it too. */
  readonly copies: number;
  sorted: readonly ExpiryRow[] | undefined;
}

export class ExpiryTable implements RowTable<ExpiryRow> {
  readonly kind = EXPIRIES;
  private readonly times = new SortedSet<Millisecond>({
    rank: ({ expireAtMs }) => expireAtMs,
    compare: () => 0,
  });
  private copies = 0;
  size = 0;
  bytes = 0;

  /** Insertions and deletions of a row must alternate. */
  put(row: ExpiryRow): void {
    const { times, copies } = this;
    const created = { expireAtMs: row.expireAtMs, changes: [row], copies, sorted: undefined };
    const time = times.get(created);
    if (time?.copies === copies) {
      time.changes.push(row);
      time.sorted = undefined;
    } else times.put(time === undefined ? created : { ...created, changes: time.changes.concat(row) });
    this.size++;
    this.bytes += EXPIRIES.bytes(row);
  }

  *seek(isBefore: (row: ExpiryRow) => boolean, isBackwards = false): Generator<ExpiryRow> {
    // The millisecond that contains the boundary is visited in both directions.
    const isEarlier = ({ expireAtMs }: Millisecond): boolean =>
      isBefore({ expireAtMs: isBackwards ? expireAtMs : expireAtMs + 1, name: '' });
    for (const time of this.times.seek(isEarlier, isBackwards)) {
      time.sorted ??= [...netChanges(time)].sort(EXPIRIES.compare);
      const { sorted } = time;
      const boundary = partitionPoint(sorted.length, (at) => isBefore(sorted[at]!));
      yield* isBackwards ? sorted.slice(0, boundary).reverse() : sorted.slice(boundary);
    }
  }

  *[Symbol.iterator](): Iterator<ExpiryRow> {
    for (const time of this.times) yield* netChanges(time);
  }

  copyFrom(other: ExpiryTable): void {
    this.times.copyFrom(other.times);
    this.copies = ++other.copies;
  }
}

/** An insertion and a deletion cancel out, so a key has at most two rows however often its expiry was renewed. */
function netChanges({ changes }: Millisecond): Iterable<ExpiryRow> {
  if (changes.every(({ isDeleted }) => isDeleted === changes[0]!.isDeleted)) return changes;
  const rows = new Map<string, ExpiryRow>();
  for (const row of changes) {
    const previous = rows.get(row.name);
    invariant(previous?.isDeleted !== row.isDeleted, 'expiry row was changed twice in the same way');
    if (previous === undefined) rows.set(row.name, row);
    else rows.delete(row.name);
  }
  return rows.values();
}
