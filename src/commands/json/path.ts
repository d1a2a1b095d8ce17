/**
 * JSONPath evaluation: finds the values that a path matches, one step at a time. Matches are returned in
 * document order, with a value's direct children before its deeper descendants.
 */
import type { JsonDocument } from './document.js';
import { type EvalScope, evaluate } from './expression.js';
import { evaluateCondition } from './filter.js';
import { resultValues } from './functions.js';
import type { Path, PathStep, Projection, Selector } from './path-parser.js';
import { isArray, isContainer, isObject, type Json } from './values.js';

/** A matched value and its location in the document. */
export interface Node {
  readonly value: Json;
  /** Undefined for the document root. */
  readonly parent: Node | undefined;
  /** The value's name or index in its parent. */
  readonly at: string | number;
}

/** The parts of a document that path evaluation needs. */
export type PathDocument = Pick<JsonDocument, 'root' | 'load'>;

export function evaluatePath(document: PathDocument, { steps }: Pick<Path, 'steps'>): readonly Node[] {
  return followSteps(document, rootNode(document), steps);
}

/** Returns the values that a projection computes. */
export function evaluateProjection(document: PathDocument, { expression }: Projection): readonly Json[] {
  const values = resultValues(evaluate(expression, scopeAt(document, rootNode(document))));
  // A computation can overflow to infinity, which JSON cannot represent.
  return values.filter((value) => typeof value !== 'number' || Number.isFinite(value));
}

function rootNode({ root }: PathDocument): Node {
  return { value: root, parent: undefined, at: '' };
}

function scopeAt(document: PathDocument, current: Node): EvalScope {
  return {
    find: ({ isFromRoot, steps }) =>
      followSteps(document, isFromRoot ? rootNode(document) : current, steps).map(({ value }) => value),
    load: (values) => document.load(values),
  };
}

export function followSteps(document: PathDocument, from: Node, steps: readonly PathStep[]): readonly Node[] {
  let nodes: readonly Node[] = [from];
  for (const { isRecursive, selectors } of steps) {
    if (isRecursive || nodes.length > 1) document.load(nodes.map(({ value }) => value));
    const next: Node[] = [];
    for (const node of nodes) {
      if (isRecursive) selectRecursive(document, node, selectors, next);
      else select(document, node, selectors, next);
    }
    nodes = next;
  }
  return nodes;
}

function selectRecursive(
  document: PathDocument,
  node: Node,
  selectors: readonly Selector[],
  found: Node[],
): void {
  if (!isContainer(node.value)) return;
  select(document, node, selectors, found);
  for (const child of childNodes(node)) selectRecursive(document, child, selectors, found);
}

function select(document: PathDocument, parent: Node, selectors: readonly Selector[], found: Node[]): void {
  for (const selector of selectors) {
    for (const node of applySelector(document, parent, selector)) found.push(node);
  }
}

function applySelector(document: PathDocument, parent: Node, selector: Selector): Iterable<Node> {
  const { value } = parent;
  switch (selector.kind) {
    case 'name': {
      const member = isObject(value) ? value.get(selector.name) : undefined;
      return member === undefined ? [] : [{ value: member, parent, at: selector.name }];
    }
    case 'index': {
      if (!isArray(value)) return [];
      const index = selector.index < 0 ? selector.index + value.length : selector.index;
      return index < 0 || index >= value.length ? [] : [{ value: value.at(index), parent, at: index }];
    }
    case 'slice':
      return isArray(value) ? selectSlice(parent, value.length, selector) : [];
    case 'all':
      return childNodes(parent);
    case 'filter': {
      const children = [...childNodes(parent)];
      document.load(children.map((child) => child.value));
      return children.filter((child) => evaluateCondition(selector.condition, scopeAt(document, child)));
    }
  }
}

function* selectSlice(
  parent: Node,
  length: number,
  slice: Extract<Selector, { kind: 'slice' }>,
): Iterable<Node> {
  const { stride } = slice;
  if (stride === 0) return;
  const clampIndex = (given: number | undefined, fallback: number): number => {
    if (given === undefined) return fallback;
    const index = given < 0 ? given + length : given;
    return stride > 0 ? Math.min(Math.max(index, 0), length) : Math.min(Math.max(index, -1), length - 1);
  };
  const from = clampIndex(slice.from, stride > 0 ? 0 : length - 1);
  const to = clampIndex(slice.to, stride > 0 ? length : -1);
  const array = parent.value;
  if (!isArray(array)) return;
  if (stride === 1) {
    let index = from;
    for (const value of array.slice(from, Math.max(from, to))) yield { value, parent, at: index++ };
    return;
  }
  for (let index = from; stride > 0 ? index < to : index > to; index += stride)
    yield { value: array.at(index), parent, at: index };
}

function* childNodes(parent: Node): Iterable<Node> {
  const { value } = parent;
  if (isArray(value)) {
    let index = 0;
    for (const item of value.slice(0, value.length)) yield { value: item, parent, at: index++ };
  } else if (isObject(value)) {
    for (const [name, member] of value.members()) yield { value: member, parent, at: name };
  }
}
