/** Parses the points and polygons of GEOSHAPE fields, which are in the well-known text format (WKT). */

import { parseNumber } from '../arguments.js';

/** Two shapes are compared in one step, whose time grows with the product of their sizes. */
export const VERTICES_MAX = 1000;
const TEXT_BYTES_MAX = 64 * 1024;

export interface Point {
  readonly x: number;
  readonly y: number;
}

/** The outline, followed by the holes. Each ring ends with its first vertex, so a point is a ring of two. */
export type Shape = readonly (readonly Point[])[];

export function isSamePoint(a: Point, b: Point): boolean {
  return a.x === b.x && a.y === b.y;
}

/** Returns undefined if the shape is malformed or too large. */
export function parseShape(text: string): Shape | undefined {
  if (text.length > TEXT_BYTES_MAX) return undefined;
  const [, type, body = ''] = /^(point|polygon)\s*\((.*)\)$/is.exec(text.trim()) ?? [];
  if (type?.toUpperCase() === 'POINT') {
    const point = parseVertex(body);
    return point && [[point, point]];
  }
  if (body.split(',').length > VERTICES_MAX) return undefined;
  const rings = /^\((.*)\)$/s
    .exec(body.trim())?.[1]
    ?.split(/\)\s*,\s*\(/)
    .map(parseRing);
  return rings?.every((ring) => ring !== undefined) ? rings : undefined;
}

function parseRing(text: string): readonly Point[] | undefined {
  const ring = text.split(',').map(parseVertex);
  if (!ring.every((point) => point !== undefined)) return undefined;
  if (!isSamePoint(ring[0]!, ring.at(-1)!)) ring.push(ring[0]!);
  return ring.length > 3 ? ring : undefined;
}

function parseVertex(text: string): Point | undefined {
  const numbers = text.trim().split(/\s+/, 3).map(parseNumber);
  return numbers.length === 2 && numbers.every(Number.isFinite)
    ? { x: numbers[0]!, y: numbers[1]! }
    : undefined;
}
