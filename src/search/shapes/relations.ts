/** The spatial relations between a document's shape and that of a query, in the plane. */

import { isSamePoint, type Point, type Shape } from './wkt.js';

export const RELATIONS = {
  WITHIN: isWithin,
  CONTAINS: (a, b) => isWithin(b, a),
  INTERSECTS: intersects,
  DISJOINT: (a, b) => !intersects(a, b),
} as const satisfies Record<string, (a: Shape, b: Shape) => boolean>;

export type Relation = keyof typeof RELATIONS;

/** Only a polygon that overlaps itself has more. It would take cubic time, so it counts as not contained. */
const CONTACTS_PER_EDGE_MAX = 4;

type Place = 'inside' | 'boundary' | 'outside';

interface Edge {
  readonly from: Point;
  readonly to: Point;
}

const isPoint = (shape: Shape): boolean => shape[0]!.length === 2;

function edgesOf(shape: Shape): readonly Edge[] {
  return shape.flatMap((ring) => ring.slice(1).map((to, at) => ({ from: ring[at]!, to })));
}

/** Positive if the point is to the left of the edge. */
function sideOf({ x, y }: Point, { from, to }: Edge): number {
  return Math.sign((to.x - from.x) * (y - from.y) - (to.y - from.y) * (x - from.x));
}

function isOn(point: Point, edge: Edge): boolean {
  const { from, to } = edge;
  return (
    (point.x - from.x) * (point.x - to.x) <= 0 &&
    (point.y - from.y) * (point.y - to.y) <= 0 &&
    sideOf(point, edge) === 0
  );
}

/** Edges that only touch do not cross. */
function haveCrossing(first: readonly Edge[], second: readonly Edge[]): boolean {
  return first.some((a) =>
    second.some((b) => sideOf(a.from, b) * sideOf(a.to, b) < 0 && sideOf(b.from, a) * sideOf(b.to, a) < 0),
  );
}

/** Counts the edges that a ray to the right of the point crosses. */
function locate(point: Point, edges: readonly Edge[]): Place {
  let isInside = false;
  for (const edge of edges) {
    if (isOn(point, edge)) return 'boundary';
    const endsAbove = edge.to.y > point.y;
    if (edge.from.y > point.y !== endsAbove && sideOf(point, edge) > 0 === endsAbove) isInside = !isInside;
  }
  return isInside ? 'inside' : 'outside';
}

/** Locates a boundary that does not cross the other one. An edge can then change sides only at a vertex of the other. */
function placesOf(boundary: readonly Edge[], other: readonly Edge[]): ReadonlySet<Place> {
  const places = new Set<Place>();
  let contactsLeft = CONTACTS_PER_EDGE_MAX * (boundary.length + other.length);
  for (const edge of boundary) {
    const touching = other.filter(({ from }) => isOn(from, edge)).map(({ from }) => from);
    contactsLeft -= touching.length;
    if (contactsLeft < 0) return new Set(['inside', 'outside']);
    const stops = [edge.from, edge.to, ...touching].sort((a, b) => a.x - b.x || a.y - b.y);
    for (const piece of edgesOf([stops])) places.add(locatePiece(piece, other));
  }
  return places;
}

function locatePiece({ from, to }: Edge, edges: readonly Edge[]): Place {
  // Rounding could move the middle of a shared edge to either side.
  if (edges.some((edge) => isOn(from, edge) && isOn(to, edge))) return 'boundary';
  return locate({ x: (from.x + to.x) / 2, y: (from.y + to.y) / 2 }, edges);
}

function intersects(a: Shape, b: Shape): boolean {
  const [first, second] = [edgesOf(a), edgesOf(b)];
  return (
    first.some(({ from }) => locate(from, second) !== 'outside') ||
    second.some(({ from }) => locate(from, first) !== 'outside') ||
    haveCrossing(first, second)
  );
}

/** The interiors must meet, so a point on the boundary of a polygon is not within it. */
function isWithin(a: Shape, b: Shape): boolean {
  const vertex = a[0]![0]!;
  if (isPoint(b)) return isPoint(a) && isSamePoint(vertex, b[0]![0]!);
  const [inner, outer] = [edgesOf(a), edgesOf(b)];
  const place = locate(vertex, outer);
  if (isPoint(a) || place === 'outside') return place === 'inside';
  if (haveCrossing(inner, outer)) return false;
  const places = placesOf(inner, outer);
  if (places.has('outside') || placesOf(outer, inner).has('inside')) return false;
  // A polygon that has only shared edges either equals the other one, or fills one of its holes.
  return places.has('inside') || !placesOf(edgesOf([a[0]!]), edgesOf([b[0]!])).has('inside');
}
