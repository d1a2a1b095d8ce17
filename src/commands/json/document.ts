/**
 * One document while a command reads or changes it, over its key's head and rows (storage-format.ts).
 *
 * A value whose text fits a *cell* stands there whole, as text; a larger array or object has a row for each element, and each of these holds
 * a cell again. So a small document is one text, and a path into a large one reads and writes few rows. What a command changes in a cell
 * is written once, by `save`. A value that has outgrown its cell gets rows then; one that has rows keeps them until it goes.
 *
 * Left out: which values a path means (path.ts), and what commands do to them.
 */

import type { Change, EditableStream, Ordered, Pair, Stream, Txn, View } from '../../slot/model/txn.js';
import { packed } from '../../util/bytes.js';
import { type RankRange, within } from '../collections/collection.js';
import { CommandError } from '../core/command-spec.js';
import { isLarge, LargeArray, LargeObject, loadAll, type Move, type Shelf } from './large-containers.js';
import { FIRST_LABEL, LABEL_GAP } from './order-labels.js';
import { parseJson } from './parse.js';
import {
  decodeDocumentHead,
  decodeMember,
  elementBounds,
  elementKey,
  encodeDocumentHead,
  encodeMember,
  type Head,
  idOf,
  labelBytes,
  nameKey,
  type Reference,
  referenceIn,
  referenceSlot,
} from './storage-format.js';
import { scalarText, stringText } from './stringify.js';
import { isContainer, type Json, type JsonArray, type JsonObject, type Owner } from './values.js';

/** Characters of text that a cell holds. Part of the rules: all replicas must part values alike. */
const CELL_MAX = 1024;
export const DOCUMENT_BYTES_MAX = 512 * 1024 * 1024;
const TOO_LARGE = 'ERR a document may take 512 MB at most';
const NO_HEAD: Head = { nextId: 1, bytes: 0, slot: Buffer.alloc(0) };

/** A value that stands as text, or as a reference, in one place. */
class Cell implements Owner {
  value: Json;

  constructor(
    private readonly dirty: Set<Cell>,
    /** Key of the value's row; undefined: it is the document itself, in the head. */
    public key: Buffer | undefined,
    /** The member's name, where the value is in an object. */
    readonly name: string | undefined,
    slot: Buffer | undefined,
    shelf: Shelf,
  ) {
    const reference = slot && referenceIn(slot);
    if (slot === undefined) this.value = null;
    else if (reference === undefined) this.value = parseJson(slot.toString(), this);
    else
      this.value =
        reference.kind === 'array'
          ? new LargeArray(shelf, reference.id)
          : new LargeObject(shelf, reference.id);
  }

  changed(): void {
    this.dirty.add(this);
  }
}

export class JsonDocument implements Shelf {
  /** Cells of a document that is changed, by their rows' keys: all that find a value must find the same one. */
  private readonly cells = new Map<string, Cell>();
  private readonly dirty = new Set<Cell>();
  private readonly ranges = new Map<number, RankRange>();
  private opened: Ordered | undefined;
  private head: Head;
  private top: Cell;

  constructor(
    private readonly source: Stream,
    private readonly editable?: EditableStream,
  ) {
    this.head = source.head === undefined ? NO_HEAD : decodeDocumentHead(source.head);
    this.top = new Cell(this.dirty, undefined, undefined, source.head && this.head.slot, this);
  }

  get root(): Json {
    return this.top.value;
  }

  /** About the bytes that the document takes. */
  get bytes(): number {
    return this.head.bytes + this.head.slot.length;
  }

  /** Another document takes its place. */
  replace(value: Json): void {
    this.cells.clear();
    this.dirty.clear();
    this.head = NO_HEAD;
    const rows: Pair[] = [];
    const slot = bytesOf(this.stored(value, rows));
    const bytes = rows.reduce((sum, row) => sum + row.key.length + row.value.length, 0);
    this.head = { ...this.head, bytes, slot };
    this.editable!.replace(rows, this.newHead());
    this.forget();
    this.top = new Cell(this.dirty, undefined, undefined, slot, this);
  }

  /** Writes what has been changed. A value that was set to what it was counts as changed, too. */
  save(): void {
    if (this.dirty.size > 0) this.editable!.touch();
    const changes: Change[] = [];
    let { slot } = this.head;
    for (const cell of this.dirty) {
      const stored = bytesOf(this.stored(cell.value, changes));
      if (cell.key === undefined) slot = stored;
      else
        changes.push({
          key: cell.key,
          value: cell.name === undefined ? stored : encodeMember(cell.name, stored),
        });
    }
    this.dirty.clear();
    this.write(changes);
    this.head = { ...this.head, slot };
    const head = this.newHead();
    if (!head.equals(this.source.head!)) this.editable!.write([], head);
  }

  /** Loads what is missing of these in memory, together, where all of them will be read. */
  load(values: readonly Json[]): void {
    if (this.source.isLoaded) return;
    const { rows } = this;
    if (values.includes(this.root)) rows.from(0, 'up', rows.count);
    else loadAll(rows, values.filter(isLarge), referenceInRow);
  }

  // --- for large arrays and objects ------------------------------------------------------------------------

  get rows(): Ordered {
    this.opened ??= this.source.rows;
    return this.opened;
  }

  rangeOf(id: number): RankRange {
    let range = this.ranges.get(id);
    if (range === undefined) {
      const [from, to] = elementBounds(id);
      range = { from: this.rows.below(from), to: this.rows.below(to) };
      this.ranges.set(id, range);
    }
    return range;
  }

  valueIn(row: Pair, isMember: boolean): Json {
    return this.cellOf(row, isMember).value;
  }

  put(row: Pair, isMember: boolean, value: Json): void {
    const cell = this.cellOf(row, isMember);
    if (isLarge(cell.value)) this.removeBelow(cell.value);
    cell.value = value;
    cell.changed();
  }

  slotOf(value: Json): Buffer {
    const rows: Change[] = [];
    const stored = this.stored(value, rows);
    this.write(rows);
    return bytesOf(stored);
  }

  write(changes: readonly Change[]): void {
    if (changes.length === 0) return;
    const growth = this.editable!.write(changes);
    this.head = { ...this.head, bytes: this.head.bytes + growth };
    this.forget();
  }

  removeElements(rows: readonly Pair[], isMember: boolean): void {
    const changes: Change[] = [];
    const below: Reference[] = [];
    for (const row of rows) {
      changes.push({ key: row.key, value: undefined });
      if (isMember)
        changes.push({ key: nameKey(idOf(row.key), decodeMember(row.value).name), value: undefined });
      const reference = referenceInRow(row, isMember);
      if (reference !== undefined) below.push(reference);
      this.drop(row.key);
    }
    for (const reference of below) this.removeBelow(reference);
    this.write(changes);
  }

  textBehind(reference: Reference): string | undefined {
    return this.editable === undefined ? this.text(reference) : undefined;
  }

  rekey(moves: readonly Move[]): void {
    const moving = moves.map(({ from }) => this.cells.get(packed(from)));
    for (const { from } of moves) this.cells.delete(packed(from));
    moves.forEach(({ to }, i) => {
      const cell = moving[i];
      if (cell === undefined) return;
      cell.key = to;
      this.cells.set(packed(to), cell);
    });
  }

  // --- inside ----------------------------------------------------------------------------------------------

  private cellOf({ key, value }: Pair, isMember: boolean): Cell {
    const known = this.cells.get(packed(key));
    if (known !== undefined) return known;
    const { name, slot } = isMember ? decodeMember(value) : { name: undefined, slot: value };
    const cell = new Cell(this.dirty, key, name, slot, this);
    if (this.editable !== undefined) this.cells.set(packed(key), cell);
    return cell;
  }

  private text({ kind, id }: Reference): string {
    const parts: string[] = [];
    for (const { value } of within(this.rows, this.rangeOf(id))) {
      const { name, slot } = kind === 'object' ? decodeMember(value) : { name: undefined, slot: value };
      const reference = referenceIn(slot);
      const text = reference === undefined ? slot.toString() : this.text(reference);
      parts.push(name === undefined ? text : `${stringText(name)}:${text}`);
    }
    return kind === 'object' ? `{${parts.join(',')}}` : `[${parts.join(',')}]`;
  }

  private drop(key: Buffer): void {
    const cell = this.cells.get(packed(key));
    if (cell === undefined) return;
    this.cells.delete(packed(key));
    this.dirty.delete(cell);
  }

  private removeBelow({ kind, id }: Reference): void {
    this.removeElements([...within(this.rows, this.rangeOf(id))], kind === 'object');
  }

  /** What is known of ranks and rows holds until the next change. */
  private forget(): void {
    this.opened = undefined;
    this.ranges.clear();
  }

  private newHead(): Buffer {
    if (this.bytes > DOCUMENT_BYTES_MAX) throw new CommandError(TOO_LARGE);
    return encodeDocumentHead(this.head);
  }

  /** The value as it stands in a slot; rows that it needs are added to `rows`. */
  private stored(value: Json, rows: Change[]): Stored {
    if (!isContainer(value)) return scalarText(value);
    if (isLarge(value)) return value;
    return value.kind === 'array' ? this.storedArray(value, rows) : this.storedObject(value, rows);
  }

  private storedArray(array: JsonArray, rows: Change[]): Stored {
    const elements = Array.from(array.slice(0, array.length), (item) => this.stored(item, rows));
    if (fitCell(elements)) return `[${elements.join(',')}]`;
    const id = this.newId();
    elements.forEach((element, i) => {
      rows.push({ key: elementKey(id, FIRST_LABEL + i * LABEL_GAP), value: bytesOf(element) });
    });
    return { kind: 'array', id };
  }

  private storedObject(object: JsonObject, rows: Change[]): Stored {
    const names: string[] = [];
    const elements: Stored[] = [];
    for (const [name, member] of object.members()) {
      names.push(name);
      elements.push(this.stored(member, rows));
    }
    const quoted = names.map(stringText);
    if (fitCell(elements) && fitCell(quoted)) {
      const text = `{${elements.map((element, i) => `${quoted[i]}:${element}`).join(',')}}`;
      if (text.length <= CELL_MAX) return text;
    }
    const id = this.newId();
    elements.forEach((element, i) => {
      const label = FIRST_LABEL + i;
      rows.push({ key: nameKey(id, names[i]!), value: labelBytes(label) });
      rows.push({ key: elementKey(id, label), value: encodeMember(names[i]!, bytesOf(element)) });
    });
    return { kind: 'object', id };
  }

  private newId(): number {
    const id = this.head.nextId;
    this.head = { ...this.head, nextId: id + 1 };
    return id;
  }
}

/** Text, or a value with rows. */
type Stored = string | Reference;

function bytesOf(stored: Stored): Buffer {
  return typeof stored === 'string' ? Buffer.from(stored) : referenceSlot(stored);
}

function fitCell(elements: readonly Stored[]): elements is readonly string[] {
  let length = elements.length + 1;
  for (const element of elements) {
    if (typeof element !== 'string') return false;
    length += element.length;
    if (length > CELL_MAX) return false;
  }
  return true;
}

function referenceInRow({ value }: Pair, isMember: boolean): Reference | undefined {
  return referenceIn(isMember ? decodeMember(value).slot : value);
}

/** The key holds a document. */
export function openDocument(view: View, key: Buffer): JsonDocument {
  return new JsonDocument(view.stream(key, 'ReJSON-RL'));
}

/** The key holds a document. */
export function openToChange(txn: Txn, key: Buffer): JsonDocument {
  const rows = txn.editStream(key, 'ReJSON-RL');
  return new JsonDocument(rows, rows);
}

/** Makes the key, or puts another document in its place; an expiry stays. The key holds nothing else. */
export function putDocument(txn: Txn, key: Buffer, value: Json): void {
  openToChange(txn, key).replace(value);
}
