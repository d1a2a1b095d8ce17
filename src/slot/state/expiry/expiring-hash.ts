/**
 * A hash whose fields expire, as handlers see it: without the fields that have expired.
 *
 * Later entries remove these, some at a time (slot/apply/entry-execution.ts), because a million may expire at once. Until then each access skips
 * them. A count is that of all members less the expired ones, which the order of expiries gives without looking at any.
 */
import { packed } from '../../../util/bytes.js';
import type { Change, EditableFields, FieldExpiry, FieldPage, Pair } from '../../model/value-handles.js';
import { lastOfEach } from '../../tree/key-sort.js';
import { type ChangedField, EditableHashOrder, fieldKey } from '../values/hash-ordered-fields.js';
import { type ExpiringTrees, TIME_BYTES, timeBytes, timeIn } from './field-expiry.js';

const EMPTY = Buffer.alloc(0);

export class ExpiringHash extends EditableHashOrder implements EditableFields {
  constructor(
    private readonly trees: ExpiringTrees,
    private readonly nowMs: number,
  ) {
    super(trees.members);
  }

  override get count(): number {
    return super.count - this.deadCount;
  }

  /** When the latest of the expired fields expired; undefined when there is none. */
  get lastDeathMs(): number | undefined {
    const { deadCount } = this;
    return deadCount === 0 ? undefined : timeIn(this.trees.deaths.at(deadCount - 1)!.key);
  }

  override get(name: Buffer): Buffer | undefined {
    const value = super.get(name);
    return value === undefined || this.isDead(this.times([name])[0]) ? undefined : value;
  }

  override getAll(names: readonly Buffer[]): readonly (Buffer | undefined)[] {
    const values = super.getAll(names);
    const times = this.times(names);
    return values.map((value, i) => (this.isDead(times[i]) ? undefined : value));
  }

  override atAll(ranks: readonly number[]): Pair[] {
    const { members } = this.trees;
    const dead = this.dead(this.deadCount).map((name) => members.below(fieldKey(name)));
    return super.atAll(ranks.map(pastDead(dead.sort((one, other) => one - other))));
  }

  override *all(): Iterable<Pair> {
    const dead = new Set(this.dead(this.deadCount).map(packed));
    for (const pair of super.all()) if (dead.size === 0 || !dead.has(packed(pair.key))) yield pair;
  }

  override scan(position: number, count: number): FieldPage {
    const { pairs, next } = super.scan(position, count);
    const times = this.times(pairs.map(({ key }) => key));
    return { pairs: pairs.filter((_, i) => !this.isDead(times[i])), next };
  }

  override expiries(names: readonly Buffer[]): readonly (number | undefined)[] {
    return this.times(names).map((atMs) => (this.isDead(atMs) ? undefined : atMs));
  }

  override get nextDeathMs(): number | undefined {
    const next = this.trees.deaths.at(this.deadCount);
    return next && timeIn(next.key);
  }

  /** Expiries of these fields, expired ones included. */
  private times(names: readonly Buffer[]): readonly (number | undefined)[] {
    return this.trees.expiries.getAll(names.map(fieldKey)).map((time) => time && timeIn(time));
  }

  override put(name: Buffer, value: Buffer): Buffer | undefined {
    return this.change([{ key: name, value }])[0]!.before;
  }

  override delete(name: Buffer): Buffer | undefined {
    return this.change([{ key: name, value: undefined }])[0]!.before;
  }

  override change(changes: readonly Change[]): readonly ChangedField[] {
    const changed = super.change(changes);
    const expiries = this.replaceExpiries(changed.map(({ name }) => ({ name, atMs: undefined })));
    return changed.map((field, i) => (this.isDead(expiries[i]) ? { ...field, before: undefined } : field));
  }

  protected override replace(changes: readonly Change[]): readonly (Buffer | undefined)[] {
    return this.change(changes).map(({ before }) => before);
  }

  expire(expiries: readonly FieldExpiry[]): void {
    this.replaceExpiries(expiries);
  }

  /** Removes up to `most` expired fields, the earliest first. */
  removeDead(most: number): number {
    const names = this.dead(Math.min(most, this.deadCount));
    if (names.length > 0) this.change(names.map((key) => ({ key, value: undefined })));
    return names.length;
  }

  private get deadCount(): number {
    return this.trees.deaths.below(timeBytes(this.nowMs + 1));
  }

  private dead(count: number): Buffer[] {
    if (count === 0) return [];
    return [...this.trees.deaths.from(0, 'up', count)].map(({ key }) => key.subarray(TIME_BYTES));
  }

  private isDead(atMs: number | undefined): boolean {
    return atMs !== undefined && atMs <= this.nowMs;
  }

  /** Replaces expiries; each name comes once. Returns the former ones, in the same order. */
  private replaceExpiries(expiries: readonly FieldExpiry[]): readonly (number | undefined)[] {
    const before = this.times(expiries.map(({ name }) => name));
    const moved = expiries
      .map((expiry, i) => ({ ...expiry, was: before[i] }))
      .filter(({ atMs, was }) => atMs !== was);
    if (moved.length === 0) return before;
    const times = moved.map(({ name, atMs }) => ({
      key: fieldKey(name),
      value: atMs === undefined ? undefined : timeBytes(atMs),
    }));
    const deaths: Change[] = moved.flatMap(({ name, atMs, was }) => [
      ...(was === undefined ? [] : [{ key: deathKey(was, name), value: undefined }]),
      ...(atMs === undefined ? [] : [{ key: deathKey(atMs, name), value: EMPTY }]),
    ]);
    this.trees.expiries.change(lastOfEach(times));
    this.trees.deaths.change(lastOfEach(deaths));
    return before;
  }
}

function deathKey(atMs: number, name: Buffer): Buffer {
  return Buffer.concat([timeBytes(atMs), name]);
}

/** Converts a rank among living fields into one among all. `dead` has the expired fields' ranks, in order. */
function pastDead(dead: readonly number[]): (rank: number) => number {
  return (rank) => {
    let low = 0;
    let high = dead.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (dead[middle]! - middle <= rank) low = middle + 1;
      else high = middle;
    }
    return rank + low;
  };
}
