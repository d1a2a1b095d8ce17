/** FT.EXPLAIN and FT.EXPLAINCLI, which show a parsed query in the notation of Redis. */

import { CommandError } from '../../commands/core/command-spec.js';
import { array, latin1, type Reply } from '../../resp/reply.js';
import { Budget } from '../aggregate/budget.js';
import { parseRequest } from '../aggregate/request.js';
import type { ArgumentReader } from '../arguments.js';
import type { Coordinator } from '../coordinator.js';
import type { IndexDefinition } from '../index/definition.js';
import { parseQuery } from '../query/parser.js';
import {
  type Bound,
  childrenOf,
  type Pattern,
  type Query,
  type QueryNode,
  type WordNode,
} from '../query/syntax.js';
import { formatNumber, type QueryOptions } from './query-options.js';
import { parseSearch } from './search.js';

/** The description of a node, without the clauses that it contains. */
interface Outline {
  readonly title: string;
  /** Set if the node is shown as a block. */
  readonly items?: readonly string[];
}

export async function explain(coordinator: Coordinator, input: ArgumentReader): Promise<Reply> {
  return latin1((await readLines(coordinator, input)).join('\n'));
}

export async function explainAsLines(coordinator: Coordinator, input: ArgumentReader): Promise<Reply> {
  return array((await readLines(coordinator, input)).map(latin1));
}

async function readLines(coordinator: Coordinator, input: ArgumentReader): Promise<readonly string[]> {
  const index = coordinator.requireIndex(await coordinator.readCatalog(), input.text('index'));
  const query = parseQuery(index, parseOptions(coordinator, input));
  const budget = new Budget(coordinator.table.env, coordinator.remainingMs, coordinator.memory);
  const lines: string[] = [];
  let bytes = 0;
  await budget.forEach(queryLines(index, query), (line) => {
    bytes += line.length;
    budget.checkRoom(bytes);
    lines.push(budget.keep(line));
  });
  return lines.concat('');
}

/** Clients send the options of either FT.SEARCH or FT.AGGREGATE. */
function parseOptions({ settings }: Coordinator, input: ArgumentReader): QueryOptions {
  const { at } = input;
  try {
    return parseSearch(input, settings).query;
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    input.at = at;
    return parseRequest(input, settings).query;
  }
}

function* queryLines(index: IndexDefinition, { root, knn }: Query): Generator<string> {
  if (knn === undefined) return yield* nodeLines(index, root, '');
  yield 'VECTOR {';
  yield* nodeLines(index, root, '  ');
  yield `} => {K=${knn.k} nearest vectors in @${index.fields[knn.field]!.name}, yields distance as \`${knn.distanceName}\`}`;
}

function* nodeLines(index: IndexDefinition, node: QueryNode, indent: string): Generator<string> {
  const { title, items } = outlineOf(index, node);
  yield indent + title + (items === undefined ? '' : ' {');
  for (const item of items ?? []) yield `${indent}  ${item}`;
  for (const child of childrenOf(node)) yield* nodeLines(index, child, `${indent}  `);
  if (items !== undefined) yield `${indent}}${attributesOf(node)}`;
}

function attributesOf(node: QueryNode): string {
  if (node.kind === 'weighted') return ` => { $weight: ${node.weight}; }`;
  if (node.kind !== 'and' || isPhrase(node) || (node.slop === undefined && !node.isInOrder)) return '';
  return ` => { $slop: ${node.slop ?? -1}; $inorder: ${node.isInOrder === true}; }`;
}

function isPhrase(node: QueryNode): boolean {
  return node.kind === 'and' && node.slop === 0 && node.isInOrder === true;
}

function outlineOf(index: IndexDefinition, node: QueryNode): Outline {
  const field = 'field' in node ? index.fields[node.field]!.name : '';
  switch (node.kind) {
    case 'all':
      return { title: '<WILDCARD>' };
    case 'and':
      return { title: isPhrase(node) ? 'EXACT' : 'INTERSECT', items: [] };
    case 'or':
      return node.children.length === 0 ? { title: '<empty>' } : { title: 'UNION', items: [] };
    case 'not':
    case 'optional':
    case 'weighted':
      return { title: node.kind.toUpperCase(), items: [] };
    case 'keys':
      return { title: 'IDS', items: node.keys };
    case 'word':
      return wordOutline(index, node);
    case 'tag':
      return { title: `TAG:@${field}`, items: node.patterns.map(patternText) };
    case 'missing':
      return { title: `ISMISSING{${field}}` };
    case 'numeric':
      return {
        title: `NUMERIC {${boundParts(node.min).join(' ')} @${field} ${boundParts(node.max).reverse().join(' ')}}`,
      };
    case 'geo':
      return {
        title: `GEO ${field}:{${fixed(node.longitude)},${fixed(node.latitude)} --> ${fixed(node.radiusM)} m}`,
      };
    case 'shape':
      return { title: `GEOSHAPE {@${field} ${node.relation}}` };
    case 'vectorRange':
      return { title: `VECTOR {vectors within ${node.radius} in @${field}}` };
  }
}

const fixed = (value: number): string => (Number.isFinite(value) ? value.toFixed(6) : formatNumber(value));
const boundParts = ({ value, isExclusive }: Bound): string[] => [fixed(value), isExclusive ? '<' : '<='];

function wordOutline(index: IndexDefinition, { pattern, fields, stem }: WordNode): Outline {
  const scope =
    fields === undefined
      ? ''
      : `@${[...new Set(fields)].flatMap((at) => index.fields[at]?.name ?? []).join('|')}:`;
  if (stem === undefined) return { title: scope + patternText(pattern) };
  const forms = [pattern.text, `+${stem}(expanded)`].concat(stem === pattern.text ? [] : `${stem}(expanded)`);
  return { title: `${scope}UNION`, items: forms.map((form) => scope + form) };
}

function patternText({ kind, text }: Pattern): string {
  if (kind === 'exact') return text || '""';
  const star = (side: Pattern['kind']): string => (kind === side || kind === 'infix' ? '*' : '');
  return `${kind.toUpperCase()}{${star('suffix')}${text}${star('prefix')}}`;
}
