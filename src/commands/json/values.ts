/**
 * JSON values as commands see them, whatever they are made of.
 *
 * Integers are bigints and fractions are numbers, because clients see the difference: `1` is an integer, `1.0` isn't. Objects keep the
 * order in which their members came, whatever the names: a JavaScript object would not.
 *
 * Arrays and objects are read and changed through two interfaces. Small ones are plain (this file); large ones lie in rows of their key
 * (document.ts).
 */
import { INT64_MAX, INT64_MIN } from '../core/arguments.js';

export type Json = null | boolean | bigint | number | string | JsonArray | JsonObject;

interface Stored {
  /** Its text as it is stored, where that is still true: most of it is copied without a look at it. */
  storedText?(): string | undefined;
}

export interface JsonArray extends Stored {
  readonly kind: 'array';
  readonly length: number;
  /** The index exists. */
  at(index: number): Json;
  /** The elements `from` to `to`, without the last. */
  slice(from: number, to: number): Iterable<Json>;
  set(index: number, value: Json): void;
  /** Before the element that has this index; the array's length appends. */
  insert(index: number, values: readonly Json[]): void;
  /** In ascending order, each once. */
  remove(indexes: readonly number[]): void;
}

export interface JsonObject extends Stored {
  readonly kind: 'object';
  readonly size: number;
  get(name: string): Json | undefined;
  members(): Iterable<readonly [name: string, value: Json]>;
  /** A new member comes last. */
  set(name: string, value: Json): void;
  remove(names: readonly string[]): void;
}

export type Container = JsonArray | JsonObject;

/** What a small value is a part of; it is told of every change. */
export interface Owner {
  changed(): void;
}

export class PlainArray implements JsonArray {
  readonly kind = 'array';

  constructor(
    readonly items: Json[],
    private readonly owner?: Owner,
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
    const gone = new Set(indexes);
    let kept = 0;
    this.items.forEach((item, index) => {
      if (!gone.has(index)) this.items[kept++] = item;
    });
    this.items.length = kept;
    this.owner?.changed();
  }
}

export class PlainObject implements JsonObject {
  readonly kind = 'object';

  constructor(
    readonly map: Map<string, Json>,
    private readonly owner?: Owner,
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

/** `1` and `1.0` are different values; members may stand in any order. */
export function isSame(one: Json, other: Json): boolean {
  if (!isContainer(one) || !isContainer(other)) return one === other;
  if (one.kind === 'array') return other.kind === 'array' && isSameArray(one, other);
  return other.kind === 'object' && isSameObject(one, other);
}

function isSameArray(one: JsonArray, other: JsonArray): boolean {
  if (one.length !== other.length) return false;
  let index = 0;
  for (const item of one.slice(0, one.length)) if (!isSame(item, other.at(index++))) return false;
  return true;
}

function isSameObject(one: JsonObject, other: JsonObject): boolean {
  if (one.size !== other.size) return false;
  for (const [name, value] of one.members()) {
    const counterpart = other.get(name);
    if (counterpart === undefined || !isSame(value, counterpart)) return false;
  }
  return true;
}

/** How many arrays and objects lie in each other; 0 for what is neither. */
export function depthOf(value: Json): number {
  if (!isContainer(value)) return 0;
  let deepest = 0;
  for (const child of childrenOf(value)) deepest = Math.max(deepest, depthOf(child));
  return deepest + 1;
}

export function* childrenOf(container: Container): Iterable<Json> {
  if (container.kind === 'array') yield* container.slice(0, container.length);
  else for (const [, value] of container.members()) yield value;
}

/** A value that shares nothing with the one it is made from. */
export function copyOf(value: Json): Json {
  if (!isContainer(value)) return value;
  if (value.kind === 'array') return new PlainArray([...value.slice(0, value.length)].map(copyOf));
  const map = new Map<string, Json>();
  for (const [name, member] of value.members()) map.set(name, copyOf(member));
  return new PlainObject(map);
}
