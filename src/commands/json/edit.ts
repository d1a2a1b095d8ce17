/**
 * Puts values into a document and takes them out, at the places that a path means.
 */
import type { JsonDocument } from './document.js';
import { DEPTH_MAX } from './parse.js';
import { type Node, nodesAt } from './path.js';
import type { Path, Selector } from './path-parser.js';
import { type Container, copyOf, depthOf, isArray, isObject, type Json } from './values.js';

/** `nx`: only what is new; `xx`: only what is there. */
export type Only = 'nx' | 'xx' | undefined;

/** Where a value may be put: the last step of the path need not exist. */
export interface Place {
  readonly parent: Node | undefined;
  readonly at: string | number;
}

export function levelOf(node: Node | undefined): number {
  let level = 0;
  for (let at = node; at?.parent !== undefined; at = at.parent) level++;
  return level;
}

export function replaceNode(document: JsonDocument, { parent, at }: Place, value: Json): void {
  if (parent === undefined) return document.replace(value);
  const holder = parent.value;
  if (isArray(holder)) holder.set(at as number, value);
  else if (isObject(holder)) holder.set(at as string, value);
}

/** The name of a member that the path would make, where its holder is there; undefined: it can make none. */
export function newMember({ steps }: Path): string | undefined {
  const last = steps.at(-1);
  const [selector, ...more] = last === undefined ? [] : last.selectors;
  const isName = selector?.kind === 'name' && more.length === 0 && !last!.isDeep;
  return isName ? (selector as Extract<Selector, { kind: 'name' }>).name : undefined;
}

/** Objects that could get the member that the path names. */
export function holdersOf(document: JsonDocument, { steps }: Path): readonly Node[] {
  return nodesAt(document, { steps: steps.slice(0, -1) }).filter(({ value }) => isObject(value));
}

/** Without those that lie in others of them: each once, in the order of the document. */
export function outermost(nodes: readonly Node[]): readonly Node[] {
  const places = new Map<Container, Set<string | number>>();
  const isTaken = ({ parent, at }: Node): boolean =>
    parent !== undefined && (places.get(parent.value as Container)?.has(at) ?? false);
  const distinct = nodes.filter((node) => {
    if (isTaken(node)) return false;
    const holder = node.parent?.value as Container | undefined;
    if (holder !== undefined) places.set(holder, (places.get(holder) ?? new Set()).add(node.at));
    return true;
  });
  return distinct.filter((node) => {
    for (let above = node.parent; above !== undefined; above = above.parent) if (isTaken(above)) return false;
    return true;
  });
}

/** Answers how many were taken out; the document itself can't be. */
export function removeNodes(nodes: readonly Node[]): number {
  const going = outermost(nodes);
  const places = new Map<Container, (string | number)[]>();
  for (const { parent, at } of going) {
    const holder = parent!.value as Container;
    const known = places.get(holder);
    if (known === undefined) places.set(holder, [at]);
    else known.push(at);
  }
  for (const [holder, at] of places) {
    if (isArray(holder)) holder.remove((at as number[]).sort((one, other) => one - other));
    else holder.remove(at as string[]);
  }
  return going.length;
}

/** Puts a value at all places that the path means; false: there was none, `only` forbids it, or it would be too deep. */
export function putAt(document: JsonDocument, path: Path, value: Json, only: Only): boolean {
  const there = outermost(nodesAt(document, path));
  const depth = depthOf(value);
  if (there.length > 0) {
    const fits = there.filter((node) => levelOf(node) + depth <= DEPTH_MAX);
    if (only === 'nx') return false;
    for (const node of fits) replaceNode(document, node, copyOf(value));
    return fits.length === there.length;
  }
  const name = newMember(path);
  if (name === undefined || only === 'xx') return false;
  const holders = holdersOf(document, path);
  const fits = holders.filter((holder) => levelOf(holder) + 1 + depth <= DEPTH_MAX);
  for (const parent of fits) replaceNode(document, { parent, at: name }, copyOf(value));
  return fits.length > 0 && fits.length === holders.length;
}
