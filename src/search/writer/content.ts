/** The part of a document that an index uses. */

import { parseNumber } from '../arguments.js';
import type { IndexDefinition } from '../index/definition.js';
import type { Document, FieldValues } from '../index/document.js';
import { hasColumn, parsePoint } from '../index/field-values.js';

/** The approximate memory of a document and of a value that wait to be indexed, without their text. */
const DOCUMENT_BYTES = 128;
const VALUE_BYTES = 32;

export interface Content {
  /** The values of each field. The list is shorter than the schema if the later fields are to be skipped. */
  readonly values: readonly FieldValues[];
  /** For JSON: the value of each field with a column, as replies show it. */
  readonly shown?: readonly (string | undefined)[];
}

/** A write that the segments do not reflect yet. */
export interface Change {
  /** Undefined if the key is no longer a document. */
  readonly content: Content | undefined;
  /** The fields that differ from the indexed ones. A `new` key is known not to be in any segment. */
  readonly fields: readonly number[] | 'all' | 'new';
}

export function contentOf({ keyType, fields }: IndexDefinition, document: Document): Content {
  const values = document.values();
  if (keyType === 'HASH') return { values };
  return {
    values,
    shown: fields.map((field) => (hasColumn(field) ? document.get(field.identifier) : undefined)),
  };
}

export function shownValue({ values, shown }: Content, field: number): string | undefined {
  return shown === undefined ? values[field]?.[0] : shown[field];
}

/** As in Redis, a document with an invalid field is not indexed at all. It only counts as a failure. */
export function isIndexable({ fields }: IndexDefinition, { values }: Content): boolean {
  return values.every((texts, at) => {
    const { type, flags } = fields[at]!;
    if (texts === 'invalid') return false;
    if ((type !== 'NUMERIC' && type !== 'GEO') || flags.includes('NOINDEX')) return true;
    return texts.every((text) => (type === 'GEO' ? parsePoint(text) : parseNumber(text)) !== undefined);
  });
}

export function changedFields(
  index: IndexDefinition,
  before: Content | undefined,
  after: Content | undefined,
): Change['fields'] {
  if (before === undefined) return 'new';
  if (after === undefined || !isIndexable(index, before) || !isIndexable(index, after)) return 'all';
  const changed = [...index.fields.keys()].filter((field) => {
    const [a, b] = [before.values[field] as string[], after.values[field] as string[]];
    return (
      a.length !== b.length ||
      a.some((text, at) => text !== b[at]) ||
      before.shown?.[field] !== after.shown?.[field]
    );
  });
  return changed.length === index.fields.length ? 'all' : changed;
}

export function combineChanges({ fields: earlier }: Change, { content, fields }: Change): Change {
  if (typeof earlier === 'string') return { content, fields: earlier };
  return { content, fields: typeof fields === 'string' ? 'all' : [...new Set(earlier.concat(fields))] };
}

export function bytesOfChange(key: string, { content }: Change): number {
  let bytes = DOCUMENT_BYTES + key.length;
  for (const texts of content?.values ?? []) for (const text of texts) bytes += VALUE_BYTES + text.length;
  return bytes;
}
