/**
 * Polygons for GEOSEARCH BYPOLYGON, as in Valkey 9. Edges are straight lines on the map of longitudes and
 * latitudes, and distances are measured from the centroid of the vertices. Like sphere.ts, this file uses
 * only operations that give the same bits on every replica.
 */
import { maxOf } from '../../util/lists.js';
import { arcsine, cosine, type GeoPoint, latitudeDistanceM, sine } from './sphere.js';

const RADIANS_PER_DEGREE = Math.PI / 180;

/**
 * Returns whether a point is inside the polygon, using the even-odd rule: a ray from an interior point
 * crosses an odd number of edges.
 */
export function polygonContains(vertices: readonly GeoPoint[], { longitude, latitude }: GeoPoint): boolean {
  let crossings = 0;
  let previous = vertices.at(-1)!;
  for (const vertex of vertices) {
    if (vertex.latitude > latitude !== previous.latitude > latitude) {
      const run = (previous.longitude - vertex.longitude) * (latitude - vertex.latitude);
      if (longitude < run / (previous.latitude - vertex.latitude) + vertex.longitude) crossings++;
    }
    previous = vertex;
  }
  return crossings % 2 === 1;
}

/** Returns the centroid: the point in the direction of the sum of the vertices' unit vectors. */
export function polygonCentroid(vertices: readonly GeoPoint[]): GeoPoint {
  let [x, y, z] = [0, 0, 0];
  for (const vertex of vertices) {
    const longitude = vertex.longitude * RADIANS_PER_DEGREE;
    const latitude = vertex.latitude * RADIANS_PER_DEGREE;
    x += cosine(latitude) * sine(Math.PI / 2 - Math.abs(longitude));
    y += cosine(latitude) * sine(longitude);
    z += sine(latitude);
  }
  return { longitude: angleDegrees(y, x), latitude: angleDegrees(z, Math.sqrt(x * x + y * y)) };
}

/** Returns how far the polygon extends from `center` along each axis, in meters on a great circle. */
export function polygonExtent(
  vertices: readonly GeoPoint[],
  center: GeoPoint,
): { readonly northSouthM: number; readonly eastWestM: number } {
  const maxDistance = (axis: keyof GeoPoint): number =>
    maxOf(vertices.map((vertex) => latitudeDistanceM(center[axis], vertex[axis])));
  return { northSouthM: maxDistance('latitude'), eastWestM: maxDistance('longitude') };
}

/** Computes atan2 in degrees. */
function angleDegrees(y: number, x: number): number {
  const length = Math.sqrt(x * x + y * y);
  if (length === 0) return 0;
  const [rise, run] = [Math.abs(y) / length, Math.abs(x) / length];
  // The arcsine is precise only for small arguments.
  const acute = rise <= run ? arcsine(rise) : Math.PI / 2 - arcsine(run);
  return ((y < 0 ? -1 : 1) * (x < 0 ? Math.PI - acute : acute)) / RADIANS_PER_DEGREE;
}
