/**
 * The storage format of a JSON document in its key's header and rows (docs/internals/key-layout.md). The format is
 * persisted, so it may be extended but never changed.
 *
 * - header: varint next container ID | varint total bytes of all rows | encoded root value
 * - encoded value: either JSON text, or a reference to a large container that has its own rows: u8 kind (1 =
 *   object, 2 = array) | u48 ID
 * - element row: u48 ID | u8 1 | u48 label -> encoded value, which for an object is preceded by the
 *   length-prefixed member name
 * - name row: u48 ID | u8 0 | name -> u48 label
 *
 * Labels determine the order of the elements. JSON text never starts with a byte below 3, so it cannot be
 * mistaken for a reference.
 */
import { ByteReader, ByteWriter } from '../../util/bytes.js';

const ID_BYTES = 6;
const LABEL_BYTES = 6;
const [NAMES, ELEMENTS, END] = [0, 1, 2];
const KINDS = [undefined, 'object', 'array'] as const;

export interface ContainerRef {
  readonly kind: 'object' | 'array';
  readonly id: number;
}

export interface DocumentHeader {
  readonly nextId: number;
  readonly bytes: number;
  readonly encoded: Buffer;
}

export function encodeDocumentHeader({ nextId, bytes, encoded }: DocumentHeader): Buffer {
  return new ByteWriter(encoded.length + 16).varint(nextId).varint(bytes).raw(encoded).finish();
}

export function decodeDocumentHeader(head: Buffer): DocumentHeader {
  const input = new ByteReader(head);
  return { nextId: input.varint(), bytes: input.varint(), encoded: input.raw(input.remaining) };
}

/** Returns the reference in an encoded value, or undefined if the value is inline JSON text. */
export function decodeReference(encoded: Buffer): ContainerRef | undefined {
  const kind = KINDS[encoded[0]!];
  return kind && { kind, id: encoded.readUIntBE(1, ID_BYTES) };
}

export function encodeReference({ kind, id }: ContainerRef): Buffer {
  const encoded = Buffer.allocUnsafe(1 + ID_BYTES);
  encoded[0] = KINDS.indexOf(kind);
  encoded.writeUIntBE(id, 1, ID_BYTES);
  return encoded;
}

export function elementKey(id: number, label: number): Buffer {
  const key = Buffer.allocUnsafe(ID_BYTES + 1 + LABEL_BYTES);
  writePrefix(key, id, ELEMENTS);
  key.writeUIntBE(label, ID_BYTES + 1, LABEL_BYTES);
  return key;
}

/** Returns the ID of the container that a row belongs to. */
export function decodeContainerId(key: Buffer): number {
  return key.readUIntBE(0, ID_BYTES);
}

export function decodeLabel(elementKeyOrName: Buffer): number {
  return elementKeyOrName.readUIntBE(elementKeyOrName.length - LABEL_BYTES, LABEL_BYTES);
}

export function encodeLabel(label: number): Buffer {
  const bytes = Buffer.allocUnsafe(LABEL_BYTES);
  bytes.writeUIntBE(label, 0, LABEL_BYTES);
  return bytes;
}

export function nameKey(id: number, name: string): Buffer {
  const key = Buffer.allocUnsafe(ID_BYTES + 1 + Buffer.byteLength(name));
  writePrefix(key, id, NAMES);
  key.write(name, ID_BYTES + 1);
  return key;
}

/** Returns the half-open range of row keys that holds a container's elements. */
export function elementBounds(id: number): readonly [from: Buffer, to: Buffer] {
  return [prefix(id, ELEMENTS), prefix(id, END)];
}

function prefix(id: number, section: number): Buffer {
  const key = Buffer.allocUnsafe(ID_BYTES + 1);
  writePrefix(key, id, section);
  return key;
}

function writePrefix(key: Buffer, id: number, section: number): void {
  key.writeUIntBE(id, 0, ID_BYTES);
  key[ID_BYTES] = section;
}

export interface Member {
  readonly name: string;
  /** The member's encoded value: inline JSON text or a container reference. Unrelated to a table's slots. */
  readonly slot: Buffer;
}

export function encodeMember(name: string, encoded: Buffer): Buffer {
  return new ByteWriter(encoded.length + name.length + 8).text(name).raw(encoded).finish();
}

export function decodeMember(value: Buffer): Member {
  const input = new ByteReader(value);
  const name = input.bytes().toString();
  return { name, slot: input.raw(input.remaining) };
}
