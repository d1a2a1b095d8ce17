/**
 * A map and a set for integers of more than 64 bits, such as stream IDs.
 *
 * V8 hashes only the low 64 bits of a bigint. In a stream ID these are the sequence number, which is usually
 * 0, so a plain `Map` or `Set` of IDs takes linear time per lookup. These classes use strings as keys instead.
 * Like the built-in collections, they keep insertion order.
 */

const toKey = (value: bigint): string => value.toString(16);

export class BigIntMap<Value> {
  private readonly map = new Map<string, Value>();

  constructor(entries: Iterable<readonly [bigint, Value]> = []) {
    for (const [key, value] of entries) this.set(key, value);
  }

  get size(): number {
    return this.map.size;
  }

  get(key: bigint): Value | undefined {
    return this.map.get(toKey(key));
  }

  set(key: bigint, value: Value): void {
    this.map.set(toKey(key), value);
  }

  delete(key: bigint): boolean {
    return this.map.delete(toKey(key));
  }

  values(): Iterable<Value> {
    return this.map.values();
  }
}

export class BigIntSet implements Iterable<bigint> {
  private readonly map = new BigIntMap<bigint>();

  constructor(values: Iterable<bigint>) {
    for (const value of values) this.map.set(value, value);
  }

  has(value: bigint): boolean {
    return this.map.get(value) !== undefined;
  }

  delete(value: bigint): boolean {
    return this.map.delete(value);
  }

  [Symbol.iterator](): Iterator<bigint> {
    return this.map.values()[Symbol.iterator]();
  }
}
