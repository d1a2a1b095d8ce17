/**
 * On-disk encoding of a collection's body, or of the descriptor of a long string, within its key's record.
 *
 *   inline            u8 0 | varint count | per pair or item: varint length, bytes [, varint length, bytes]
 *   paged             u8 1 | generation | varint trees | per tree: varint page, height, count, next page |
 *                     from feature level 7: varint bytes
 *   inline, expiring  u8 2 | varint first expiry | varint last expiry, or 0 |
 *                     three times: varint count | pairs
 *   paged, expiring   u8 3 | varint first expiry | varint last expiry, or 0 |
 *                     as for paged, without its u8
 *   long string       generation | varint bytes | varint bytes per page
 *   module bytes      u8 4 | varint length, bytes; or u8 5 | as for a long string
 *   generation        varint index | varint ordinal | origin position
 *
 * The "expiring" forms are for hashes with field expiries. The origin position is a u16 hash slot, or a key
 * name in a range-partitioned table (`slot/model/position.ts`).
 *
 * In a hash, a pair is `hash32 | name` and the value. A set stores only the key, a sorted set stores the
 * score as the value, and a stream stores its rows (`commands/streams/storage-format.ts`). The score tree of
 * an inline sorted set is not stored; it is rebuilt from the members.
 *
 * A *body* holds a collection's elements. A small one is *inline*: the elements are in the record, which is
 * the storage engine value of the Redis key. A large one is *paged*: the record holds only the roots of its
 * B+trees. The pages are stored under a *generation*, which consists of the log index that created the value,
 * an ordinal within that entry, and the *origin*, which locates the key for which it was created. An *item*
 * is a list element, and "module bytes" is the byte array of a value such as a Bloom filter.
 */
import { ByteReader, ByteWriter, FormatError, fromLatin1, toLatin1 } from '../../../util/bytes.js';
import { decodeList } from '../../model/list-codec.js';
import { decodePosition, encodePosition } from '../../model/position.js';
import {
  type Body,
  type BodyKind,
  bodyBytes,
  createGeneration,
  type FieldExpirySummary,
  type Generation,
  type InlinePairs,
  inlinePairs,
  type LongString,
  type PagedBody,
  type PairsBody,
  type RowsKind,
} from '../../model/value-body.js';

const INLINE = 0;
const PAGED = 1;
const INLINE_EXPIRING = 2;
const PAGED_EXPIRING = 3;
const SHORT_BYTES = 4;
const LONG_BYTES = 5;

/** The maximum length of the form and the two expiry times with which an "expiring" body starts. */
export const FIELD_EXPIRY_BYTES_MAX = 17;

export function isExpiringForm(form: number | undefined): boolean {
  return form === INLINE_EXPIRING || form === PAGED_EXPIRING;
}

export function isInlineForm(form: number | undefined): boolean {
  return form === INLINE || form === INLINE_EXPIRING;
}

export function encodeBody(out: ByteWriter, kind: BodyKind, body: Body): void {
  if (body.form === 'paged') return encodePaged(out, body);
  if (body.form === 'expiring') {
    encodeFieldExpiry(out.u8(INLINE_EXPIRING), body.fieldExpiry);
    for (const pairs of [body.members, body.expiries, body.byExpiry]) encodePairs(out, pairs, true);
    return;
  }
  out.u8(INLINE);
  if (body.form === 'items') {
    out.varint(body.list.items.length);
    for (const item of body.list.items) out.latin1(item);
    return;
  }
  if (body.form === 'pairs' && body.encoded !== undefined) out.rawLatin1(body.encoded);
  else encodePairs(out, body.members, kind !== 'set');
}

const scratch = new ByteWriter();

/**
 * A small hash that is one string until it is first used. Most keys of a bulk load are never used while they are cached, and
 * each full garbage collection would have to mark two strings for every field.
 */
export class EncodedHash implements PairsBody {
  readonly form = 'pairs';
  readonly memoryBytes: number;
  encoded: string | undefined;
  private decoded: InlinePairs | undefined;

  constructor(body: PairsBody) {
    encodePairs(scratch, body.members, true);
    this.encoded = toLatin1(scratch.take());
    this.memoryBytes = bodyBytes(body);
  }

  get members(): InlinePairs {
    this.decoded ??= decodePairs(new ByteReader(fromLatin1(this.encoded!)), true);
    this.encoded = undefined;
    return this.decoded;
  }
}

function encodePairs(out: ByteWriter, { keys, values }: InlinePairs, hasValues: boolean): void {
  out.varint(keys.length);
  for (let i = 0; i < keys.length; i++) {
    out.latin1(keys[i]!);
    if (hasValues) out.latin1(values[i]!);
  }
}

export function encodeBytes(out: ByteWriter, bytes: string | LongString): void {
  if (typeof bytes === 'string') out.u8(SHORT_BYTES).latin1(bytes);
  else encodeLongString(out.u8(LONG_BYTES), bytes);
}

/** Decodes the data that follows a record's header: either a body of rows or a byte array. */
export function decodeAfterHead(
  input: ByteReader,
  kind: RowsKind,
): { body: Body } | { bytes: string | LongString } {
  const form = input.u8();
  if (form === SHORT_BYTES) return { bytes: input.latin1() };
  if (form === LONG_BYTES) return { bytes: decodeLongString(input) };
  return { body: decodeForm(form, input, kind) };
}

export function decodeBody(input: ByteReader, kind: BodyKind): Body {
  return decodeForm(input.u8(), input, kind);
}

function decodeForm(form: number, input: ByteReader, kind: BodyKind): Body {
  if (form === PAGED) return decodePaged(input, undefined);
  if (form === PAGED_EXPIRING) return decodePaged(input, decodeFieldExpiry(input));
  if (form === INLINE_EXPIRING) {
    const fieldExpiry = decodeFieldExpiry(input);
    const [members, expiries, byExpiry] = [
      decodePairs(input, true),
      decodePairs(input, true),
      decodePairs(input, true),
    ];
    return { form: 'expiring', members, expiries, byExpiry, fieldExpiry };
  }
  if (form !== INLINE) throw new FormatError(`unknown value body encoding ${form}`);
  if (kind === 'list') {
    const items = decodeList(input, () => input.latin1());
    return { form: 'items', list: { items, bytes: items.reduce((sum, item) => sum + item.length, 0) } };
  }
  const members = decodePairs(input, kind !== 'set');
  return kind === 'zset' ? { form: 'sorted', members, scores: undefined } : { form: 'pairs', members };
}

function decodePairs(input: ByteReader, hasValues: boolean): InlinePairs {
  const values: string[] = [];
  const keys = decodeList(input, () => {
    const key = input.latin1();
    values.push(hasValues ? input.latin1() : '');
    return key;
  });
  return inlinePairs(keys, values);
}

function encodeFieldExpiry(out: ByteWriter, { firstMs, lastMs }: FieldExpirySummary): void {
  out.varint(firstMs).varint(lastMs ?? 0);
}

export function decodeFieldExpiry(input: ByteReader): FieldExpirySummary {
  return { firstMs: input.varint(), lastMs: input.varint() || undefined };
}

function encodePaged(out: ByteWriter, { generation, roots, fieldExpiry, bytes }: PagedBody): void {
  if (fieldExpiry === undefined) out.u8(PAGED);
  else encodeFieldExpiry(out.u8(PAGED_EXPIRING), fieldExpiry);
  encodeGeneration(out, generation);
  out.varint(roots.length);
  for (const { page, height, count, nextPage } of roots) {
    out.varint(page).varint(height).varint(count).varint(nextPage);
  }
  if (bytes !== undefined) out.varint(bytes);
}

function decodePaged(input: ByteReader, fieldExpiry: FieldExpirySummary | undefined): PagedBody {
  const generation = decodeGeneration(input);
  const roots = decodeList(input, () => {
    return { page: input.varint(), height: input.varint(), count: input.varint(), nextPage: input.varint() };
  });
  return {
    form: 'paged',
    generation,
    roots,
    fieldExpiry,
    ...(input.remaining > 0 && { bytes: input.varint() }),
  };
}

export function encodeLongString(out: ByteWriter, { generation, bytes, chunkBytes }: LongString): void {
  encodeGeneration(out, generation);
  out.varint(bytes).varint(chunkBytes);
}

export function decodeLongString(input: ByteReader): LongString {
  const generation = decodeGeneration(input);
  const bytes = input.varint();
  const chunkBytes = input.varint();
  input.end();
  if (chunkBytes === 0) throw new FormatError('invalid string value: the page size is 0');
  return { form: 'chunks', generation, bytes, chunkBytes };
}

function encodeGeneration(out: ByteWriter, { index, ordinal, originPosition }: Generation): void {
  out.varint(index).varint(ordinal);
  encodePosition(out, originPosition);
}

function decodeGeneration(input: ByteReader): Generation {
  return createGeneration(input.varint(), input.varint(), decodePosition(input));
}
