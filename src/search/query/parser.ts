/**
 * A recursive descent parser for the query language of RediSearch.
 *
 * In dialect 2 and later, `a b | c d` is `(a b) | (c d)`, and `-`, `~` and `@field:` apply to the next operand. In
 * dialect 1, a run of plain words is one operand, and `|` binds more tightly than the intersection of operands.
 */

import { CommandError } from '../../commands/core/command-spec.js';
import { quote } from '../arguments.js';
import type { Field, IndexDefinition } from '../index/definition.js';
import { truncateTerm } from '../index/field-values.js';
import { stemOf } from '../index/stemming.js';
import { foldCase, hasUnspacedText, isStopWord, piecesOf, splitWords } from '../index/tokenizer.js';
import type { QueryText } from '../messages.js';
import type { Shape } from '../shapes/wkt.js';
import {
  affixPattern,
  booleanAttribute,
  parseAttributes,
  parseBlob,
  parseComparison,
  parseGeoRadius,
  parseNumericRange,
  parseShapeRelation,
  parseTags,
  parseVectorRange,
} from './field-clauses.js';
import { Scanner, toNumber } from './scanner.js';
import { synonymsOf } from './synonyms.js';
import { ALL, childrenOf, type Knn, NOTHING, type Pattern, type Query, type QueryNode } from './syntax.js';

const QUERY_BYTES_MAX = 1024 * 1024;
const DEPTH_MAX = 100;
const OPERANDS_MAX = 10_000;
const FUZZY_DISTANCE_MAX = 3;
/** Punctuation that has no meaning in a query, and separates words like a space. */
const IGNORED = /[!#&'+,./<>?^`\\\x7f]|=(?!>)/y;
const NODE_ATTRIBUTES = ['weight', 'slop', 'inorder', 'phonetic', 'yield_distance_as', 'epsilon'];
const KNN_OPTIONS = ['ef_runtime', 'hybrid_policy', 'batch_size', 'shard_k_ratio', 'yield_distance_as'];

/** The TEXT fields in which words are searched. Undefined means all of them. */
type Scope = readonly number[] | undefined;

/** Throws a `CommandError` if the query is malformed or too large. */
export function parseQuery(index: IndexDefinition, options: QueryText): Query {
  const query = parseWithFilters(index, options);
  if (options.clause === undefined) return query;
  // Postings divide words differently, so the path could lead to another clause.
  if (options.isLegacy) throw new CommandError('ERR FT.PROFILE is not available until the index is rebuilt');
  const root = options.clause.reduce((node, at) => childrenOf(node)[at] ?? NOTHING, query.root);
  return { root, distanceNames: [], hasVectors: query.hasVectors };
}

function parseWithFilters(index: IndexDefinition, options: QueryText): Query {
  const query = new Parser(index, options, options.text).parse();
  const filters = options.filters.map(
    (text) => new Parser(index, { ...options, dialect: 2 }, text).parse().root,
  );
  if (options.inKeys !== undefined) filters.push({ kind: 'keys', keys: options.inKeys });
  return filters.length === 0
    ? query
    : { ...query, root: { kind: 'and', children: [query.root, ...filters] } };
}

class Parser {
  private readonly scanner: Scanner;
  private readonly distanceNames: string[] = [];
  private readonly inFields: Scope;
  private readonly shapes = new Map<string, Shape>();
  private hasRanges = false;
  private depth = 0;
  private operands = 0;

  constructor(
    private readonly index: IndexDefinition,
    private readonly options: QueryText,
    text: string,
  ) {
    if (text.length > QUERY_BYTES_MAX) throw new CommandError('The query is longer than 1 MiB');
    this.scanner = new Scanner(text, new Map(options.params));
    const inFields = options.inFields?.map((name) => index.fields.findIndex((field) => field.name === name));
    this.inFields = inFields?.length === 0 ? undefined : inFields;
  }

  parse(): Query {
    const { scanner, distanceNames } = this;
    const root = this.peek() === '' ? NOTHING : (this.expression(this.inFields) ?? NOTHING);
    const knn = scanner.accept('=>') ? this.knn() : undefined;
    if (this.peek() !== '') throw scanner.syntaxError();
    return { root, distanceNames, hasVectors: this.hasRanges || knn !== undefined, ...(knn && { knn }) };
  }

  /** Returns the next meaningful character. */
  private peek(): string {
    const { scanner } = this;
    for (; scanner.peek() !== '' && !scanner.isWordAt(scanner.at); scanner.at++) {
      IGNORED.lastIndex = scanner.at;
      const isQuote = scanner.next === "'" && this.options.dialect > 1 && this.isQuoteAhead();
      if (isQuote || !IGNORED.test(scanner.text)) break;
    }
    return scanner.next;
  }

  private isQuoteAhead(): boolean {
    const { scanner } = this;
    return !scanner.isWordAt(scanner.at - 1) && scanner.text.includes("'", scanner.at + 1);
  }

  /** Like the other parsing methods, it returns undefined for an expression that consists of stop words. */
  private expression(scope: Scope): QueryNode | undefined {
    const operand = (): QueryNode | undefined => this.operand(scope);
    return this.options.dialect === 1
      ? this.intersection(() => this.union(operand))
      : this.union(() => this.intersection(operand));
  }

  private union(parsePart: () => QueryNode | undefined): QueryNode | undefined {
    const parts = [parsePart()];
    while (this.peek() === '|' && this.scanner.accept('|')) parts.push(parsePart());
    const children = parts.filter((part) => part !== undefined);
    return children.length > 1 ? { kind: 'or', children } : children[0];
  }

  private intersection(
    parsePart: () => QueryNode | undefined,
    hasMore = () => this.hasOperand(),
  ): QueryNode | undefined {
    const parts = [parsePart()];
    while (hasMore()) parts.push(parsePart());
    const children = parts.filter((part) => part !== undefined);
    const { slop, isInOrder } = this.options;
    return children.length > 1 ? { kind: 'and', children, slop, isInOrder } : children[0];
  }

  private hasOperand(): boolean {
    return !'|)='.includes(this.peek());
  }

  private operand(scope: Scope): QueryNode | undefined {
    if (++this.depth > DEPTH_MAX)
      throw new CommandError(`The query is nested more than ${DEPTH_MAX} levels deep`);
    const counted = this.operands;
    let node = this.primary(scope);
    // Words count themselves, and a group counts as its contents.
    if (this.operands === counted) this.countOperand();
    if (this.acceptAttributeArrow()) node = this.withAttributes(node);
    this.depth--;
    return node;
  }

  private acceptAttributeArrow(): boolean {
    const { scanner } = this;
    const start = scanner.at;
    if (scanner.accept('=>') && scanner.peek() === '{') return true;
    scanner.at = start;
    return false;
  }

  private primary(scope: Scope): QueryNode | undefined {
    const { scanner } = this;
    const next = this.peek();
    if (next === '-' || next === '~') {
      scanner.at++;
      const child = this.operand(scope);
      return child && { kind: next === '-' ? 'not' : 'optional', child };
    }
    if (scanner.accept('(')) {
      const node = this.expression(scope);
      this.peek();
      scanner.expect(')');
      return node;
    }
    if (next === '@') return this.fieldClause();
    if (next === '"' || next === "'") return this.phrase(scope);
    if (next === '*' && !scanner.isWordAt(scanner.at + 1) && scanner.text[scanner.at + 1] !== '$') {
      scanner.at++;
      return ALL;
    }
    if (scanner.accept('ismissing(')) return this.missing();
    if (this.options.dialect > 1) return this.word(scope);
    const isWordNext = (): boolean => this.peek() !== '' && scanner.isWordAt(scanner.at);
    return this.intersection(() => this.word(scope), isWordNext);
  }

  private countOperand(): void {
    if (++this.operands > OPERANDS_MAX)
      throw new CommandError(`The query has more than ${OPERANDS_MAX} terms`);
  }

  private word(fields: Scope): QueryNode | undefined {
    this.countOperand();
    const pattern = this.wordPattern();
    const node = this.term(pattern, fields);
    if (node === undefined || pattern.kind !== 'exact' || this.options.isVerbatim) return node;
    const synonyms = synonymsOf(this.index, pattern.text).flatMap(
      (text) =>
        this.sequence(
          (text.includes(' ') ? splitWords(text) : [text]).map((word) => ({ kind: 'exact', text: word })),
          fields,
        ) ?? [],
    );
    return synonyms.length === 0 ? node : { kind: 'or', children: [node, ...synonyms] };
  }

  private term(pattern: Pattern, fields: Scope): QueryNode | undefined {
    const isExact = pattern.kind === 'exact';
    if (isExact && this.isSkipped(pattern.text)) return undefined;
    if (pattern.kind !== 'fuzzy' && pattern.kind !== 'wildcard' && this.isDivided(pattern.text))
      return this.sequence([pattern], fields);
    const { isVerbatim, language = this.index.language } = this.options;
    return {
      kind: 'word',
      pattern,
      fields,
      stem: isExact && !isVerbatim ? stemOf({ language }, pattern.text, this.options.isLegacy) : undefined,
    };
  }

  private isSkipped(word: string): boolean {
    return this.options.keepsStopWords !== true && isStopWord(this.index, word);
  }

  private wordPattern(): Pattern {
    const { scanner } = this;
    if (this.options.dialect > 1 && scanner.startsWith("w'")) {
      scanner.at++;
      return { kind: 'wildcard', text: foldCase(scanner.quoted()) };
    }
    let distance = 0;
    while (distance < FUZZY_DISTANCE_MAX && scanner.accept('%')) distance++;
    const hasLeadingStar = distance === 0 && scanner.accept('*');
    const text = foldCase(scanner.value());
    if (distance === 0) return affixPattern(text, hasLeadingStar, scanner.acceptAdjacent('*'));
    for (let closed = 0; closed < distance; closed++) scanner.expect('%');
    return { kind: 'fuzzy', text, distance };
  }

  private phrase(fields: Scope): QueryNode | undefined {
    const text = this.scanner.quoted();
    const words = text === '' ? [''] : splitWords(text);
    return this.sequence(
      words.map((word) => ({ kind: 'exact', text: word })),
      fields,
    );
  }

  private isDivided(word: string): boolean {
    return this.options.isLegacy !== true && hasUnspacedText(word);
  }

  /** Matches the patterns at consecutive positions. */
  private sequence(patterns: readonly Pattern[], fields: Scope): QueryNode | undefined {
    const children = patterns
      .flatMap((pattern) => (this.isDivided(pattern.text) ? dividePattern(pattern) : [pattern]))
      .filter(({ kind, text }) => kind !== 'exact' || text === '' || !this.isSkipped(text))
      .map((pattern): QueryNode => {
        this.countOperand();
        return { kind: 'word', pattern, fields };
      });
    return children.length > 1 ? { kind: 'and', children, slop: 0, isInOrder: true } : children[0];
  }

  private missing(): QueryNode {
    this.scanner.expect('@');
    const [field, number] = this.field();
    this.scanner.expect(')');
    if (field.flags.includes('INDEXMISSING')) return { kind: 'missing', field: number };
    throw new CommandError(
      `'ismissing' requires defining the field '${quote(field.name)}' with 'INDEXMISSING'`,
    );
  }

  private field(): readonly [Field, number] {
    const { scanner, index } = this;
    const start = scanner.at;
    const name = scanner.word();
    if (name === '') throw scanner.syntaxError();
    const number = index.fields.findIndex((field) => field.name === name);
    if (number < 0) throw new CommandError(`Unknown field at offset ${start - 1} near ${quote(name)}`);
    return [index.fields[number]!, number];
  }

  private fieldClause(): QueryNode | undefined {
    const { scanner } = this;
    scanner.expect('@');
    const [field, number] = this.field();
    const scope = [number];
    while (scanner.accept('|')) scope.push(this.field()[1]);
    if (field.type === 'NUMERIC' && scanner.peek() !== ':') return parseComparison(scanner, number);
    scanner.expect(':');
    if (scope.every((at) => this.index.fields[at]!.type === 'TEXT'))
      return this.operand(scope.filter((at) => this.inFields?.includes(at) !== false));
    if (scope.length > 1 || scanner.peek() !== (field.type === 'TAG' ? '{' : '['))
      throw new CommandError(
        `Syntax error at offset ${scanner.at}: ${quote(field.name)} is a ${field.type} field`,
      );
    if (field.type === 'TAG') return parseTags(scanner, field, number);
    if (field.type === 'GEOSHAPE' && this.options.isLegacy)
      throw new CommandError('ERR GEOSHAPE queries are not available until the index is rebuilt');
    if (field.type === 'GEOSHAPE') return parseShapeRelation(scanner, number, this.shapes);
    this.hasRanges ||= field.type === 'VECTOR';
    if (field.type === 'VECTOR') return parseVectorRange(scanner, field, number);
    return field.type === 'GEO' ? parseGeoRadius(scanner, number) : parseNumericRange(scanner, number);
  }

  private withAttributes(operand: QueryNode | undefined): QueryNode | undefined {
    const attributes = parseAttributes(this.scanner, NODE_ATTRIBUTES);
    const [slop, weight] = ['slop', 'weight'].map((name) => attributes.get(name));
    const isInOrder = booleanAttribute(attributes, 'inorder');
    if (booleanAttribute(attributes, 'phonetic'))
      throw new CommandError('ERR phonetic matching is not supported');
    const distanceName = attributes.get('yield_distance_as');
    let node = operand;
    if (distanceName !== undefined) {
      if (node?.kind !== 'vectorRange') throw new CommandError('Invalid attribute yield_distance_as');
      node = { ...node, distanceName };
      this.distanceNames.push(distanceName);
    }
    if (node?.kind === 'and' && slop !== undefined) node = { ...node, slop: toNumber(slop) };
    if (node?.kind === 'and' && isInOrder !== undefined) node = { ...node, isInOrder };
    if (node === undefined || weight === undefined) return node;
    const factor = toNumber(weight);
    if (factor < 0 || !Number.isFinite(factor))
      throw new CommandError(`Invalid value (${quote(weight)}) for \`weight\``);
    return { kind: 'weighted', child: node, weight: factor };
  }

  /** Parses `[KNN k @field $blob option value ... AS name]`, and any attributes. */
  private knn(): Knn {
    const { scanner } = this;
    scanner.expect('[');
    if (!scanner.acceptKeyword('KNN')) throw scanner.syntaxError();
    const k = scanner.number();
    if (!Number.isSafeInteger(k) || k < 0) throw new CommandError(`Invalid numeric value (${k}) for K`);
    scanner.expect('@');
    const [field, number] = this.field();
    if (field.type !== 'VECTOR')
      throw new CommandError(`Expected a VECTOR field, but ${quote(field.name)} is not one`);
    const blob = parseBlob(scanner, field);
    const options = new Map<string, string>();
    while (!scanner.accept(']')) {
      const name = scanner.acceptKeyword('AS') ? 'yield_distance_as' : scanner.value().toLowerCase();
      if (!KNN_OPTIONS.includes(name)) throw new CommandError(`Invalid option ${quote(name)} in a KNN query`);
      options.set(name, scanner.value());
    }
    if (this.acceptAttributeArrow())
      for (const [name, value] of parseAttributes(scanner, KNN_OPTIONS)) options.set(name, value);
    const distanceName = options.get('yield_distance_as') ?? `__${field.name}_score`;
    this.distanceNames.unshift(distanceName);
    const effort = options.get('ef_runtime');
    return {
      k,
      field: number,
      blob,
      distanceName,
      effort: effort === undefined ? undefined : toNumber(effort),
    };
  }
}

/** Divides Chinese or Japanese text. Such characters match anywhere in a word, so a star matters only next to other letters. */
function dividePattern({ kind, text }: Pattern): readonly Pattern[] {
  const pieces = [...piecesOf(truncateTerm(text))];
  return pieces.map((piece, at) => {
    if (piece.isUnspaced) return { kind: 'exact', text: piece.bigram ?? piece.text };
    return affixPattern(
      piece.text,
      at === 0 && (kind === 'suffix' || kind === 'infix'),
      at === pieces.length - 1 && (kind === 'prefix' || kind === 'infix'),
    );
  });
}
