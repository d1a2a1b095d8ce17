/**
 * The read and edit handles (`slot/model/value-handles.ts`) for hashes and sets (`Fields`), sorted sets
 * (`Sorted`) and lists (`Items`). A *handle* is the accessor through which a command handler uses a value
 * without knowing how it is stored.
 *
 * A key's record holds an immutable *body*: the elements of a small collection, or the B+tree roots of a
 * large one. A sorted set has two trees, `members` (member to score) and `scores` (ordered by score), which
 * the handle keeps consistent.
 *
 * An editing handle reads and writes through the transaction on every call. It therefore sees any other
 * change that the command makes to the key, savepoints work, and an aborted attempt leaves no changes. Adding
 * the first element creates the key, and removing the last element deletes it. The collection copies the
 * bytes that it stores, so callers may pass slices of a request directly.
 */

import type { CollectionRecord } from '../../model/txn.js';
import {
  type Body,
  bodyCount,
  type CollectionKind,
  emptyBody,
  fieldExpiryOf,
} from '../../model/value-body.js';
import type {
  Change,
  Direction,
  EditableFields,
  EditableItems,
  EditableOrdered,
  EditableSorted,
  FieldExpiry,
  FieldPage,
  Fields,
  Items,
  Ordered,
  Pair,
  Sorted,
} from '../../model/value-handles.js';
import { sortKeepingLast, sortMergingDuplicates } from '../../tree/key-sort.js';
import { ExpiringHash } from '../expiry/expiring-hash.js';
import { hasExpired } from '../keyspace.js';
import type { EditHandleDeps, ReadHandleDeps } from './handle-deps.js';
import {
  type ChangedField,
  EditableHashOrderedFields,
  HashOrderedFields,
  InlineFields,
  toDeletions,
} from './hash-ordered-fields.js';
import { InlineOrdered } from './inline-collections.js';
import { isScoreIndexUnbuilt } from './inline-scores.js';
import { isRebuildFaster, rebuildMembers, SCORE_BYTES } from './member-rebuild.js';
import { type EditedBody, type OpenBody, openToEdit, openToRead, openWithExpiries } from './open-body.js';
import { PagedOrdered } from './paged-collections.js';

const EMPTY = Buffer.alloc(0);

export function readFields(deps: ReadHandleDeps, key: Buffer): Fields {
  const open = openAt(deps, key, ['hash', 'set']);
  const { members } = open;
  if (open.expiring === undefined)
    return members instanceof InlineOrdered ? new InlineFields(members) : new HashOrderedFields(members);
  const hash = new ExpiringHash(open.expiring, deps.nowMs);
  const { lastExpiredAtMs } = hash;
  if (lastExpiredAtMs !== undefined) deps.onExpiredFields(lastExpiredAtMs);
  return hash;
}

export function readSorted(deps: ReadHandleDeps, key: Buffer): Sorted {
  const { members, scores } = openAt(deps, key, ['zset']);
  return { members: new HashOrderedFields(members), scores };
}

export function readItems(deps: ReadHandleDeps, key: Buffer): Items {
  return openAt(deps, key, ['list']).items;
}

export function editFields(deps: EditHandleDeps, key: Buffer, kind: 'hash' | 'set'): EditableFields {
  return new FieldsHandle(deps, key, kind);
}

/**
 * Removes up to `limit` expired fields of a hash, earliest first, and deletes the key if no field remains.
 * Returns the number removed.
 */
export function removeExpiredFields(deps: EditHandleDeps, key: Buffer, limit: number): number {
  return change(deps, key, 'hash', ({ expiring }) =>
    expiring === undefined ? 0 : new ExpiringHash(expiring, deps.nowMs).removeExpired(limit),
  );
}

export function editSorted(deps: EditHandleDeps, key: Buffer): EditableSorted {
  return new SortedHandle(deps, key);
}

export function editItems(deps: EditHandleDeps, key: Buffer): EditableItems {
  return new ItemsHandle(deps, key);
}

function openAt(deps: ReadHandleDeps, key: Buffer, kinds: readonly CollectionKind[]): OpenBody {
  const record = collectionAt(deps, key, kinds);
  return openToRead(record?.body ?? emptyBody(kinds[0]!), kinds[0] === 'list', deps);
}

function collectionAt(
  deps: ReadHandleDeps,
  key: Buffer,
  kinds: readonly CollectionKind[],
): CollectionRecord | undefined {
  const record = deps.get(key);
  if (record === undefined) return undefined;
  // Handlers check the type first. If one does not, this error fails the command without crashing the
  // process.
  if (record.kind === 'string' || 'head' in record || !kinds.includes(record.kind)) {
    throw new Error(`cannot open a ${kinds} handle on a value of type ${record.kind}`);
  }
  return record;
}

/**
 * Runs one edit: opens the body of the key (or an empty one) as trees, calls `edit`, and stores the new body
 * if it differs or `alwaysStores` is set. The key is deleted if no live element remains.
 */
function change<Result>(
  deps: EditHandleDeps,
  key: Buffer,
  kind: CollectionKind,
  edit: (open: OpenBody) => Result,
  open = (body: Body): EditedBody => openToEdit(body, kind === 'list', deps),
  alwaysStores = false,
): Result {
  const record = collectionAt(deps, key, [kind]);
  const before: Body = record?.body ?? emptyBody(kind);
  const opened = open(before);
  const result = edit(opened);
  const body = opened.body(key);
  if (body === before && !alwaysStores) return result;
  if (bodyCount(body) === 0 || hasExpired(fieldExpiryOf(body)?.lastMs, deps.nowMs)) deps.delete(key);
  else deps.put(key, { kind, body, expireAtMs: record?.expireAtMs });
  return result;
}

class FieldsHandle implements EditableFields {
  constructor(
    private readonly deps: EditHandleDeps,
    private readonly key: Buffer,
    private readonly kind: 'hash' | 'set',
  ) {}

  get count(): number {
    return this.read().count;
  }

  get(name: Buffer): Buffer | undefined {
    return this.read().get(name);
  }

  getAll(names: readonly Buffer[]): readonly (Buffer | undefined)[] {
    return this.read().getAll(names);
  }

  atRanks(ranks: readonly number[]): Pair[] {
    return this.read().atRanks(ranks);
  }

  all(): Iterable<Pair> {
    return this.read().all();
  }

  storedPairs(): Iterable<Pair> {
    return this.read().storedPairs();
  }

  scan(position: number, count: number): FieldPage {
    return this.read().scan(position, count);
  }

  put(name: Buffer, value: Buffer): Buffer | undefined {
    return this.write((fields) => fields.put(name, value));
  }

  delete(name: Buffer): Buffer | undefined {
    return this.edit((fields) => fields.delete(name));
  }

  putAll(pairs: readonly Pair[]): number {
    return this.write((fields) => fields.putAll(pairs));
  }

  putStored(members: readonly Pair[]): number {
    return this.edit((fields) => fields.putStored(members));
  }

  deleteAll(names: readonly Buffer[]): number {
    return this.edit((fields) => fields.deleteAll(names));
  }

  expiries(names: readonly Buffer[]): readonly (number | undefined)[] {
    return this.read().expiries(names);
  }

  get nextExpiryMs(): number | undefined {
    return this.read().nextExpiryMs;
  }

  expire(expiries: readonly FieldExpiry[]): void {
    const { deps, key, kind } = this;
    const edit = ({ expiring }: OpenBody): void => new ExpiringHash(expiring!, deps.nowMs).expire(expiries);
    change(deps, key, kind, edit, (body) => openWithExpiries(body, deps));
  }

  private read(): Fields {
    return readFields(this.deps, this.key);
  }

  /** As in Redis, setting a hash field to its current value is a write, which WATCH and indexes must see. */
  private write<Result>(edit: (fields: EditableHashOrderedFields) => Result): Result {
    return this.edit(edit, this.kind === 'hash' && this.deps.writesUnchangedHashes === true);
  }

  private edit<Result>(edit: (fields: EditableHashOrderedFields) => Result, alwaysStores = false): Result {
    const editBody = ({ members, expiring }: OpenBody): Result =>
      edit(
        expiring === undefined
          ? new EditableHashOrderedFields(members)
          : new ExpiringHash(expiring, this.deps.nowMs),
      );
    return change(this.deps, this.key, this.kind, editBody, undefined, alwaysStores);
  }
}

class SortedHandle implements EditableSorted {
  constructor(
    private readonly deps: EditHandleDeps,
    private readonly key: Buffer,
  ) {}

  get members(): Fields {
    return readSorted(this.deps, this.key).members;
  }

  get scores(): Ordered {
    return readSorted(this.deps, this.key).scores;
  }

  put(member: Buffer, score: Buffer): Buffer | undefined {
    return this.edit((members, scores) => {
      const old = members.put(member, score);
      if (old?.equals(score)) return old;
      if (old !== undefined) scores.delete(scoreTreeKey(old, member));
      scores.put(scoreTreeKey(score, member), EMPTY);
      return old;
    });
  }

  delete(member: Buffer): Buffer | undefined {
    return this.edit((members, scores) => {
      const old = members.delete(member);
      if (old !== undefined) scores.delete(scoreTreeKey(old, member));
      return old;
    });
  }

  putAll(scored: readonly Pair[]): number {
    const [first] = scored;
    if (scored.length === 1) return this.put(first!.key, first!.value) === undefined ? 1 : 0;
    return this.change(scored).filter(({ before }) => before === undefined).length;
  }

  putStored(scored: readonly Pair[], join: (earlier: Buffer, later: Buffer) => Buffer): number {
    const merged = sortMergingDuplicates(scored, ({ key, value }, later) => ({
      key,
      value: join(value, later.value),
    }));
    return this.changeWith((members) => members.changeStored(merged)).filter(
      ({ before }) => before === undefined,
    ).length;
  }

  deleteAll(members: readonly Buffer[]): number {
    if (members.length === 1) return this.delete(members[0]!) === undefined ? 0 : 1;
    return this.change(toDeletions(members)).filter(({ before }) => before !== undefined).length;
  }

  deleteRange(from: number, to: number): void {
    if (from >= to) return;
    // Deleting the key removes the entire collection at once, regardless of its size.
    if (from <= 0 && to >= this.scores.count) return void this.deps.delete(this.key);
    change(this.deps, this.key, 'zset', ({ members, scores }) => {
      if (
        isRebuildFaster(to - from, scores.count) &&
        this.deps.rebuildsMembers &&
        members instanceof PagedOrdered
      ) {
        scores.deleteRange(from, to);
        return rebuildMembers(members, scores);
      }
      const removed = [...scores.iterateFrom(from, 'up', to - from)].map(({ key }) =>
        key.subarray(SCORE_BYTES),
      );
      new EditableHashOrderedFields(members).deleteAll(removed);
      scores.deleteRange(from, to);
    });
  }

  private change(changes: readonly Change[]): readonly ChangedField[] {
    return this.changeWith((members) => members.change(changes));
  }

  private changeWith(
    change: (members: EditableHashOrderedFields) => readonly ChangedField[],
  ): readonly ChangedField[] {
    return this.edit((members, scores) => {
      const changed = change(members);
      if (!isScoreIndexUnbuilt(scores)) scores.change(sortKeepingLast(changed.flatMap(scoreTreeChanges)));
      return changed;
    });
  }

  private edit<Result>(
    edit: (members: EditableHashOrderedFields, scores: EditableOrdered) => Result,
  ): Result {
    return change(this.deps, this.key, 'zset', ({ members, scores }) =>
      edit(new EditableHashOrderedFields(members), scores),
    );
  }
}

/** Returns the changes to the score tree for a member whose score was set or removed. */
function scoreTreeChanges({ name, before, after }: ChangedField): Change[] {
  if (before !== undefined && after?.equals(before)) return [];
  const moves: Change[] = [];
  if (before !== undefined) moves.push({ key: scoreTreeKey(before, name), value: undefined });
  if (after !== undefined) moves.push({ key: scoreTreeKey(after, name), value: EMPTY });
  return moves;
}

/**
 * Returns a member's key in the score tree. Avoids `Buffer.concat`, which costs as much as the rest of a
 * small change.
 */
function scoreTreeKey(score: Buffer, member: Buffer): Buffer {
  const out = Buffer.allocUnsafe(SCORE_BYTES + member.length);
  score.copy(out);
  member.copy(out, SCORE_BYTES);
  return out;
}

class ItemsHandle implements EditableItems {
  constructor(
    private readonly deps: EditHandleDeps,
    private readonly key: Buffer,
  ) {}

  get count(): number {
    return this.read().count;
  }

  at(rank: number): Buffer | undefined {
    return this.read().at(rank);
  }

  iterateFrom(rank: number, direction: Direction, limit?: number): Iterable<Buffer> {
    return this.read().iterateFrom(rank, direction, limit);
  }

  ranksOf(item: Buffer, rank: number, direction: Direction, limit?: number): Iterable<number> {
    return this.read().ranksOf(item, rank, direction, limit);
  }

  set(rank: number, item: Buffer): void {
    this.edit((items) => items.set(rank, item));
  }

  insert(rank: number, added: readonly Buffer[]): void {
    this.edit((items) => items.insert(rank, added));
  }

  deleteRange(from: number, to: number): void {
    if (from >= to) return;
    if (from <= 0 && to >= this.count) return void this.deps.delete(this.key);
    this.edit((items) => items.deleteRange(from, to));
  }

  private read(): Items {
    return readItems(this.deps, this.key);
  }

  private edit(edit: (items: EditableItems) => void): void {
    change(this.deps, this.key, 'list', ({ items }) => edit(items));
  }
}
