/** Evaluates the leaves of a query, each by scanning one or a few ranges of postings. */

import { distanceM, metersToLatitudeDegrees } from '../../commands/geo/sphere.js';
import { keyNameOf, postingRow } from '../../slot/model/secondary-index.js';
import type { IndexDefinition, TextField, VectorField } from '../index/definition.js';
import { decodeNumber, encodeNumber, STEM_MARK, truncateTerm } from '../index/field-values.js';
import { distanceFrom } from '../index/vectors.js';
import { canMatch, literalPrefixOf, matchesPattern } from '../query/patterns.js';
import type { Bound, GeoNode, Pattern, QueryNode, WordNode } from '../query/syntax.js';
import { addMatch, type Matches, UNSCORED } from './matches.js';
import type { Scorer } from './scorer.js';
import type { PostingSource } from './sources.js';
import {
  DOCUMENT_FIELD,
  decodeVarints,
  fieldPrefix,
  MISSING_FIELDS,
  payloadOf,
  prefixRange,
  type RowRange,
  TEXT_FIELD,
  termOf,
} from './terms.js';

export type Leaf = Exclude<QueryNode, { kind: 'and' | 'or' | 'not' | 'optional' | 'weighted' }>;

/** Limits the number of postings that an attempt may read. It is exhausted once `rows` is negative. */
export interface Budget {
  rows: number;
}

interface Occurrences {
  readonly key: string;
  readonly frequency: number;
  readonly documentLength: number;
  readonly positions: readonly number[];
}

export class LeafEvaluator {
  readonly matches: Matches = new Map();

  constructor(
    private readonly index: IndexDefinition,
    private readonly source: PostingSource,
    private readonly budget: Budget,
    private readonly scorer: Scorer | undefined,
    private readonly needsPositions: boolean,
  ) {}

  /** Fills `matches`. They are incomplete if the budget is exhausted afterward. */
  async evaluate(node: Leaf): Promise<void> {
    const { index, matches } = this;
    const addRow = (row: string): void => addMatch(matches, keyNameOf(row), UNSCORED);
    switch (node.kind) {
      case 'all':
        return this.scan(prefixRange(fieldPrefix(index.id, DOCUMENT_FIELD)), addRow);
      case 'missing':
        return this.scan(prefixRange(fieldPrefix(index.id, MISSING_FIELDS + node.field)), addRow);
      case 'numeric':
        return this.scan(this.numberRange(node.field, node.min, node.max), addRow);
      case 'keys': {
        const rows = node.keys.map((key) => postingRow(termOf(index.id, DOCUMENT_FIELD), key));
        const values = await this.source.getMany(rows);
        return rows.filter((_, at) => values[at] !== undefined).forEach(addRow);
      }
      case 'tag':
        for (const pattern of node.patterns) await this.scanPattern(node.field, pattern, addRow);
        return;
      case 'geo':
        return this.evaluateGeo(node);
      case 'word':
        return this.evaluateWord(node);
      case 'vectorRange': {
        const distanceTo = distanceFrom(index.fields[node.field] as VectorField, index.keyType, node.blob);
        return this.scan(prefixRange(fieldPrefix(index.id, node.field)), (row, value) => {
          const distance = distanceTo(value);
          if (distance > node.radius) return;
          const distances =
            node.distanceName === undefined ? undefined : [[node.distanceName, distance] as const];
          addMatch(matches, keyNameOf(row), { score: 0, distances });
        });
      }
    }
  }

  private async scan(range: RowRange, visit: (row: string, value: string) => void): Promise<void> {
    const { budget } = this;
    if (budget.rows < 0) return;
    await this.source.scan(range, (row, value) => {
      visit(row, value);
      return --budget.rows >= 0;
    });
  }

  private async scanPattern(
    field: number,
    { ...pattern }: Pattern,
    visit: (row: string, value: string, payload: string) => void,
  ): Promise<void> {
    if (!canMatch(pattern)) return;
    pattern.text = truncateTerm(pattern.text);
    let [lastPayload, isMatch] = [undefined as string | undefined, false];
    await this.scan(
      prefixRange(fieldPrefix(this.index.id, field) + literalPrefixOf(pattern)),
      (row, value) => {
        const payload = payloadOf(row);
        if (payload !== lastPayload) [lastPayload, isMatch] = [payload, matchesPattern(pattern, payload)];
        if (isMatch) visit(row, value, payload);
      },
    );
  }

  private numberRange(field: number, min: Bound, max: Bound): RowRange {
    const prefix = fieldPrefix(this.index.id, field);
    const [first, last] = [min, max].map(({ value }) => prefixRange(prefix + encodeNumber(value)));
    return { from: min.isExclusive ? first!.to : first!.from, to: max.isExclusive ? last!.from : last!.to };
  }

  /** Scans the band of latitudes that contains the circle. */
  private evaluateGeo(node: GeoNode): Promise<void> {
    const degrees = Math.min(180, metersToLatitudeDegrees(node.radiusM) * 1.001);
    const bound = (value: number): Bound => ({ value, isExclusive: false });
    const band = this.numberRange(node.field, bound(node.latitude - degrees), bound(node.latitude + degrees));
    return this.scan(band, (row, longitudes) => {
      const latitude = decodeNumber(payloadOf(row));
      const isInside = (text: string): boolean =>
        distanceM(node, { longitude: Number(text), latitude }) <= node.radiusM;
      if (longitudes.split(',').some(isInside)) addMatch(this.matches, keyNameOf(row), UNSCORED);
    });
  }

  private async evaluateWord(node: WordNode): Promise<void> {
    const { pattern, fields, stem } = node;
    await this.evaluatePattern(pattern, fields);
    if (stem === undefined) return;
    const stemmedFields = this.index.fields.flatMap(({ type, flags }, number) =>
      type === 'TEXT' && !flags.includes('NOSTEM') && fields?.includes(number) !== false ? [number] : [],
    );
    if (stemmedFields.length === 0) return;
    // Other forms of the word are indexed under the marked stem, unless they equal the stem.
    await this.evaluatePattern({ kind: 'exact', text: STEM_MARK + stem }, stemmedFields);
    if (stem !== pattern.text) await this.evaluatePattern({ kind: 'exact', text: stem }, stemmedFields);
  }

  private async evaluatePattern(pattern: Pattern, fields: readonly number[] | undefined): Promise<void> {
    const words = new Map<string, { documents: number; readonly found: Occurrences[] }>();
    await this.scanPattern(TEXT_FIELD, pattern, (row, value, word) => {
      if (pattern.kind !== 'exact' && word.startsWith(STEM_MARK)) return;
      if (!words.has(word)) words.set(word, { documents: 0, found: [] });
      const entry = words.get(word)!;
      entry.documents++;
      const occurrences = this.decodeOccurrences(keyNameOf(row), value, fields);
      if (occurrences.positions.length > 0) entry.found.push(occurrences);
    });
    if (this.budget.rows < 0) return;
    for (const [word, { documents, found }] of words) {
      const score = await this.scorer?.forWord(word, this.source.isInMemory ? undefined : documents);
      for (const { key, frequency, documentLength, positions } of found)
        addMatch(this.matches, key, {
          score: score?.(frequency, documentLength) ?? 0,
          positions: this.needsPositions ? positions : undefined,
        });
    }
  }

  private decodeOccurrences(key: string, value: string, fields: readonly number[] | undefined): Occurrences {
    const numbers = decodeVarints(value);
    const positions: number[] = [];
    let frequency = 0;
    for (let at = 1; at < numbers.length; at += 2) {
      if (fields?.includes(numbers[at]!) === false) continue;
      // The field is unknown if the index has been altered since the query started.
      frequency += (this.index.fields[numbers[at]!] as TextField | undefined)?.weight ?? 0;
      positions.push(numbers[at + 1]!);
    }
    if (this.index.options.includes('NOFREQS')) frequency = 1;
    return { key, frequency, documentLength: numbers[0]!, positions };
  }
}
