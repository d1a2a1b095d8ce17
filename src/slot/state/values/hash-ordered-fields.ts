/**
 * Implements `Fields`, the interface through which commands access hash fields and set members, on top of a
 * sorted map. They are stored in hash order, under the key `u32 hash32 | name`, which is called the *stored
 * form* of a name.
 *
 * This makes a scan cursor (`position`) a hash value, as it is for SCAN: it has the same meaning on every
 * replica and stays valid across changes. It also keeps the B+tree's separator keys short, even if the names
 * share long prefixes.
 */

import { hash32 } from '../../model/key-encoding.js';
import type {
  Change,
  EditableFields,
  EditableOrdered,
  FieldPage,
  Fields,
  Ordered,
  Pair,
} from '../../model/value-handles.js';
import { sortKeepingLast } from '../../tree/key-sort.js';
import type { InlineOrdered } from './inline-collections.js';

const HASH_BYTES = 4;

export function fieldKey(name: Buffer): Buffer {
  const out = Buffer.allocUnsafe(HASH_BYTES + name.length);
  out.writeUInt32BE(hash32(name), 0);
  out.set(name, HASH_BYTES);
  return out;
}

/** Returns a member's key in the score tree, `score | name`, as a latin1 string. */
export function scoreKey(memberKey: string, score: string): string {
  return score + memberKey.slice(HASH_BYTES);
}

function stripHashPrefix({ key, value }: Pair): Pair {
  return { key: key.subarray(HASH_BYTES), value };
}

export class HashOrderedFields implements Fields {
  constructor(private readonly pairs: Ordered) {}

  get count(): number {
    return this.pairs.count;
  }

  get(name: Buffer): Buffer | undefined {
    return this.pairs.get(fieldKey(name));
  }

  getAll(names: readonly Buffer[]): readonly (Buffer | undefined)[] {
    return this.pairs.getAll(names.map(fieldKey));
  }

  atRanks(ranks: readonly number[]): Pair[] {
    this.pairs.prefetchRanks(ranks);
    return ranks.map((rank) => stripHashPrefix(this.pairs.at(rank)!));
  }

  *all(): Iterable<Pair> {
    for (const pair of this.pairs.iterateFrom(0, 'up', this.pairs.count)) yield stripHashPrefix(pair);
  }

  storedPairs(): Iterable<Pair> {
    return this.pairs.iterateFrom(0, 'up', this.pairs.count);
  }

  expiries(names: readonly Buffer[]): readonly (number | undefined)[] {
    return names.map(() => undefined);
  }

  get nextExpiryMs(): number | undefined {
    return undefined;
  }

  /**
   * Yields all pairs from `rank` on. Only the first `prefetchCount` are prefetched, because most callers stop
   * there.
   */
  private *ascendFrom(rank: number, prefetchCount: number): Iterable<Pair> {
    yield* this.pairs.iterateFrom(rank, 'up', prefetchCount);
    yield* this.pairs.iterateFrom(rank + prefetchCount, 'up');
  }

  scan(position: number, count: number): FieldPage {
    const start = Buffer.allocUnsafe(HASH_BYTES);
    start.writeUInt32BE(position);
    const pairs: Pair[] = [];
    let previous = -1;
    for (const pair of this.ascendFrom(this.pairs.countBelow(start), count + 1)) {
      const hash = pair.key.readUInt32BE(0);
      if (pairs.length >= count && hash !== previous) return { pairs, next: hash };
      previous = hash;
      pairs.push(stripHashPrefix(pair));
    }
    return { pairs, next: undefined };
  }
}

export class InlineFields extends HashOrderedFields {
  constructor(private readonly inline: InlineOrdered) {
    super(inline);
  }

  getText(name: string): string | undefined {
    const { keys, values } = this.inline.root;
    for (let at = 0; at < keys.length; at++)
      if (keys[at]!.length === HASH_BYTES + name.length && keys[at]!.endsWith(name)) return values[at];
    return undefined;
  }

  mapTexts<Item>(map: (name: string, value: string) => Item): Item[] {
    const { keys, values } = this.inline.root;
    return keys.map((key, at) => map(key.slice(HASH_BYTES), values[at]!));
  }
}

/** The editable handle for a set, the members of a sorted set, or a hash without field expiries. */
export class EditableHashOrderedFields extends HashOrderedFields implements Omit<EditableFields, 'expire'> {
  constructor(private readonly editable: EditableOrdered) {
    super(editable);
  }

  put(name: Buffer, value: Buffer): Buffer | undefined {
    return this.editable.put(fieldKey(name), value);
  }

  delete(name: Buffer): Buffer | undefined {
    return this.editable.delete(fieldKey(name));
  }

  putAll(pairs: readonly Pair[]): number {
    const [first] = pairs;
    if (pairs.length === 1) return this.put(first!.key, first!.value) === undefined ? 1 : 0;
    return this.replace(pairs).reduce((added, before) => added + Number(before === undefined), 0);
  }

  putStored(members: readonly Pair[]): number {
    const sorted = sortKeepingLast(members);
    if (sorted.length === 1) return this.editable.put(sorted[0]!.key, sorted[0]!.value) === undefined ? 1 : 0;
    return this.editable.change(sorted).filter((before) => before === undefined).length;
  }

  deleteAll(names: readonly Buffer[]): number {
    if (names.length === 1) return this.delete(names[0]!) === undefined ? 0 : 1;
    return this.replace(toDeletions(names)).filter((before) => before !== undefined).length;
  }

  /**
   * Like `change`, but returns only the previous values. Creating a Buffer for each name would cost as much
   * as the change itself.
   */
  protected replace(changes: readonly Change[]): readonly (Buffer | undefined)[] {
    return this.editable.change(toStoredChanges(changes));
  }

  /**
   * Applies many changes in one pass. If a name occurs more than once, the last change wins. Returns one
   * result per distinct name.
   */
  change(changes: readonly Change[]): readonly ChangedField[] {
    return this.changeStored(toStoredChanges(changes));
  }

  /** Like `change`, for names in stored form. They must be sorted and distinct. */
  changeStored(sorted: readonly Change[]): readonly ChangedField[] {
    const before = this.editable.change(sorted);
    return sorted.map(({ key, value }, i) => {
      return { name: key.subarray(HASH_BYTES), before: before[i], after: value };
    });
  }
}

function toStoredChanges(changes: readonly Change[]): readonly Change[] {
  return sortKeepingLast(changes.map(({ key, value }) => ({ key: fieldKey(key), value })));
}

/** A field's value before and after a change. */
export interface ChangedField {
  readonly name: Buffer;
  readonly before: Buffer | undefined;
  readonly after: Buffer | undefined;
}

export function toDeletions(keys: readonly Buffer[]): Change[] {
  return keys.map((key) => ({ key, value: undefined }));
}
