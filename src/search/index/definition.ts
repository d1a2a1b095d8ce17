/**
 * The definition of an index. It is stored and logged as JSON, so its property names are part of the format.
 * Names, paths and prefixes are latin1 strings.
 */

export interface IndexDefinition {
  /** Unique within the table, and never reused. */
  readonly id: number;
  readonly name: string;
  readonly keyType: 'HASH' | 'JSON';
  readonly prefixes: readonly string[];

  readonly language: string;
  readonly score: number;
  readonly rules?: DocumentRules;
  /** Absent if the index uses the default stop words. */
  readonly stopWords?: readonly string[];
  /** The options without a value, which FT.INFO reports. They do not affect the postings. */
  readonly options: readonly string[];
  /** A field's position in this list is its number in postings. Fields are only ever appended. */
  readonly fields: readonly Field[];
  /** The synonym groups by id. Only queries use them. */
  readonly synonyms?: WordLists | undefined;
  /** Set by SKIPINITIALSCAN: keys that have not been written since may lack some or all of their postings. */
  readonly partial?: {
    /** The number of fields that the index had when it was last backfilled. */
    readonly scannedFields: number;
    /** The number of fields for which every document in the index has its postings. */
    readonly completeFields: number;
  };
}

/** The options that depend on the content of each document. The fields are hash fields or JSONPaths. */
export interface DocumentRules {
  readonly filter?: string;
  /** The filter sees only this many fields of the schema, so that FT.ALTER cannot change its meaning. */
  readonly fieldCount?: number;
  readonly languageField?: string;
  readonly scoreField?: string;
  readonly payloadField?: string;
}

export const LANGUAGES =
  `arabic armenian basque catalan chinese danish dutch english finnish french german greek hindi hungarian
  indonesian irish italian lithuanian malay nepali norwegian portuguese romanian russian serbian spanish swedish tagalog
  tamil turkish yiddish`.split(/\s+/);

export type WordLists = readonly (readonly [name: string, words: readonly string[]])[];

export type Field = TagField | TextField | NumericField | GeoField | ShapeField | VectorField;

interface FieldBase {
  /** The name of the hash field, or a JSONPath. */
  readonly identifier: string;
  /** The name that queries use. */
  readonly name: string;
  readonly flags: readonly FieldFlag[];
}

export const FIELD_FLAGS = [
  'CASESENSITIVE',
  'NOSTEM',
  'SORTABLE',
  'UNF',
  'NOINDEX',
  'WITHSUFFIXTRIE',
  'INDEXEMPTY',
  'INDEXMISSING',
] as const;
export type FieldFlag = (typeof FIELD_FLAGS)[number];

export interface TagField extends FieldBase {
  readonly type: 'TAG';
  /** Empty if values are not split. */
  readonly separator: string;
}

export interface TextField extends FieldBase {
  readonly type: 'TEXT';
  readonly weight: number;
}

export interface NumericField extends FieldBase {
  readonly type: 'NUMERIC';
}

export interface GeoField extends FieldBase {
  readonly type: 'GEO';
}

export interface ShapeField extends FieldBase {
  readonly type: 'GEOSHAPE';
}

export const ELEMENT_TYPES = ['FLOAT32', 'FLOAT64', 'FLOAT16', 'BFLOAT16', 'INT8', 'UINT8'] as const;
export const METRICS = ['L2', 'IP', 'COSINE'] as const;

export interface VectorField extends FieldBase {
  readonly type: 'VECTOR';
  readonly algorithm: 'FLAT' | 'HNSW';
  readonly elementType: (typeof ELEMENT_TYPES)[number];
  readonly dimensions: number;
  readonly metric: (typeof METRICS)[number];
  /** Tuning parameters such as `EF_RUNTIME`, by name. */
  readonly tuning: Readonly<Record<string, number>>;
}

export function findField({ fields }: IndexDefinition, name: string): Field | undefined {
  return fields.find((field) => field.name === name);
}

/** Hashes do not keep the order in which their fields were written. That of the schema is usually the same. */
export function inSchemaOrder(
  { fields }: IndexDefinition,
  content: readonly (readonly [string, string])[] = [],
): readonly (readonly [string, string])[] {
  if (content.length < 2) return content;
  const ranks = new Map(fields.map(({ identifier }, at) => [identifier, at]));
  return content.toSorted(([a], [b]) => (ranks.get(a) ?? fields.length) - (ranks.get(b) ?? fields.length));
}

export function coversKey({ prefixes }: Pick<IndexDefinition, 'prefixes'>, name: string): boolean {
  for (const prefix of prefixes) if (name.startsWith(prefix)) return true;
  return false;
}

export function scannedFieldCount({ partial, fields }: IndexDefinition): number {
  return partial?.scannedFields ?? fields.length;
}

/** Returns false if the stored postings of an indexed document may differ from those that its content implies. */
export function hasCompleteDocuments({ partial, fields }: IndexDefinition): boolean {
  return partial === undefined || partial.completeFields === fields.length;
}
