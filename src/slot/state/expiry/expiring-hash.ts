/**
 * Hash field expiry: a handle to a hash that hides the fields that have expired.
 *
 * Expired fields are removed incrementally by later log entries (`slot/apply/entry-execution.ts`), because a
 * million of them may expire at once. Until then every access skips them. The field count is the total minus
 * the expired fields, whose number the expiry-ordered tree provides without visiting them.
 *
 * The hash consists of three sorted trees: `members` (field to value), `expiries` (field to expiry time) and
 * `byExpiry` (expiry time, then field). The expired fields are the first entries of `byExpiry`.
 */

import { toLatin1 } from '../../../util/bytes.js';
import { partitionPoint } from '../../../util/lists.js';
import type { Change, EditableFields, FieldExpiry, FieldPage, Pair } from '../../model/value-handles.js';
import { sortKeepingLast } from '../../tree/key-sort.js';
import { type ChangedField, EditableHashOrderedFields, fieldKey } from '../values/hash-ordered-fields.js';
import { decodeTime, type ExpiringTrees, encodeTime, TIME_BYTES } from './field-expiry.js';

const EMPTY = Buffer.alloc(0);

export class ExpiringHash extends EditableHashOrderedFields implements EditableFields {
  constructor(
    private readonly trees: ExpiringTrees,
    private readonly nowMs: number,
  ) {
    super(trees.members);
  }

  override get count(): number {
    return super.count - this.expiredCount;
  }

  /** The expiry time of the most recently expired field, or undefined if no field has expired. */
  get lastExpiredAtMs(): number | undefined {
    const { expiredCount } = this;
    return expiredCount === 0 ? undefined : decodeTime(this.trees.byExpiry.at(expiredCount - 1)!.key);
  }

  override get(name: Buffer): Buffer | undefined {
    const value = super.get(name);
    return value === undefined || this.isExpired(this.storedExpiries([name])[0]) ? undefined : value;
  }

  override getAll(names: readonly Buffer[]): readonly (Buffer | undefined)[] {
    const values = super.getAll(names);
    const expiryTimes = this.storedExpiries(names);
    return values.map((value, i) => (this.isExpired(expiryTimes[i]) ? undefined : value));
  }

  override atRanks(ranks: readonly number[]): Pair[] {
    const { members } = this.trees;
    const expiredRanks = this.expiredNames(this.expiredCount).map((name) =>
      members.countBelow(fieldKey(name)),
    );
    return super.atRanks(ranks.map(skipExpiredRanks(expiredRanks.sort((a, b) => a - b))));
  }

  override *all(): Iterable<Pair> {
    const expired = new Set(this.expiredNames(this.expiredCount).map(toLatin1));
    for (const pair of super.all()) if (expired.size === 0 || !expired.has(toLatin1(pair.key))) yield pair;
  }

  override scan(position: number, count: number): FieldPage {
    const { pairs, next } = super.scan(position, count);
    const expiryTimes = this.storedExpiries(pairs.map(({ key }) => key));
    return { pairs: pairs.filter((_, i) => !this.isExpired(expiryTimes[i])), next };
  }

  override expiries(names: readonly Buffer[]): readonly (number | undefined)[] {
    return this.storedExpiries(names).map((atMs) => (this.isExpired(atMs) ? undefined : atMs));
  }

  override get nextExpiryMs(): number | undefined {
    const next = this.trees.byExpiry.at(this.expiredCount);
    return next && decodeTime(next.key);
  }

  /** Returns the stored expiry times of these fields, including times that have passed. */
  private storedExpiries(names: readonly Buffer[]): readonly (number | undefined)[] {
    return this.trees.expiries.getAll(names.map(fieldKey)).map((time) => time && decodeTime(time));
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
    return changed.map((field, i) => (this.isExpired(expiries[i]) ? { ...field, before: undefined } : field));
  }

  protected override replace(changes: readonly Change[]): readonly (Buffer | undefined)[] {
    return this.change(changes).map(({ before }) => before);
  }

  expire(expiries: readonly FieldExpiry[]): void {
    this.replaceExpiries(expiries);
  }

  /** Removes up to `limit` expired fields, earliest first. Returns the number removed. */
  removeExpired(limit: number): number {
    const names = this.expiredNames(Math.min(limit, this.expiredCount));
    if (names.length > 0) this.change(names.map((key) => ({ key, value: undefined })));
    return names.length;
  }

  private get expiredCount(): number {
    return this.trees.byExpiry.countBelow(encodeTime(this.nowMs + 1));
  }

  private expiredNames(count: number): Buffer[] {
    if (count === 0) return [];
    return [...this.trees.byExpiry.iterateFrom(0, 'up', count)].map(({ key }) => key.subarray(TIME_BYTES));
  }

  private isExpired(atMs: number | undefined): boolean {
    return atMs !== undefined && atMs <= this.nowMs;
  }

  /**
   * Replaces the expiries of the given fields, which must be distinct. Returns the previous expiries in the
   * same order.
   */
  private replaceExpiries(expiries: readonly FieldExpiry[]): readonly (number | undefined)[] {
    const before = this.storedExpiries(expiries.map(({ name }) => name));
    const changed = expiries
      .map((expiry, i) => ({ ...expiry, previousMs: before[i] }))
      .filter(({ atMs, previousMs }) => atMs !== previousMs);
    if (changed.length === 0) return before;
    const byFieldChanges = changed.map(({ name, atMs }) => ({
      key: fieldKey(name),
      value: atMs === undefined ? undefined : encodeTime(atMs),
    }));
    const byTimeChanges: Change[] = changed.flatMap(({ name, atMs, previousMs }) => [
      ...(previousMs === undefined ? [] : [{ key: byExpiryKey(previousMs, name), value: undefined }]),
      ...(atMs === undefined ? [] : [{ key: byExpiryKey(atMs, name), value: EMPTY }]),
    ]);
    this.trees.expiries.change(sortKeepingLast(byFieldChanges));
    this.trees.byExpiry.change(sortKeepingLast(byTimeChanges));
    return before;
  }
}

function byExpiryKey(atMs: number, name: Buffer): Buffer {
  return Buffer.concat([encodeTime(atMs), name]);
}

/**
 * Returns a function that converts a rank among the live fields to a rank among all fields. `expiredRanks`
 * must be sorted.
 */
function skipExpiredRanks(expiredRanks: readonly number[]): (rank: number) => number {
  return (rank) => rank + partitionPoint(expiredRanks.length, (at) => expiredRanks[at]! - at <= rank);
}
