/** The syntax tree of a query. Fields are identified by their number in the index. */

import type { Relation } from '../shapes/relations.js';
import type { Shape } from '../shapes/wkt.js';

export interface Query {
  readonly root: QueryNode;
  /** If set, only the nearest of the documents that match `root` are results. */
  readonly knn?: Knn;
  /** The names of the distances that the query yields. */
  readonly distanceNames: readonly string[];
  /** True if it has a KNN or `VECTOR_RANGE` clause. */
  readonly hasVectors: boolean;
}

export interface VectorProbe {
  readonly field: number;
  readonly blob: string;
  /** The name under which replies show the distance. */
  readonly distanceName: string | undefined;
}

export interface Knn extends VectorProbe {
  readonly k: number;
  /** The effort of an approximate search (`EF_RUNTIME`). */
  readonly effort: number | undefined;
}

export type QueryNode =
  | { readonly kind: 'all' }
  | { readonly kind: 'keys'; readonly keys: readonly string[] }
  | AndNode
  | { readonly kind: 'or'; readonly children: readonly QueryNode[] }
  | { readonly kind: 'not' | 'optional'; readonly child: QueryNode }
  | { readonly kind: 'weighted'; readonly child: QueryNode; readonly weight: number }
  | WordNode
  | { readonly kind: 'tag'; readonly field: number; readonly patterns: readonly Pattern[] }
  | NumericNode
  | GeoNode
  | ShapeNode
  | { readonly kind: 'missing'; readonly field: number }
  | ({ readonly kind: 'vectorRange'; readonly radius: number } & VectorProbe);

export interface AndNode {
  readonly kind: 'and';
  readonly children: readonly QueryNode[];
  /** The maximum number of other words between the matched ones. */
  readonly slop?: number | undefined;
  readonly isInOrder?: boolean | undefined;
}

export interface WordNode {
  readonly kind: 'word';
  readonly pattern: Pattern;
  /** Undefined means all TEXT fields. */
  readonly fields: readonly number[] | undefined;
  /** Set if other forms of the word match too. */
  readonly stem?: string | undefined;
}

export interface NumericNode {
  readonly kind: 'numeric';
  readonly field: number;
  readonly min: Bound;
  readonly max: Bound;
}

export interface Bound {
  readonly value: number;
  readonly isExclusive: boolean;
}

export interface GeoNode {
  readonly kind: 'geo';
  readonly field: number;
  readonly longitude: number;
  readonly latitude: number;
  readonly radiusM: number;
}

export interface ShapeNode {
  readonly kind: 'shape';
  readonly field: number;
  readonly relation: Relation;
  readonly shape: Shape;
}

/** A pattern for words or tags. A `wildcard` may contain `*` and `?`. */
export type Pattern =
  | { readonly kind: 'exact' | 'prefix' | 'suffix' | 'infix' | 'wildcard'; readonly text: string }
  | { readonly kind: 'fuzzy'; readonly text: string; readonly distance: number };

export const ALL: QueryNode = { kind: 'all' };
export const NOTHING: QueryNode = { kind: 'or', children: [] };

export function childrenOf(node: QueryNode): readonly QueryNode[] {
  if ('children' in node) return node.children;
  return 'child' in node ? [node.child] : [];
}
