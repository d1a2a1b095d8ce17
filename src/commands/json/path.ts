/**
 * Finds the values that a path means, step by step, in the order in which they stand in the document: what a value holds comes before what
 * lies deeper.
 */
import type { JsonDocument } from './document.js';
import { evaluate, type Scope } from './expression.js';
import { holds } from './filter.js';
import { valuesOf } from './functions.js';
import type { Path, Projection, Selector, Step } from './path-parser.js';
import { isArray, isContainer, isObject, type Json } from './values.js';

/** A value, and where it stands. */
export interface Node {
  readonly value: Json;
  /** undefined: it is the document. */
  readonly parent: Node | undefined;
  /** Its name or index in the parent. */
  readonly at: string | number;
}

/** What evaluation needs of a document. */
export type Ground = Pick<JsonDocument, 'root' | 'load'>;

export function nodesAt(document: Ground, { steps }: Pick<Path, 'steps'>): readonly Node[] {
  return follow(document, rootOf(document), steps);
}

/** The values that a projection computes. */
export function projected(document: Ground, { expression }: Projection): readonly Json[] {
  const values = valuesOf(evaluate(expression, scopeAt(document, rootOf(document))));
  // A double may overflow on the way, and JSON has no word for the result.
  return values.filter((value) => typeof value !== 'number' || Number.isFinite(value));
}

function rootOf({ root }: Ground): Node {
  return { value: root, parent: undefined, at: '' };
}

function scopeAt(document: Ground, current: Node): Scope {
  return {
    find: ({ isFromRoot, steps }) =>
      follow(document, isFromRoot ? rootOf(document) : current, steps).map(({ value }) => value),
    load: (values) => document.load(values),
  };
}

export function follow(document: Ground, from: Node, steps: readonly Step[]): readonly Node[] {
  let nodes: readonly Node[] = [from];
  for (const { isDeep, selectors } of steps) {
    if (isDeep || nodes.length > 1) document.load(nodes.map(({ value }) => value));
    const next: Node[] = [];
    for (const node of nodes) {
      if (isDeep) selectBelow(document, node, selectors, next);
      else select(document, node, selectors, next);
    }
    nodes = next;
  }
  return nodes;
}

function selectBelow(document: Ground, node: Node, selectors: readonly Selector[], found: Node[]): void {
  if (!isContainer(node.value)) return;
  select(document, node, selectors, found);
  for (const child of childrenOfNode(node)) selectBelow(document, child, selectors, found);
}

function select(document: Ground, parent: Node, selectors: readonly Selector[], found: Node[]): void {
  for (const selector of selectors) {
    for (const node of selected(document, parent, selector)) found.push(node);
  }
}

function selected(document: Ground, parent: Node, selector: Selector): Iterable<Node> {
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
      return isArray(value) ? sliceOf(parent, value.length, selector) : [];
    case 'all':
      return childrenOfNode(parent);
    case 'filter': {
      const children = [...childrenOfNode(parent)];
      document.load(children.map((child) => child.value));
      return children.filter((child) => holds(selector.condition, scopeAt(document, child)));
    }
  }
}

function* sliceOf(parent: Node, length: number, slice: Extract<Selector, { kind: 'slice' }>): Iterable<Node> {
  const { by } = slice;
  if (by === 0) return;
  const bound = (given: number | undefined, otherwise: number): number => {
    if (given === undefined) return otherwise;
    const index = given < 0 ? given + length : given;
    return by > 0 ? Math.min(Math.max(index, 0), length) : Math.min(Math.max(index, -1), length - 1);
  };
  const from = bound(slice.from, by > 0 ? 0 : length - 1);
  const to = bound(slice.to, by > 0 ? length : -1);
  const array = parent.value;
  if (!isArray(array)) return;
  if (by === 1) {
    let index = from;
    for (const value of array.slice(from, Math.max(from, to))) yield { value, parent, at: index++ };
    return;
  }
  for (let index = from; by > 0 ? index < to : index > to; index += by)
    yield { value: array.at(index), parent, at: index };
}

function* childrenOfNode(parent: Node): Iterable<Node> {
  const { value } = parent;
  if (isArray(value)) {
    let index = 0;
    for (const item of value.slice(0, value.length)) yield { value: item, parent, at: index++ };
  } else if (isObject(value)) {
    for (const [name, member] of value.members()) yield { value: member, parent, at: name };
  }
}
