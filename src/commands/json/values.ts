/**
 * The JSON value model that commands work with, independent of how a value is stored.
 *
 * Integers are bigints and floats are numbers, because clients can see the difference: `1` is an integer and
 * `1.0` is not. Objects preserve insertion order for all member names, which a JavaScript object would not
 * do.
 *
 * Arrays and objects are accessed through the interfaces `JsonArray` and `JsonObject`. Small ones are plain
 * in-memory values (this file). Large ones are backed by the rows of their key (`commands/json/document.ts`).
 */
import { INT64_MAX, INT64_MIN } from '../core/arguments.js';

export type Json = null | boolean | bigint | number | string | JsonArray | JsonObject;

interface StoredContainer {
  /** Returns the stored JSON text if it is still current, so that it can be copied without parsing. */
  storedText?(): string | undefined;
}

export interface JsonArray extends StoredContainer {
  readonly kind: 'array';
  readonly length: number;
  /** Returns an element. `index` must be in range. */
  at(index: number): Json;
  /** Returns the elements from `from` (inclusive) to `to` (exclusive). */
  slice(from: number, to: number): Iterable<Json>;
  set(index: number, value: Json): void;
  /** Inserts values before the element at `index`. An index equal to the length appends. */
  insert(index: number, values: readonly Json[]): void;
  /** Removes elements. `indexes` must be ascending and unique. */
  remove(indexes: readonly number[]): void;
}

export interface JsonObject extends StoredContainer {
  readonly kind: 'object';
  readonly size: number;
  get(name: string): Json | undefined;
  members(): Iterable<readonly [name: string, value: Json]>;
  /** Sets a member. A new member is added at the end. */
  set(name: string, value: Json): void;
  remove(names: readonly string[]): void;
}

export type Container = JsonArray | JsonObject;

/** The owner of a small array or object, which is notified of every change. */
export interface ChangeListener {
  changed(): void;
}

export class PlainArray implements JsonArray {
  readonly kind = 'array';

  constructor(
    readonly items: Json[],
    private readonly owner?: ChangeListener,
  ) {}

  get length(): number {
    return this.items.length;
  }

  at(index: number): Json {
    return this.items[index]!;
  }

  slice(from: number, to: number): readonly Json[] {
    return this.items.slice(from, to);
  }

  set(index: number, value: Json): void {
    this.items[index] = value;
    this.owner?.changed();
  }

  insert(index: number, values: readonly Json[]): void {
    const after = this.items.splice(index);
    for (const value of values) this.items.push(value);
    for (const value of after) this.items.push(value);
    this.owner?.changed();
  }

  remove(indexes: readonly number[]): void {
    const removed = new Set(indexes);
    let keptCount = 0;
    this.items.forEach((item, index) => {
      if (!removed.has(index)) this.items[keptCount++] = item;
    });
    this.items.length = keptCount;
    this.owner?.changed();
  }
}

export class PlainObject implements JsonObject {
  readonly kind = 'object';

  constructor(
    readonly map: Map<string, Json>,
    private readonly owner?: ChangeListener,
  ) {}

  get size(): number {
    return this.map.size;
  }

  get(name: string): Json | undefined {
    return this.map.get(name);
  }

  members(): Iterable<readonly [string, Json]> {
    return this.map;
  }

  set(name: string, value: Json): void {
    this.map.set(name, value);
    this.owner?.changed();
  }

  remove(names: readonly string[]): void {
    for (const name of names) this.map.delete(name);
    this.owner?.changed();
  }
}

export function isArray(value: Json | undefined): value is JsonArray {
  return isContainer(value) && value.kind === 'array';
}

export function isObject(value: Json | undefined): value is JsonObject {
  return isContainer(value) && value.kind === 'object';
}

export function isContainer(value: Json | undefined): value is Container {
  return typeof value === 'object' && value !== null;
}

export type Numeric = bigint | number;

export function isNumeric(value: unknown): value is Numeric {
  return typeof value === 'number' || typeof value === 'bigint';
}

export function isInt64(value: Numeric): value is bigint {
  return typeof value === 'bigint' && value <= INT64_MAX && value >= INT64_MIN;
}

export type TypeName = 'null' | 'boolean' | 'integer' | 'number' | 'string' | 'array' | 'object';

export function typeOfValue(value: Json): TypeName {
  if (value === null) return 'null';
  switch (typeof value) {
    case 'boolean':
      return 'boolean';
    case 'bigint':
      return 'integer';
    case 'number':
      return 'number';
    case 'string':
      return 'string';
    default:
      return value.kind;
  }
}

/** Compares two values deeply. `1` and `1.0` are different, and the order of object members is ignored. */
export function jsonEquals(a: Json, b: Json): boolean {
  if (!isContainer(a) || !isContainer(b)) return a === b;
  if (a.kind === 'array') return b.kind === 'array' && arraysEqual(a, b);
  return b.kind === 'object' && objectsEqual(a, b);
}

function arraysEqual(a: JsonArray, b: JsonArray): boolean {
  if (a.length !== b.length) return false;
  let index = 0;
  for (const item of a.slice(0, a.length)) if (!jsonEquals(item, b.at(index++))) return false;
  return true;
}

function objectsEqual(a: JsonObject, b: JsonObject): boolean {
  if (a.size !== b.size) return false;
  for (const [name, value] of a.members()) {
    const counterpart = b.get(name);
    if (counterpart === undefined || !jsonEquals(value, counterpart)) return false;
  }
  return true;
}

/** Returns the nesting depth of arrays and objects in a value, or 0 for a scalar. */
export function nestingDepth(value: Json): number {
  if (!isContainer(value)) return 0;
  let deepest = 0;
  for (const child of childrenOf(value)) deepest = Math.max(deepest, nestingDepth(child));
  return deepest + 1;
}

export function* childrenOf(container: Container): Iterable<Json> {
  if (container.kind === 'array') yield* container.slice(0, container.length);
  else for (const [, value] of container.members()) yield value;
}

/** Returns a deep copy that shares nothing with the original. */
export function deepCopy(value: Json): Json {
  if (!isContainer(value)) return value;
  if (value.kind === 'array') return new PlainArray([...value.slice(0, value.length)].map(deepCopy));
  const map = new Map<string, Json>();
  for (const [name, member] of value.members()) map.set(name, deepCopy(member));
  return new PlainObject(map);
}
