/**
 * JSON Merge Patch (RFC 7396). The members of the patch replace those of the target, null deletes a member,
 * and nested objects are merged recursively. A patch that is not an object replaces the entire target.
 */

import type { JsonDocument } from './document.js';
import { nodeDepth, removeNodes, replaceNode, setAtPath } from './edit.js';
import { DEPTH_MAX } from './parse.js';
import { evaluatePath, type Node } from './path.js';
import type { Path } from './path-parser.js';
import { deepCopy, isObject, type Json, type JsonObject, nestingDepth, PlainObject } from './values.js';

/**
 * Merges `patch` into every value that `path` matches. Returns false if there is nowhere to merge it or the
 * result would be nested too deeply.
 */
export function mergeAtPath(document: JsonDocument, path: Path, patch: Json): boolean {
  const nodes = evaluatePath(document, path);
  if (nodes.length === 0)
    return patch === null ? false : setAtPath(document, path, withoutNulls(patch), undefined);
  if (patch === null && nodes[0]!.parent !== undefined) return removeNodes(nodes) > 0;
  const depth = nestingDepth(patch);
  const withinDepth = nodes.filter((node) => nodeDepth(node) + depth <= DEPTH_MAX);
  // Merge deeper nodes first, because merging an ancestor may replace them.
  for (const node of withinDepth.toReversed()) mergeNode(document, node, patch);
  return withinDepth.length === nodes.length;
}

function mergeNode(document: JsonDocument, node: Node, patch: Json): void {
  if (isObject(patch) && isObject(node.value)) mergeObject(node.value, patch);
  else replaceNode(document, node, withoutNulls(patch));
}

function mergeObject(target: JsonObject, patch: JsonObject): void {
  for (const [name, value] of patch.members()) {
    if (value === null) {
      if (target.get(name) !== undefined) target.remove([name]);
      continue;
    }
    const member = isObject(value) ? target.get(name) : undefined;
    if (isObject(value) && isObject(member)) mergeObject(member, value);
    else target.set(name, withoutNulls(value));
  }
}

/** Returns a copy of `patch` as if it were merged into an empty object. Nulls inside arrays are kept. */
function withoutNulls(patch: Json): Json {
  if (!isObject(patch)) return deepCopy(patch);
  const result = new PlainObject(new Map());
  mergeObject(result, patch);
  return result;
}
