/** Parses what follows the name of a TAG, NUMERIC, GEO, GEOSHAPE or VECTOR field in a query. */

import { CommandError } from '../../commands/core/command-spec.js';
import { quote } from '../arguments.js';
import type { TagField, VectorField } from '../index/definition.js';
import { normalizeTag } from '../index/field-values.js';
import { vectorBytes } from '../index/vectors.js';
import { RELATIONS, type Relation } from '../shapes/relations.js';
import { parseShape, type Shape, VERTICES_MAX } from '../shapes/wkt.js';
import { removeEscapes, type Scanner, toNumber } from './scanner.js';
import type { Bound, Pattern, QueryNode } from './syntax.js';

const UNBOUNDED_MIN: Bound = { value: Number.NEGATIVE_INFINITY, isExclusive: false };
const UNBOUNDED_MAX: Bound = { value: Number.POSITIVE_INFINITY, isExclusive: false };
const METERS_PER_UNIT = new Map([
  ['m', 1],
  ['km', 1000],
  ['mi', 1609.34],
  ['ft', 0.3048],
]);

/** Parses `{a | b* | "c d"}`. */
export function parseTags(scanner: Scanner, field: TagField, number: number): QueryNode {
  scanner.expect('{');
  const patterns: Pattern[] = [];
  do {
    const pattern = parseTag(scanner);
    if (pattern.text === '' && pattern.kind === 'exact' && !field.flags.includes('INDEXEMPTY'))
      throw new CommandError(
        'Use `INDEXEMPTY` in field creation in order to index and query for empty strings',
      );
    patterns.push({ ...pattern, text: normalizeTag(field, pattern.text) });
  } while (scanner.accept('|'));
  scanner.expect('}');
  return { kind: 'tag', field: number, patterns };
}

/** Unlike Redis, it accepts most punctuation in a tag without an escape. */
function parseTag(scanner: Scanner): Pattern {
  if (scanner.startsWith("w'")) {
    scanner.at++;
    return { kind: 'wildcard', text: scanner.quoted() };
  }
  if (scanner.peek() === '"' || scanner.peek() === "'")
    return { kind: 'exact', text: removeEscapes(scanner.quoted()) };
  const hasLeadingStar = scanner.accept('*');
  const text = scanner.next === '$' ? scanner.param() : readBareTag(scanner);
  return affixPattern(text, hasLeadingStar, scanner.accept('*'));
}

function readBareTag(scanner: Scanner): string {
  const words: string[] = [];
  while (!'|{}*'.includes(scanner.peek())) {
    let word = '';
    while (scanner.next > ' ' && !'|{}*'.includes(scanner.next))
      word += scanner.isWordAt(scanner.at) ? scanner.word() : scanner.text[scanner.at++];
    words.push(word);
  }
  if (words.length === 0) throw scanner.syntaxError();
  return words.join(' ');
}

export function affixPattern(text: string, hasLeadingStar: boolean, hasTrailingStar: boolean): Pattern {
  if (hasLeadingStar) return { kind: hasTrailingStar ? 'infix' : 'suffix', text };
  return { kind: hasTrailingStar ? 'prefix' : 'exact', text };
}

/** Parses `[min max]` or `[value]`. */
export function parseNumericRange(scanner: Scanner, field: number): QueryNode {
  scanner.expect('[');
  const min = parseBound(scanner);
  if (scanner.peek() === ']' && min.isExclusive) throw scanner.syntaxError();
  scanner.accept(',');
  const max = scanner.peek() === ']' ? min : parseBound(scanner);
  scanner.expect(']');
  return { kind: 'numeric', field, min, max };
}

function parseBound(scanner: Scanner): Bound {
  const isExclusive = scanner.accept('(');
  if (scanner.peek() !== '$') return { value: scanner.number(), isExclusive };
  const text = scanner.param();
  return { value: toNumber(text.replace(/^\(/, '')), isExclusive: isExclusive || text.startsWith('(') };
}

/** Parses an operator such as `>=`, and its operand. */
export function parseComparison(scanner: Scanner, field: number): QueryNode {
  const operator = ['==', '!=', '>=', '<=', '>', '<'].find((token) => scanner.accept(token));
  if (operator === undefined) throw scanner.syntaxError();
  const bound = { value: scanner.number(), isExclusive: operator.length === 1 };
  const min = operator.startsWith('<') ? UNBOUNDED_MIN : bound;
  const max = operator.startsWith('>') ? UNBOUNDED_MAX : bound;
  const range: QueryNode = { kind: 'numeric', field, min, max };
  return operator === '!=' ? { kind: 'not', child: range } : range;
}

/** Parses `[longitude latitude radius unit]`. */
export function parseGeoRadius(scanner: Scanner, field: number): QueryNode {
  scanner.expect('[');
  const [longitude, latitude, radius] = [scanner.number(), scanner.number(), scanner.number()];
  const metersPerUnit = METERS_PER_UNIT.get(scanner.value().toLowerCase());
  scanner.expect(']');
  if (metersPerUnit === undefined) throw new CommandError('Invalid GeoFilter unit');
  if (Math.abs(longitude) > 180 || Math.abs(latitude) > 90)
    throw new CommandError('Invalid GeoFilter lat/lon');
  if (radius <= 0) throw new CommandError('Invalid GeoFilter radius');
  return { kind: 'geo', field, longitude, latitude, radiusM: radius * metersPerUnit };
}

/** Parses `[relation $shape]`. `parsed` has the query's shapes so far, because many clauses can name one parameter. */
export function parseShapeRelation(scanner: Scanner, field: number, parsed: Map<string, Shape>): QueryNode {
  scanner.expect('[');
  const relation = (Object.keys(RELATIONS) as Relation[]).find((name) => scanner.acceptKeyword(name));
  if (relation === undefined) throw scanner.syntaxError();
  const text = scanner.param();
  const shape = parsed.get(text) ?? parseShape(text);
  scanner.expect(']');
  if (shape === undefined)
    throw new CommandError(
      `Invalid shape: expected a POINT, or a POLYGON with at most ${VERTICES_MAX} vertices`,
    );
  parsed.set(text, shape);
  return { kind: 'shape', field, relation, shape };
}

/** Parses `[VECTOR_RANGE radius $blob]`. */
export function parseVectorRange(scanner: Scanner, field: VectorField, number: number): QueryNode {
  scanner.expect('[');
  if (!scanner.acceptKeyword('VECTOR_RANGE')) throw scanner.syntaxError();
  const radius = scanner.number();
  const blob = parseBlob(scanner, field);
  scanner.expect(']');
  if (radius < 0)
    throw new CommandError(
      `Error parsing vector similarity query: negative radius (${radius}) given in a range query`,
    );
  return { kind: 'vectorRange', field: number, radius, blob, distanceName: undefined };
}

export function parseBlob(scanner: Scanner, field: VectorField): string {
  const blob = scanner.param();
  if (blob.length === vectorBytes(field)) return blob;
  throw new CommandError(
    `Error parsing vector similarity query: query vector blob size (${blob.length}) does not match index's expected size (${vectorBytes(field)}).`,
  );
}

/** Parses `{$name: value; ...}`. The names are returned in lower case. */
export function parseAttributes(scanner: Scanner, allowed: readonly string[]): Map<string, string> {
  const attributes = new Map<string, string>();
  scanner.expect('{');
  while (scanner.accept('$')) {
    const name = scanner.word().toLowerCase();
    if (!allowed.includes(name)) throw new CommandError(`Invalid attribute ${quote(name)}`);
    scanner.expect(':');
    attributes.set(name, /[-+.\d]/.test(scanner.peek()) ? String(scanner.number()) : scanner.value());
    if (!scanner.accept(';')) break;
  }
  scanner.expect('}');
  return attributes;
}

export function booleanAttribute(attributes: ReadonlyMap<string, string>, name: string): boolean | undefined {
  const text = attributes.get(name);
  if (text === undefined) return undefined;
  if (!/^(true|false|1|0)$/i.test(text))
    throw new CommandError(`Invalid value (${quote(text)}) for \`${name}\``);
  return /^(true|1)$/i.test(text);
}
