/**
 * The part of a document that an index uses, while it waits to be indexed. It waits long enough to reach V8's old
 * generation, so it is packed into one string, in which a number takes four characters:
 *
 *   content = number of fields | end of each field | fields | overrides as JSON, if the index has rules
 *   field   = for JSON, the value that replies show | values; each is its length plus one and its text, or 0
 */

import { ByteWriter, toLatin1 } from '../../util/bytes.js';
import { parseNumber } from '../arguments.js';
import type { Field, IndexDefinition } from '../index/definition.js';
import type { Document } from '../index/document.js';
import { hasColumn, parsePoint } from '../index/field-values.js';
import { parseShape } from '../shapes/wkt.js';
import { type Overrides, overridesOf, passesFilter } from './document-rules.js';

/** The approximate cost of a change in addition to its text. */
const CHANGE_BYTES = 160;
const NUMBER_BYTES = 4;
const REUSED_BYTES_MAX = 64 * 1024;
const scratch = new ByteWriter();

export type Content = string;

/** As in Redis, a document with an invalid field is not indexed at all. It only counts as a failure. */
export const INVALID: Content = 'invalid';

/** A write that the segments do not reflect yet. */
export interface Change {
  /** Undefined if the key is no longer a document. */
  readonly content: Content | undefined;
  /** The fields that differ from the indexed ones. A `new` key is known not to be in any segment. */
  readonly fields: readonly number[] | 'all' | 'new';
}

/** The fields after the first `fieldCount` are left out of the index. Returns undefined if the filter rejects the document. */
export function contentOf(
  index: IndexDefinition,
  key: string,
  document: Document,
  fieldCount = index.fields.length,
): Content | undefined {
  if (!passesFilter(index, key, document)) return undefined;
  const { keyType, fields } = index;
  const overrides = overridesOf(index, document);
  const all: (readonly (string | undefined)[])[] = [];
  const values = document.values();
  let bytes = 0;
  for (let at = 0; at < fieldCount; at++) {
    const field = fields[at]!;
    const texts = values[at]!;
    if (texts === 'invalid' || !areValid(field, texts)) return INVALID;
    all.push(
      keyType === 'HASH' ? texts : [hasColumn(field) ? document.get(field.identifier) : undefined, ...texts],
    );
    bytes += packedBytes(all[at]!);
  }
  let end = NUMBER_BYTES * (1 + fieldCount);
  const out = (bytes > REUSED_BYTES_MAX ? new ByteWriter(end + bytes) : scratch).u32(fieldCount);
  for (const texts of all) {
    end += packedBytes(texts);
    out.u32(end);
  }
  for (const texts of all)
    for (const text of texts) out.u32(text === undefined ? 0 : text.length + 1).rawLatin1(text ?? '');
  if (overrides !== undefined) out.rawLatin1(JSON.stringify(overrides));
  return toLatin1(out.take());
}

function packedBytes(texts: readonly (string | undefined)[]): number {
  let bytes = NUMBER_BYTES * texts.length;
  for (const text of texts) bytes += text?.length ?? 0;
  return bytes;
}

function areValid({ type, flags }: Field, texts: readonly string[]): boolean {
  if (type === 'GEOSHAPE') return texts.length < 2 && texts.every((text) => parseShape(text) !== undefined);
  if ((type !== 'NUMERIC' && type !== 'GEO') || flags.includes('NOINDEX')) return true;
  return texts.every((text) => (type === 'GEO' ? parsePoint(text) : parseNumber(text)) !== undefined);
}

function numberAt(content: Content, at: number): number {
  return (
    (content.charCodeAt(at) << 24) |
    (content.charCodeAt(at + 1) << 16) |
    (content.charCodeAt(at + 2) << 8) |
    content.charCodeAt(at + 3)
  );
}

function startOf(content: Content, field: number): number {
  return field === 0 ? NUMBER_BYTES * (1 + numberAt(content, 0)) : numberAt(content, NUMBER_BYTES * field);
}

function textAt(content: Content, at: number): string | undefined {
  const length = numberAt(content, at) - 1;
  return length < 0 ? undefined : content.slice(at + NUMBER_BYTES, at + NUMBER_BYTES + length);
}

function packedOverrides(content: Content): string {
  return content.slice(startOf(content, numberAt(content, 0)));
}

export function overridesIn({ rules }: IndexDefinition, content: Content): Overrides | undefined {
  return rules && (JSON.parse(packedOverrides(content)) as Overrides);
}

export function hasField(content: Content, field: number): boolean {
  return field < numberAt(content, 0);
}

export function valuesIn({ keyType }: IndexDefinition, content: Content, field: number): readonly string[] {
  const end = startOf(content, field + 1);
  let at = startOf(content, field);
  if (keyType === 'HASH') return at === end ? [] : [textAt(content, at)!];
  const values: string[] = [];
  for (
    at += NUMBER_BYTES + (textAt(content, at)?.length ?? 0);
    at < end;
    at += NUMBER_BYTES + values.at(-1)!.length
  )
    values.push(textAt(content, at)!);
  return values;
}

/** Returns the value of a field that has a column. */
export function shownValue(content: Content, field: number): string | undefined {
  const start = startOf(content, field);
  return start === startOf(content, field + 1) ? undefined : textAt(content, start);
}

export function changedFields(
  { fields }: IndexDefinition,
  before: Content | undefined,
  after: Content,
): Change['fields'] {
  if (before === undefined) return 'new';
  if (before === INVALID || after === INVALID || packedOverrides(before) !== packedOverrides(after))
    return 'all';
  const packed = (content: Content, field: number): string =>
    content.slice(startOf(content, field), startOf(content, field + 1));
  const changed = [...fields.keys()].filter((field) => packed(before, field) !== packed(after, field));
  return changed.length === fields.length ? 'all' : changed;
}

export function combineChanges({ fields: earlier }: Change, { content, fields }: Change): Change {
  if (typeof earlier === 'string') return { content, fields: earlier };
  return { content, fields: typeof fields === 'string' ? 'all' : [...new Set(earlier.concat(fields))] };
}

export function bytesOfChange(key: string, { content = '' }: Change): number {
  return CHANGE_BYTES + key.length + content.length;
}
