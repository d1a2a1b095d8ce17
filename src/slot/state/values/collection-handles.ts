/**
 * Opens the handles of value-handles.ts on the collection of one key, for reading and for editing.
 *
 * An editing handle goes through its host's get, put and delete with every call, so that whatever else the run does to the key is
 * seen, savepoints hold, and a run that is dropped leaves nothing. The first element makes the key; when the last one goes, so
 * does the key. What is put is copied by the collection, so a request's bytes may be handed over as they are.
 */

import type { CollectionRecord } from '../../model/txn.js';
import { type Body, bodyCount, type CollectionKind, emptyBody, timesOf } from '../../model/value-body.js';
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
import { lastOfEach, oneOfEach } from '../../tree/key-sort.js';
import { ExpiringHash } from '../expiry/expiring-hash.js';
import { isDue } from '../keyspace.js';
import type { EditHost, ReadHost } from './handle-deps.js';
import { type ChangedField, EditableHashOrder, HashOrder, removals } from './hash-ordered-fields.js';
import { isUnordered } from './inline-scores.js';
import { type EditedBody, type OpenBody, openToEdit, openToRead, openWithExpiries } from './open-body.js';

const EMPTY = Buffer.alloc(0);

export function readFields(host: ReadHost, key: Buffer): Fields {
  const open = openAt(host, key, ['hash', 'set']);
  if (open.expiring === undefined) return new HashOrder(open.members);
  const hash = new ExpiringHash(open.expiring, host.nowMs);
  const { lastDeathMs } = hash;
  if (lastDeathMs !== undefined) host.metDeadFields(lastDeathMs);
  return hash;
}

export function readSorted(host: ReadHost, key: Buffer): Sorted {
  const { members, scores } = openAt(host, key, ['zset']);
  return { members: new HashOrder(members), scores };
}

export function readItems(host: ReadHost, key: Buffer): Items {
  return openAt(host, key, ['list']).items;
}

export function editFields(host: EditHost, key: Buffer, kind: 'hash' | 'set'): EditableFields {
  return new FieldsHandle(host, key, kind);
}

/** Removes up to `most` expired fields of a hash, the earliest first, and the key with the last one. Returns how many. */
export function removeDeadFields(host: EditHost, key: Buffer, most: number): number {
  return change(host, key, 'hash', ({ expiring }) =>
    expiring === undefined ? 0 : new ExpiringHash(expiring, host.nowMs).removeDead(most),
  );
}

export function editSorted(host: EditHost, key: Buffer): EditableSorted {
  return new SortedHandle(host, key);
}

export function editItems(host: EditHost, key: Buffer): EditableItems {
  return new ItemsHandle(host, key);
}

function openAt(host: ReadHost, key: Buffer, kinds: readonly CollectionKind[]): OpenBody {
  const record = collectionAt(host, key, kinds);
  return openToRead(record?.body ?? emptyBody(kinds[0]!), kinds[0] === 'list', host);
}

function collectionAt(
  host: ReadHost,
  key: Buffer,
  kinds: readonly CollectionKind[],
): CollectionRecord | undefined {
  const record = host.get(key);
  if (record === undefined) return undefined;
  // Handlers check the kind first. If one doesn't, that fails the command and not the process.
  if (record.kind === 'string' || 'head' in record || !kinds.includes(record.kind)) {
    throw new Error(`a door to a ${kinds} opened on a ${record.kind}`);
  }
  return record;
}

function change<Result>(
  host: EditHost,
  key: Buffer,
  kind: CollectionKind,
  edit: (open: OpenBody) => Result,
  open = (body: Body): EditedBody => openToEdit(body, kind === 'list', host),
): Result {
  const record = collectionAt(host, key, [kind]);
  const before: Body = record?.body ?? emptyBody(kind);
  const opened = open(before);
  const result = edit(opened);
  const body = opened.body(key);
  if (body === before) return result;
  if (bodyCount(body) === 0 || isDue(timesOf(body)?.lastMs, host.nowMs)) host.delete(key);
  else host.put(key, { kind, body, expireAtMs: record?.expireAtMs });
  return result;
}

class FieldsHandle implements EditableFields {
  constructor(
    private readonly host: EditHost,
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

  atAll(ranks: readonly number[]): Pair[] {
    return this.read().atAll(ranks);
  }

  all(): Iterable<Pair> {
    return this.read().all();
  }

  kept(): Iterable<Pair> {
    return this.read().kept();
  }

  scan(position: number, count: number): FieldPage {
    return this.read().scan(position, count);
  }

  put(name: Buffer, value: Buffer): Buffer | undefined {
    return this.edit((fields) => fields.put(name, value));
  }

  delete(name: Buffer): Buffer | undefined {
    return this.edit((fields) => fields.delete(name));
  }

  putAll(pairs: readonly Pair[]): number {
    return this.edit((fields) => fields.putAll(pairs));
  }

  putKept(members: readonly Pair[]): number {
    return this.edit((fields) => fields.putKept(members));
  }

  deleteAll(names: readonly Buffer[]): number {
    return this.edit((fields) => fields.deleteAll(names));
  }

  expiries(names: readonly Buffer[]): readonly (number | undefined)[] {
    return this.read().expiries(names);
  }

  get nextDeathMs(): number | undefined {
    return this.read().nextDeathMs;
  }

  expire(expiries: readonly FieldExpiry[]): void {
    const { host, key, kind } = this;
    const edit = ({ expiring }: OpenBody): void => new ExpiringHash(expiring!, host.nowMs).expire(expiries);
    change(host, key, kind, edit, (body) => openWithExpiries(body, host));
  }

  private read(): Fields {
    return readFields(this.host, this.key);
  }

  private edit<Result>(edit: (fields: EditableHashOrder) => Result): Result {
    return change(this.host, this.key, this.kind, ({ members, expiring }) =>
      edit(
        expiring === undefined ? new EditableHashOrder(members) : new ExpiringHash(expiring, this.host.nowMs),
      ),
    );
  }
}

class SortedHandle implements EditableSorted {
  constructor(
    private readonly host: EditHost,
    private readonly key: Buffer,
  ) {}

  get members(): Fields {
    return readSorted(this.host, this.key).members;
  }

  get scores(): Ordered {
    return readSorted(this.host, this.key).scores;
  }

  put(member: Buffer, score: Buffer): Buffer | undefined {
    return this.edit((members, scores) => {
      const old = members.put(member, score);
      if (old?.equals(score)) return old;
      if (old !== undefined) scores.delete(placeInScores(old, member));
      scores.put(placeInScores(score, member), EMPTY);
      return old;
    });
  }

  delete(member: Buffer): Buffer | undefined {
    return this.edit((members, scores) => {
      const old = members.delete(member);
      if (old !== undefined) scores.delete(placeInScores(old, member));
      return old;
    });
  }

  putAll(scored: readonly Pair[]): number {
    const [first] = scored;
    if (scored.length === 1) return this.put(first!.key, first!.value) === undefined ? 1 : 0;
    return this.change(scored).filter(({ before }) => before === undefined).length;
  }

  putKept(scored: readonly Pair[], join: (earlier: Buffer, later: Buffer) => Buffer): number {
    const each = oneOfEach(scored, ({ key, value }, later) => ({ key, value: join(value, later.value) }));
    return this.changeWith((members) => members.changeKept(each)).filter(({ before }) => before === undefined)
      .length;
  }

  deleteAll(members: readonly Buffer[]): number {
    if (members.length === 1) return this.delete(members[0]!) === undefined ? 0 : 1;
    return this.change(removals(members)).filter(({ before }) => before !== undefined).length;
  }

  deleteRange(from: number, to: number): void {
    if (from >= to) return;
    // The whole collection is removed at once, whatever its size.
    if (from <= 0 && to >= this.scores.count) return void this.host.delete(this.key);
    this.edit((members, scores) => {
      const going = [...scores.from(from, 'up', to - from)].map(({ key }) => key.subarray(SCORE_BYTES));
      members.deleteAll(going);
      scores.deleteRange(from, to);
    });
  }

  private change(changes: readonly Change[]): readonly ChangedField[] {
    return this.changeWith((members) => members.change(changes));
  }

  private changeWith(
    change: (members: EditableHashOrder) => readonly ChangedField[],
  ): readonly ChangedField[] {
    return this.edit((members, scores) => {
      const changed = change(members);
      if (!isUnordered(scores)) scores.change(lastOfEach(changed.flatMap(movesInScores)));
      return changed;
    });
  }

  private edit<Result>(edit: (members: EditableHashOrder, scores: EditableOrdered) => Result): Result {
    return change(this.host, this.key, 'zset', ({ members, scores }) =>
      edit(new EditableHashOrder(members), scores),
    );
  }
}

/** The changes in the order of scores for a member's new score, or its removal. */
function movesInScores({ name, before, after }: ChangedField): Change[] {
  if (before !== undefined && after?.equals(before)) return [];
  const moves: Change[] = [];
  if (before !== undefined) moves.push({ key: placeInScores(before, name), value: undefined });
  if (after !== undefined) moves.push({ key: placeInScores(after, name), value: EMPTY });
  return moves;
}

const SCORE_BYTES = 8;

/** The key of a member in the order of scores. Not by `concat`, which costs as much as the rest of a small change. */
function placeInScores(score: Buffer, member: Buffer): Buffer {
  const out = Buffer.allocUnsafe(SCORE_BYTES + member.length);
  score.copy(out);
  member.copy(out, SCORE_BYTES);
  return out;
}

class ItemsHandle implements EditableItems {
  constructor(
    private readonly host: EditHost,
    private readonly key: Buffer,
  ) {}

  get count(): number {
    return this.read().count;
  }

  at(rank: number): Buffer | undefined {
    return this.read().at(rank);
  }

  from(rank: number, direction: Direction, most?: number): Iterable<Buffer> {
    return this.read().from(rank, direction, most);
  }

  ranksOf(item: Buffer, rank: number, direction: Direction, most?: number): Iterable<number> {
    return this.read().ranksOf(item, rank, direction, most);
  }

  set(rank: number, item: Buffer): void {
    this.edit((items) => items.set(rank, item));
  }

  insert(rank: number, added: readonly Buffer[]): void {
    this.edit((items) => items.insert(rank, added));
  }

  deleteRange(from: number, to: number): void {
    if (from >= to) return;
    if (from <= 0 && to >= this.count) return void this.host.delete(this.key);
    this.edit((items) => items.deleteRange(from, to));
  }

  private read(): Items {
    return readItems(this.host, this.key);
  }

  private edit(edit: (items: EditableItems) => void): void {
    change(this.host, this.key, 'list', ({ items }) => edit(items));
  }
}
