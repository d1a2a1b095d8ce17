/**
 * Puts values into a document and takes them out, at the places that a path means.
 */
import type { JsonDocument } from './document.js';
import { DEPTH_MAX } from './parse.js';
import { evaluatePath, type Node } from './path.js';
import type { Path, Selector } from './path-parser.js';
import { type Container, deepCopy, isArray, isObject, type Json, nestingDepth } from './values.js';

/** `nx`: only what is new; `xx`: only what is there. */
export type SetCondition = 'nx' | 'xx' | undefined;

/** Where a value may be put: the last step of the path need not exist. */
export interface JsonLocation {
  readonly parent: Node | undefined;
  readonly at: string | number;
}

export function nodeDepth(node: Node | undefined): number {
  let level = 0;
  for (let at = node; at?.parent !== undefined; at = at.parent) level++;
  return level;
}

export function replaceNode(document: JsonDocument, { parent, at }: JsonLocation, value: Json): void {
  if (parent === undefined) return document.replace(value);
  const container = parent.value;
  if (isArray(container)) container.set(at as number, value);
  else if (isObject(container)) container.set(at as string, value);
}

/** The name of a member that the path would make, where its holder is there; undefined: it can make none. */
export function creatableMemberName({ steps }: Path): string | undefined {
  const last = steps.at(-1);
  const [selector, ...otherSelectors] = last === undefined ? [] : last.selectors;
  const isName = selector?.kind === 'name' && otherSelectors.length === 0 && !last!.isRecursive;
  return isName ? (selector as Extract<Selector, { kind: 'name' }>).name : undefined;
}

/** Objects that could get the member that the path names. */
export function parentObjects(document: JsonDocument, { steps }: Path): readonly Node[] {
  return evaluatePath(document, { steps: steps.slice(0, -1) }).filter(({ value }) => isObject(value));
}

/** Without those that lie in others of them: each once, in the order of the document. */
export function outermostNodes(nodes: readonly Node[]): readonly Node[] {
  const keysByContainer = new Map<Container, Set<string | number>>();
  const isSelected = ({ parent, at }: Node): boolean =>
    parent !== undefined && (keysByContainer.get(parent.value as Container)?.has(at) ?? false);
  const distinct = nodes.filter((node) => {
    if (isSelected(node)) return false;
    const container = node.parent?.value as Container | undefined;
    if (container !== undefined)
      keysByContainer.set(container, (keysByContainer.get(container) ?? new Set()).add(node.at));
    return true;
  });
  return distinct.filter((node) => {
    for (let ancestor = node.parent; ancestor !== undefined; ancestor = ancestor.parent)
      if (isSelected(ancestor)) return false;
    return true;
  });
}

/** Answers how many were taken out; the document itself can't be. */
export function removeNodes(nodes: readonly Node[]): number {
  const targets = outermostNodes(nodes);
  const keysByContainer = new Map<Container, (string | number)[]>();
  for (const { parent, at } of targets) {
    const container = parent!.value as Container;
    const keys = keysByContainer.get(container);
    if (keys === undefined) keysByContainer.set(container, [at]);
    else keys.push(at);
  }
  for (const [container, at] of keysByContainer) {
    if (isArray(container)) container.remove((at as number[]).sort((a, b) => a - b));
    else container.remove(at as string[]);
  }
  return targets.length;
}

/** Puts a value at all places that the path means; false: there was none, `only` forbids it, or it would be too deep. */
export function setAtPath(document: JsonDocument, path: Path, value: Json, condition: SetCondition): boolean {
  const existing = outermostNodes(evaluatePath(document, path));
  const depth = nestingDepth(value);
  if (existing.length > 0) {
    const withinDepth = existing.filter((node) => nodeDepth(node) + depth <= DEPTH_MAX);
    if (condition === 'nx') return false;
    for (const node of withinDepth) replaceNode(document, node, deepCopy(value));
    return withinDepth.length === existing.length;
  }
  const name = creatableMemberName(path);
  if (name === undefined || condition === 'xx') return false;
  const parents = parentObjects(document, path);
  const withinDepth = parents.filter((container) => nodeDepth(container) + 1 + depth <= DEPTH_MAX);
  for (const parent of withinDepth) replaceNode(document, { parent, at: name }, deepCopy(value));
  return withinDepth.length > 0 && withinDepth.length === parents.length;
}
