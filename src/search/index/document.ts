/** Reads the values of an index's fields from a hash or a JSON document. */

import { CommandError } from '../../commands/core/command-spec.js';
import { type JsonDocument, openDocument } from '../../commands/json/document.js';
import { evaluatePath } from '../../commands/json/path.js';
import { type Path, parsePath } from '../../commands/json/path-parser.js';
import { jsonText } from '../../commands/json/stringify.js';
import { childrenOf, isArray, isNumeric, type Json } from '../../commands/json/values.js';
import { fromKeyName } from '../../slot/model/key-encoding.js';
import { PageFault, type PageNeed, type View } from '../../slot/model/txn.js';
import type { Fields } from '../../slot/model/value-handles.js';
import { fromLatin1, toLatin1 } from '../../util/bytes.js';
import { pushAll } from '../../util/lists.js';
import { fromUtf8, toUtf8 } from '../arguments.js';
import { coversKey, type Field, type IndexDefinition, type VectorField } from './definition.js';
import { encodeVector, vectorBytes } from './vectors.js';

/** The values of one field, which are none if it is missing. A value of the wrong type makes the field invalid. */
export type FieldValues = readonly string[] | 'invalid';

/** A document is valid only during the call in which its view is. Its methods may throw `PageFault`. */
export interface Document {
  /** Returns the values of each field of the index. */
  values(): readonly FieldValues[];
  valuesOf(field: number): FieldValues;
  /** Returns a hash field or the value at a JSONPath, as a reply shows it. `asArray` returns all matches as JSON. */
  get(identifier: string, asArray?: boolean): string | undefined;
  /** Returns the entire content as pairs of name and value. */
  content(asArray?: boolean): (readonly [string, string])[];
}

/** Returns undefined if the key does not exist or does not belong to the index. */
export function openIndexedDocument(index: IndexDefinition, view: View, name: string): Document | undefined {
  if (!coversKey(index, name)) return undefined;
  const key = fromKeyName(name);
  const kind = view.get(key)?.kind;
  if (index.keyType === 'HASH')
    return kind === 'hash' ? new HashDocument(index, view.fields(key)) : undefined;
  return kind === 'ReJSON-RL' ? jsonDocument(index, openDocument(view, key)) : undefined;
}

class HashDocument implements Document {
  constructor(
    private readonly index: IndexDefinition,
    private readonly hash: Fields,
  ) {}

  values(): readonly FieldValues[] {
    const {
      index: { fields },
      hash,
    } = this;
    if (hash.getText !== undefined) return fields.map((_, at) => this.valuesOf(at));
    // One call loads the pages of all fields together.
    return hash
      .getAll(fields.map(({ identifier }) => fromLatin1(identifier)))
      .map((value, at) => hashFieldValues(fields[at]!, value && toLatin1(value)));
  }

  valuesOf(at: number): FieldValues {
    const field = this.index.fields[at]!;
    return hashFieldValues(field, this.get(field.identifier));
  }

  get(identifier: string): string | undefined {
    if (this.hash.getText !== undefined) return this.hash.getText(identifier);
    const value = this.hash.get(fromLatin1(identifier));
    return value && toLatin1(value);
  }

  content(): (readonly [string, string])[] {
    const { hash } = this;
    return (
      hash.mapTexts?.((name, value) => [name, value] as const) ??
      Array.from(hash.all(), ({ key, value }) => [toLatin1(key), toLatin1(value)])
    );
  }
}

function hashFieldValues(field: Field, value: string | undefined): FieldValues {
  if (value === undefined) return [];
  return field.type === 'VECTOR' && value.length !== vectorBytes(field) ? 'invalid' : [value];
}

const PARSED_PATHS_MAX = 10_000;
const parsedPaths = new Map<string, Path>();

export function parseIdentifier(identifier: string): Path {
  let path = parsedPaths.get(identifier);
  if (path === undefined) {
    if (parsedPaths.size >= PARSED_PATHS_MAX) parsedPaths.clear();
    path = parsePath(toUtf8(identifier));
    parsedPaths.set(identifier, path);
  }
  return path;
}

function jsonDocument(index: IndexDefinition, document: JsonDocument): Document {
  const select = (identifier: string): readonly Json[] => {
    try {
      const values = evaluatePath(document, parseIdentifier(identifier)).map(({ value }) => value);
      document.load(values);
      return values;
    } catch (error) {
      // A path that is malformed, or too expensive for this document, matches nothing.
      if (error instanceof CommandError) return [];
      throw error;
    }
  };
  const get = (identifier: string, asArray = false): string | undefined => {
    const values = select(identifier);
    if (values.length === 0) return undefined;
    if (asArray) return fromUtf8(`[${values.map((value) => jsonText(value)).join(',')}]`);
    const value = values[0]!;
    if (value === null) return undefined;
    if (typeof value === 'boolean') return value ? '1' : '0';
    if (typeof value === 'number') return String(value);
    return fromUtf8(typeof value === 'string' && identifier !== '$' ? value : jsonText(value));
  };
  return {
    values: () => index.fields.map((field) => jsonFieldValues(field, select(field.identifier))),
    valuesOf: (at) => jsonFieldValues(index.fields[at]!, select(index.fields[at]!.identifier)),
    get,
    content: (asArray) => [['$', get('$', asArray) ?? 'null']],
  };
}

function jsonFieldValues(field: Field, matches: readonly Json[]): FieldValues {
  if (field.type === 'VECTOR') return jsonVectors(field, matches);
  const values: string[] = [];
  for (const value of matches.flatMap((match) => (isArray(match) ? [...childrenOf(match)] : [match]))) {
    if (value === null) continue;
    const isAccepted =
      field.type === 'NUMERIC'
        ? isNumeric(value)
        : typeof value === 'string' || (field.type === 'TAG' && typeof value === 'boolean');
    if (!isAccepted) return 'invalid';
    values.push(fromUtf8(String(value)));
  }
  return values;
}

function jsonVectors(field: VectorField, matches: readonly Json[]): FieldValues {
  const vectors: string[] = [];
  for (const match of matches) {
    if (match === null) continue;
    if (!isArray(match) || match.length !== field.dimensions) return 'invalid';
    const elements = [...childrenOf(match)];
    if (!elements.every(isNumeric)) return 'invalid';
    vectors.push(encodeVector(field, elements.map(Number)));
  }
  return vectors;
}

export function readFromView<Result>(
  index: IndexDefinition,
  view: View,
  names: readonly string[],
  read: (document: Document, name: string) => Result,
): Map<string, Result> {
  view.prefetch(names.map(fromKeyName));
  const results = new Map<string, Result>();
  mapWithOneFault(names, (name) => {
    const document = openIndexedDocument(index, view, name);
    if (document !== undefined) results.set(name, read(document, name));
  });
  return results;
}

/** Like `map`, but combines the page faults of all items, so that their data is loaded together. */
export function mapWithOneFault<Item, Result>(
  items: readonly Item[],
  convert: (item: Item) => Result,
): Result[] {
  const results: Result[] = [];
  const needs: PageNeed[] = [];
  for (const item of items) {
    try {
      results.push(convert(item));
    } catch (error) {
      if (!(error instanceof PageFault)) throw error;
      pushAll(needs, error.needs);
    }
  }
  if (needs.length > 0) throw new PageFault(needs);
  return results;
}
