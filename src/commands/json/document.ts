/**
 * A JSON document opened for one command, on top of its key's header and rows
 * (`commands/json/storage-format.ts`).
 *
 * A value whose JSON text fits in a *cell* is stored inline as text. A larger array or object gets one row
 * per element, and each row again holds a cell. A small document is therefore a single text, and a path into
 * a large document reads and writes only a few rows. Changed cells are written once, by `save`. A value that
 * has outgrown its cell is split into rows at that point, and keeps its rows until it is removed.
 *
 * Path evaluation is in `commands/json/path.ts`.
 */

import type { Change, EditableStream, Ordered, Pair, Stream, Txn, View } from '../../slot/model/txn.js';
import { toLatin1 } from '../../util/bytes.js';
import { elementsInRange, type RankRange } from '../collections/collection.js';
import { CommandError } from '../core/command-spec.js';
import {
  type ContainerStore,
  isLarge,
  type KeyMove,
  LargeArray,
  LargeObject,
  loadContainers,
} from './large-containers.js';
import { FIRST_LABEL, LABEL_GAP } from './order-labels.js';
import { parseJson } from './parse.js';
import {
  type ContainerRef,
  type DocumentHeader,
  decodeContainerId,
  decodeDocumentHeader,
  decodeMember,
  decodeReference,
  elementBounds,
  elementKey,
  encodeDocumentHeader,
  encodeLabel,
  encodeMember,
  encodeReference,
  nameKey,
} from './storage-format.js';
import { scalarText, stringText } from './stringify.js';
import { type ChangeListener, isContainer, type Json, type JsonArray, type JsonObject } from './values.js';

/**
 * The maximum number of characters in a cell. All replicas must split values identically, so this must not
 * differ between versions that run together.
 */
const CELL_MAX = 1024;
export const DOCUMENT_BYTES_MAX = 512 * 1024 * 1024;
const TOO_LARGE = 'ERR a document may take 512 MB at most';
const EMPTY_HEADER: DocumentHeader = { nextId: 1, bytes: 0, encoded: Buffer.alloc(0) };

/**
 * One stored value, held either as inline text or as a reference to rows. A cell is the unit of change
 * tracking.
 */
class Cell implements ChangeListener {
  value: Json;

  constructor(
    private readonly dirty: Set<Cell>,
    /**
     * The key of the row that holds the value, or undefined for the document root, which is stored in the
     * header.
     */
    public key: Buffer | undefined,
    /** The member name, if the value is in an object. */
    readonly name: string | undefined,
    encoded: Buffer | undefined,
    store: ContainerStore,
  ) {
    const reference = encoded && decodeReference(encoded);
    if (encoded === undefined) this.value = null;
    else if (reference === undefined) this.value = parseJson(encoded.toString(), this);
    else
      this.value =
        reference.kind === 'array'
          ? new LargeArray(store, reference.id)
          : new LargeObject(store, reference.id);
  }

  changed(): void {
    this.dirty.add(this);
  }
}

export class JsonDocument implements ContainerStore {
  /**
   * The open cells of an editable document, by row key. Every lookup of a value must return the same cell, so
   * that it sees earlier changes.
   */
  private readonly cells = new Map<string, Cell>();
  private readonly dirty = new Set<Cell>();
  private readonly ranges = new Map<number, RankRange>();
  private cachedRows: Ordered | undefined;
  private head: DocumentHeader;
  private rootCell: Cell;

  constructor(
    private readonly source: Stream,
    private readonly editable?: EditableStream,
  ) {
    this.head = source.head === undefined ? EMPTY_HEADER : decodeDocumentHeader(source.head);
    this.rootCell = new Cell(this.dirty, undefined, undefined, source.head && this.head.encoded, this);
  }

  get root(): Json {
    return this.rootCell.value;
  }

  /** The approximate size of the document in bytes. */
  get bytes(): number {
    return this.head.bytes + this.head.encoded.length;
  }

  /** Replaces the entire document. */
  replace(value: Json): void {
    this.cells.clear();
    this.dirty.clear();
    this.head = EMPTY_HEADER;
    const rows: Pair[] = [];
    const encoded = encodeStored(this.toStored(value, rows));
    const bytes = rows.reduce((sum, row) => sum + row.key.length + row.value.length, 0);
    this.head = { ...this.head, bytes, encoded };
    this.editable!.replace(rows, this.encodeHeader());
    this.invalidateCaches();
    this.rootCell = new Cell(this.dirty, undefined, undefined, encoded, this);
  }

  /** Writes all changed cells. Setting a value to what it already was also counts as a change. */
  save(): void {
    if (this.dirty.size > 0) this.editable!.touch();
    const changes: Change[] = [];
    let { encoded } = this.head;
    for (const cell of this.dirty) {
      const encodedValue = encodeStored(this.toStored(cell.value, changes));
      if (cell.key === undefined) encoded = encodedValue;
      else
        changes.push({
          key: cell.key,
          value: cell.name === undefined ? encodedValue : encodeMember(cell.name, encodedValue),
        });
    }
    this.dirty.clear();
    this.write(changes);
    this.head = { ...this.head, encoded };
    const head = this.encodeHeader();
    if (!head.equals(this.source.head!)) this.editable!.write([], head);
  }

  /**
   * Loads the rows of the given values in batches. Call it when the values will be read in their entirety.
   */
  load(values: readonly Json[]): void {
    if (this.source.isLoaded) return;
    const { rows } = this;
    if (values.includes(this.root)) rows.iterateFrom(0, 'up', rows.count);
    else loadContainers(rows, values.filter(isLarge), referenceInRow);
  }

  // --- ContainerStore: used by large arrays and objects ---

  get rows(): Ordered {
    this.cachedRows ??= this.source.rows;
    return this.cachedRows;
  }

  elementRange(id: number): RankRange {
    let range = this.ranges.get(id);
    if (range === undefined) {
      const [from, to] = elementBounds(id);
      range = { from: this.rows.countBelow(from), to: this.rows.countBelow(to) };
      this.ranges.set(id, range);
    }
    return range;
  }

  readElement(row: Pair, isMember: boolean): Json {
    return this.getCell(row, isMember).value;
  }

  put(row: Pair, isMember: boolean, value: Json): void {
    const cell = this.getCell(row, isMember);
    if (isLarge(cell.value)) this.removeContainer(cell.value);
    cell.value = value;
    cell.changed();
  }

  storeValue(value: Json): Buffer {
    const rows: Change[] = [];
    const storedValue = this.toStored(value, rows);
    this.write(rows);
    return encodeStored(storedValue);
  }

  write(changes: readonly Change[]): void {
    if (changes.length === 0) return;
    const addedBytes = this.editable!.write(changes);
    this.head = { ...this.head, bytes: this.head.bytes + addedBytes };
    this.invalidateCaches();
  }

  removeElements(rows: readonly Pair[], isMember: boolean): void {
    const changes: Change[] = [];
    const children: ContainerRef[] = [];
    for (const row of rows) {
      changes.push({ key: row.key, value: undefined });
      if (isMember)
        changes.push({
          key: nameKey(decodeContainerId(row.key), decodeMember(row.value).name),
          value: undefined,
        });
      const reference = referenceInRow(row, isMember);
      if (reference !== undefined) children.push(reference);
      this.dropCell(row.key);
    }
    for (const reference of children) this.removeContainer(reference);
    this.write(changes);
  }

  containerText(reference: ContainerRef): string | undefined {
    return this.editable === undefined ? this.buildText(reference) : undefined;
  }

  rekey(moves: readonly KeyMove[]): void {
    const movedCells = moves.map(({ from }) => this.cells.get(toLatin1(from)));
    for (const { from } of moves) this.cells.delete(toLatin1(from));
    moves.forEach(({ to }, i) => {
      const cell = movedCells[i];
      if (cell === undefined) return;
      cell.key = to;
      this.cells.set(toLatin1(to), cell);
    });
  }

  // --- Internals ---

  private getCell({ key, value }: Pair, isMember: boolean): Cell {
    const cached = this.cells.get(toLatin1(key));
    if (cached !== undefined) return cached;
    const { name, slot: encoded } = isMember ? decodeMember(value) : { name: undefined, slot: value };
    const cell = new Cell(this.dirty, key, name, encoded, this);
    if (this.editable !== undefined) this.cells.set(toLatin1(key), cell);
    return cell;
  }

  private buildText({ kind, id }: ContainerRef): string {
    const texts: string[] = [];
    for (const { value } of elementsInRange(this.rows, this.elementRange(id))) {
      const { name, slot: encoded } =
        kind === 'object' ? decodeMember(value) : { name: undefined, slot: value };
      const reference = decodeReference(encoded);
      const text = reference === undefined ? encoded.toString() : this.buildText(reference);
      texts.push(name === undefined ? text : `${stringText(name)}:${text}`);
    }
    return kind === 'object' ? `{${texts.join(',')}}` : `[${texts.join(',')}]`;
  }

  private dropCell(key: Buffer): void {
    const cell = this.cells.get(toLatin1(key));
    if (cell === undefined) return;
    this.cells.delete(toLatin1(key));
    this.dirty.delete(cell);
  }

  private removeContainer({ kind, id }: ContainerRef): void {
    this.removeElements([...elementsInRange(this.rows, this.elementRange(id))], kind === 'object');
  }

  /** Drops the cached rows and rank ranges, which are valid only until the next write. */
  private invalidateCaches(): void {
    this.cachedRows = undefined;
    this.ranges.clear();
  }

  private encodeHeader(): Buffer {
    if (this.bytes > DOCUMENT_BYTES_MAX) throw new CommandError(TOO_LARGE);
    return encodeDocumentHeader(this.head);
  }

  /** Converts a value to its stored form, and appends any rows that it needs to `rows`. */
  private toStored(value: Json, rows: Change[]): StoredValue {
    if (!isContainer(value)) return scalarText(value);
    if (isLarge(value)) return value;
    return value.kind === 'array' ? this.storeArray(value, rows) : this.storeObject(value, rows);
  }

  private storeArray(array: JsonArray, rows: Change[]): StoredValue {
    const elements = Array.from(array.slice(0, array.length), (item) => this.toStored(item, rows));
    if (fitInCell(elements)) return `[${elements.join(',')}]`;
    const id = this.newId();
    elements.forEach((element, i) => {
      rows.push({ key: elementKey(id, FIRST_LABEL + i * LABEL_GAP), value: encodeStored(element) });
    });
    return { kind: 'array', id };
  }

  private storeObject(object: JsonObject, rows: Change[]): StoredValue {
    const names: string[] = [];
    const elements: StoredValue[] = [];
    for (const [name, member] of object.members()) {
      names.push(name);
      elements.push(this.toStored(member, rows));
    }
    const quoted = names.map(stringText);
    if (fitInCell(elements) && fitInCell(quoted)) {
      const text = `{${elements.map((element, i) => `${quoted[i]}:${element}`).join(',')}}`;
      if (text.length <= CELL_MAX) return text;
    }
    const id = this.newId();
    elements.forEach((element, i) => {
      const label = FIRST_LABEL + i;
      rows.push({ key: nameKey(id, names[i]!), value: encodeLabel(label) });
      rows.push({ key: elementKey(id, label), value: encodeMember(names[i]!, encodeStored(element)) });
    });
    return { kind: 'object', id };
  }

  private newId(): number {
    const id = this.head.nextId;
    this.head = { ...this.head, nextId: id + 1 };
    return id;
  }
}

/** Inline JSON text, or a reference to a container with its own rows. */
type StoredValue = string | ContainerRef;

function encodeStored(stored: StoredValue): Buffer {
  return typeof stored === 'string' ? Buffer.from(stored) : encodeReference(stored);
}

function fitInCell(elements: readonly StoredValue[]): elements is readonly string[] {
  let length = elements.length + 1;
  for (const element of elements) {
    if (typeof element !== 'string') return false;
    length += element.length;
    if (length > CELL_MAX) return false;
  }
  return true;
}

function referenceInRow({ value }: Pair, isMember: boolean): ContainerRef | undefined {
  return decodeReference(isMember ? decodeMember(value).slot : value);
}

/** Opens a document for reading. `key` must hold a document. */
export function openDocument(view: View, key: Buffer): JsonDocument {
  return new JsonDocument(view.stream(key, 'ReJSON-RL'));
}

/** Opens a document for editing. `key` must not hold a value of another type. */
export function editDocument(txn: Txn, key: Buffer): JsonDocument {
  const rows = txn.editStream(key, 'ReJSON-RL');
  return new JsonDocument(rows, rows);
}

/**
 * Creates or replaces the document at `key`, preserving any expiry. `key` must not hold a value of another
 * type.
 */
export function putDocument(txn: Txn, key: Buffer, value: Json): void {
  editDocument(txn, key).replace(value);
}
