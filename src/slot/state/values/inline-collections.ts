/**
 * Inline storage for small collections, whose elements are stored with the key instead of in separate B+tree
 * pages. `InlineOrdered` is a sorted map, and `InlineList` is a list. Both use plain arrays and
 * copy-on-write.
 *
 * The arrays in `root` are never modified in place, because a record, a savepoint or a checkpoint may refer
 * to them. An edit therefore takes time linear in the array's length, which the inline size limit keeps
 * small. Elements are latin1 strings, so string order equals byte order.
 */
import { fromLatin1, toLatin1 } from '../../../util/bytes.js';
import { type InlineItems, type InlinePairs, inlinePairs } from '../../model/value-body.js';
import type { Change, Direction, EditableItems, EditableOrdered, Pair } from '../../model/value-handles.js';

export class InlineOrdered implements EditableOrdered {
  constructor(public root: InlinePairs) {}

  get count(): number {
    return this.root.keys.length;
  }

  /** The keys and values, interleaved. */
  get texts(): readonly string[] {
    const { keys, values } = this.root;
    const texts: string[] = [];
    for (let i = 0; i < keys.length; i++) texts.push(keys[i]!, values[i]!);
    return texts;
  }

  get(key: Buffer): Buffer | undefined {
    const name = toLatin1(key);
    const rank = this.rankOf(name);
    return this.root.keys[rank] === name ? fromLatin1(this.root.values[rank]!) : undefined;
  }

  getAll(keys: readonly Buffer[]): readonly (Buffer | undefined)[] {
    return keys.map((key) => this.get(key));
  }

  at(rank: number): Pair | undefined {
    const key = this.root.keys[rank];
    return key === undefined
      ? undefined
      : { key: fromLatin1(key), value: fromLatin1(this.root.values[rank]!) };
  }

  countBelow(key: Buffer): number {
    return this.rankOf(toLatin1(key));
  }

  *iterateFrom(rank: number, direction: Direction, limit = this.count): Iterable<Pair> {
    const { keys, values } = this.root;
    for (const at of ranks(keys.length, rank, direction, limit)) {
      yield { key: fromLatin1(keys[at]!), value: fromLatin1(values[at]!) };
    }
  }

  prefetchRanks(): void {}

  put(key: Buffer, value: Buffer): Buffer | undefined {
    const { keys, values, bytes } = this.root;
    const name = toLatin1(key);
    const packedValue = toLatin1(value);
    const rank = this.rankOf(name);
    if (keys[rank] !== name) {
      this.root = {
        keys: insertAt(keys, rank, name),
        values: insertAt(values, rank, packedValue),
        bytes: bytes + name.length + packedValue.length,
      };
      return undefined;
    }
    const old = values[rank]!;
    if (old !== packedValue) {
      this.root = {
        keys,
        values: values.with(rank, packedValue),
        bytes: bytes + packedValue.length - old.length,
      };
    }
    return fromLatin1(old);
  }

  delete(key: Buffer): Buffer | undefined {
    const name = toLatin1(key);
    const rank = this.rankOf(name);
    if (this.root.keys[rank] !== name) return undefined;
    const old = this.root.values[rank]!;
    this.deleteRange(rank, rank + 1);
    return fromLatin1(old);
  }

  change(changes: readonly Change[]): readonly (Buffer | undefined)[] {
    const { keys, values } = this.root;
    if (keys.length === 0 && changes.length > 0 && changes.every(({ value }) => value !== undefined)) {
      this.root = inlinePairs(
        changes.map(({ key }) => toLatin1(key)),
        changes.map(({ value }) => toLatin1(value!)),
      );
      return changes.map(() => undefined);
    }
    const changedKeys: string[] = [];
    const changedValues: string[] = [];
    let copied = 0;
    const copyUpTo = (rank: number): void => {
      for (; copied < rank; copied++) {
        changedKeys.push(keys[copied]!);
        changedValues.push(values[copied]!);
      }
    };
    let isUnchanged = true;
    const before = changes.map(({ key, value }) => {
      const name = toLatin1(key);
      const rank = this.rankOf(name);
      const old = keys[rank] === name ? values[rank] : undefined;
      const newValue = value && toLatin1(value);
      isUnchanged &&= old === newValue;
      copyUpTo(rank);
      if (old !== undefined) copied++;
      if (newValue !== undefined) {
        changedKeys.push(name);
        changedValues.push(newValue);
      }
      return old === undefined ? undefined : fromLatin1(old);
    });
    copyUpTo(keys.length);
    if (!isUnchanged) this.root = inlinePairs(changedKeys, changedValues);
    return before;
  }

  deleteRange(from: number, to: number): void {
    const { keys, values, bytes } = this.root;
    const count = Math.max(0, to - from);
    this.root = {
      keys: keys.toSpliced(from, count),
      values: values.toSpliced(from, count),
      bytes: bytes - totalBytes(keys, from, to) - totalBytes(values, from, to),
    };
  }

  /** Returns the rank of the first key that is greater than or equal to `key`. */
  private rankOf(key: string): number {
    const { keys } = this.root;
    let low = 0;
    let high = keys.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (keys[middle]! < key) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

export class InlineList implements EditableItems {
  constructor(public root: InlineItems) {}

  get count(): number {
    return this.root.items.length;
  }

  get texts(): readonly string[] {
    return this.root.items;
  }

  at(rank: number): Buffer | undefined {
    const item = this.root.items[rank];
    return item === undefined ? undefined : fromLatin1(item);
  }

  *iterateFrom(rank: number, direction: Direction, limit = this.count): Iterable<Buffer> {
    const { items } = this.root;
    for (const at of ranks(items.length, rank, direction, limit)) yield fromLatin1(items[at]!);
  }

  *ranksOf(item: Buffer, rank: number, direction: Direction, limit = this.count): Iterable<number> {
    const { items } = this.root;
    const text = toLatin1(item);
    for (const at of ranks(items.length, rank, direction, limit)) if (items[at] === text) yield at;
  }

  set(rank: number, item: Buffer): void {
    const { items, bytes } = this.root;
    const text = toLatin1(item);
    this.root = {
      items: items.with(rank, text),
      bytes: bytes + text.length - items[rank]!.length,
    };
  }

  insert(rank: number, added: readonly Buffer[]): void {
    const { items, bytes } = this.root;
    const texts = added.map(toLatin1);
    this.root = {
      items:
        texts.length === 1
          ? insertAt(items, rank, texts[0]!)
          : [...items.slice(0, rank), ...texts, ...items.slice(rank)],
      bytes: bytes + totalBytes(texts, 0, texts.length),
    };
  }

  deleteRange(from: number, to: number): void {
    const { items, bytes } = this.root;
    this.root = {
      items: items.toSpliced(from, Math.max(0, to - from)),
      bytes: bytes - totalBytes(items, from, to),
    };
  }
}

function insertAt(strings: readonly string[], rank: number, added: string): readonly string[] {
  return strings.toSpliced(rank, 0, added);
}

/** Returns the total length of the strings at indexes [from, to). */
function totalBytes(strings: readonly string[], from: number, to: number): number {
  let bytes = 0;
  for (let i = from; i < to; i++) bytes += strings[i]?.length ?? 0;
  return bytes;
}

function* ranks(count: number, first: number, direction: Direction, limit: number): Iterable<number> {
  const step = direction === 'up' ? 1 : -1;
  for (let at = first, remaining = limit; at >= 0 && at < count && remaining > 0; at += step, remaining--)
    yield at;
}
