/** Edits a JSON document: sets and removes values at the locations that a path matches. */
import type { JsonDocument } from './document.js';
import { DEPTH_MAX } from './parse.js';
import { evaluatePath, type Node } from './path.js';
import type { Path, Selector } from './path-parser.js';
import { type Container, deepCopy, isArray, isObject, type Json, nestingDepth } from './values.js';

/** `nx` sets only values that don't exist yet, and `xx` only values that already exist. */
export type SetCondition = 'nx' | 'xx' | undefined;

/** A location at which a value can be set. Unlike a `Node`, it does not have to hold a value yet. */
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

/**
 * Returns the name of the object member that the path could create, or undefined if its last step is not a
 * single plain name.
 */
export function creatableMemberName({ steps }: Path): string | undefined {
  const last = steps.at(-1);
  const [selector, ...otherSelectors] = last === undefined ? [] : last.selectors;
  const isName = selector?.kind === 'name' && otherSelectors.length === 0 && !last!.isRecursive;
  return isName ? (selector as Extract<Selector, { kind: 'name' }>).name : undefined;
}

/** Returns the objects in which the path's last step could create a member. */
export function parentObjects(document: JsonDocument, { steps }: Path): readonly Node[] {
  return evaluatePath(document, { steps: steps.slice(0, -1) }).filter(({ value }) => isObject(value));
}

/** Removes duplicates and nodes that are nested inside other nodes of the list, preserving their order. */
export function outermostNodes(nodes: readonly Node[]): readonly Node[] {
  const keysByContainer = new Map<Container, Set<string | number>>();
  const isSelected = ({ parent, at }: Node): boolean =>
    parent !== undefined && (keysByContainer.get(parent.value as Container)?.has(at) ?? false);
  const distinct = nodes.filter((node) => {
    if (isSelected(node)) return false;
    const container = node.parent?.value as Container | undefined;
    if (container !== undefined) keysByContainer.getOrInsertComputed(container, () => new Set()).add(node.at);
    return true;
  });
  return distinct.filter((node) => {
    for (let ancestor = node.parent; ancestor !== undefined; ancestor = ancestor.parent)
      if (isSelected(ancestor)) return false;
    return true;
  });
}

/** Removes the nodes and returns how many were removed. The nodes must not include the document root. */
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

/**
 * Sets `value` at every location that `path` matches. Returns false if there is no such location, `condition`
 * forbids the write, or the document would be nested too deeply.
 */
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
