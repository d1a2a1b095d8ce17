/**
 * The buffered changes to the expiry index. Renewing an expiry changes two rows, and few are ever read before their
 * checkpoint, so the changes of each millisecond are sorted only when a read reaches them.
 */
import { invariant } from '../../../util/assert.js';
import { partitionPoint } from '../../../util/lists.js';
import { SortedSet } from '../../../util/sorted-set.js';
import { EXPIRIES, type ExpiryRow, type RowTable } from './row-kinds.js';

interface Millisecond {
  readonly expireAtMs: number;
  /** Maps a key's name to whether its row is deleted. */
  readonly changes: Map<string, boolean>;
  /** The table's number of copies when this was created. If that has grown, a copy refers to it too. */
  readonly copies: number;
  sorted: readonly ExpiryRow[] | undefined;
}

const NO_CHANGES = new Map<string, boolean>();
/** The memory of a `Millisecond` without its rows. */
const MILLISECOND_BYTES = 256;

export class ExpiryTable implements RowTable<ExpiryRow> {
  readonly kind = EXPIRIES;
  private readonly times = new SortedSet<Millisecond>({
    rank: ({ expireAtMs }) => expireAtMs,
    compare: () => 0,
  });
  private copies = 0;
  private rowBytes = 0;
  size = 0;

  get bytes(): number {
    return this.rowBytes + this.times.size * MILLISECOND_BYTES;
  }

  /** Insertions and deletions of a row must alternate. They cancel out, so a key has at most two rows. */
  put(row: ExpiryRow): void {
    const { name, isDeleted = false } = row;
    const time = this.mutableTime(row.expireAtMs);
    const wasDeleted = time.changes.get(name);
    invariant(wasDeleted !== isDeleted, 'expiry row was changed twice in the same way');
    if (wasDeleted === undefined) time.changes.set(name, isDeleted);
    else if (time.changes.size > 1) time.changes.delete(name);
    else this.times.delete(time);
    time.sorted = undefined;
    const added = wasDeleted === undefined ? 1 : -1;
    this.size += added;
    this.rowBytes += added * EXPIRIES.bytes(row);
  }

  *seek(isBefore: (row: ExpiryRow) => boolean, isBackwards = false): Generator<ExpiryRow> {
    // The millisecond that contains the boundary is visited in both directions.
    const isEarlier = ({ expireAtMs }: Millisecond): boolean =>
      isBefore({ expireAtMs: isBackwards ? expireAtMs : expireAtMs + 1, name: '' });
    for (const time of this.times.seek(isEarlier, isBackwards)) {
      time.sorted ??= [...rowsOf([time])].sort(EXPIRIES.compare);
      const { sorted } = time;
      const boundary = partitionPoint(sorted.length, (at) => isBefore(sorted[at]!));
      yield* isBackwards ? sorted.slice(0, boundary).reverse() : sorted.slice(boundary);
    }
  }

  [Symbol.iterator](): Iterator<ExpiryRow> {
    return rowsOf(this.times);
  }

  copyFrom(other: ExpiryTable): void {
    this.times.copyFrom(other.times);
    this.copies = ++other.copies;
  }

  private mutableTime(expireAtMs: number): Millisecond {
    const { times, copies } = this;
    const created = { expireAtMs, changes: NO_CHANGES, copies, sorted: undefined };
    const existing = times.get(created);
    if (existing?.copies === copies) return existing;
    created.changes = new Map(existing?.changes);
    times.put(created);
    return created;
  }
}

function* rowsOf(times: Iterable<Millisecond>): Generator<ExpiryRow> {
  for (const { expireAtMs, changes } of times)
    for (const [name, isDeleted] of changes) yield { expireAtMs, name, isDeleted };
}
