/**
 * Geohash encoding: converts between a point and a sorted set score. A score interleaves 26 bits of longitude
 * with 26 bits of latitude, starting with longitude.
 *
 * At any grid resolution, the points in one cell therefore form a contiguous range of scores. Longitudes
 * range from -180 to 180, and latitudes are limited to the square Web Mercator map. As in Redis, a point
 * exactly on the upper edge falls into a cell just outside the grid.
 */
import { type GeoPoint, metersToLatitudeDegrees, metersToLongitudeDegrees } from './sphere.js';

const BITS = 26;
const CELLS = 1 << BITS;
const HALF_BITS = BITS / 2;
const HALF_CELLS = 1 << HALF_BITS;
export const LATITUDE_MAX = 85.05112878;
export const LONGITUDE_MAX = 180;
/** The exclusive upper limit of the scores inside the grid. */
const SCORES_END = CELLS * CELLS;

export function encodeGeohash(point: GeoPoint): number {
  return interleave(
    cellIndex(point.longitude, LONGITUDE_MAX, CELLS),
    cellIndex(point.latitude, LATITUDE_MAX, CELLS),
  );
}

function cellIndex(degrees: number, maxDegrees: number, cells: number): number {
  return Math.floor(((degrees + maxDegrees) / (2 * maxDegrees)) * cells);
}

/** Interleaves the bits of two cell indexes. `x` (longitude) supplies the higher bit of each pair. */
function interleave(x: number, y: number): number {
  const high = 2 * spreadBits(Math.floor(x / HALF_CELLS)) + spreadBits(Math.floor(y / HALF_CELLS));
  return high * CELLS + 2 * spreadBits(x % HALF_CELLS) + spreadBits(y % HALF_CELLS);
}

/** Inserts a zero bit before each bit. */
function spreadBits(bits: number): number {
  let out = 0;
  for (let remaining = bits, weight = 1; remaining > 0; remaining >>= 1, weight *= 4)
    out += (remaining & 1) * weight;
  return out;
}

/** Returns the center of the cell that a score identifies. */
export function decodeGeohash(score: number): GeoPoint {
  let x = 0;
  let y = 0;
  let remaining = Math.max(0, Math.floor(score));
  for (let weight = 1; remaining > 0; weight *= 2) {
    y += (remaining % 2) * weight;
    remaining = Math.floor(remaining / 2);
    x += (remaining % 2) * weight;
    remaining = Math.floor(remaining / 2);
  }
  return { longitude: cellCenter(x, LONGITUDE_MAX), latitude: cellCenter(y, LATITUDE_MAX) };
}

/** Returns the center of a cell in degrees. Uses the same operations as Redis, so that the digits match. */
function cellCenter(cell: number, maxDegrees: number): number {
  const low = -maxDegrees + (cell / CELLS) * (2 * maxDegrees);
  const high = -maxDegrees + ((cell + 1) / CELLS) * (2 * maxDegrees);
  return Math.max(-maxDegrees, Math.min(maxDegrees, (low + high) / 2));
}

const ALPHABET = '0123456789bcdefghjkmnpqrstuvwxyz';
const TEXT_LATITUDE_MAX = 90;

/**
 * Returns the standard geohash string, whose latitudes extend to the poles. The eleventh character is always
 * 0, because a score has too few bits for it.
 */
export function geohashText({ longitude, latitude }: GeoPoint): string {
  let remaining = interleave(
    cellIndex(longitude, LONGITUDE_MAX, CELLS),
    cellIndex(latitude, TEXT_LATITUDE_MAX, CELLS),
  );
  remaining = Math.floor(remaining / 4);
  let text = ALPHABET[0]!;
  for (let letter = 0; letter < 10; letter++) {
    text = ALPHABET[remaining % 32]! + text;
    remaining = Math.floor(remaining / 32);
  }
  return text;
}

/** A half-open range of scores: `from` <= score < `to`. */
export interface ScoreRange {
  readonly from: number;
  readonly to: number;
}

/** The area to search: all points within the given north-south and east-west distances of `center`. */
export interface SearchArea {
  readonly center: GeoPoint;
  readonly northSouthM: number;
  readonly eastWestM: number;
}

/** A safety margin that exceeds any rounding error. */
const MARGIN_DEGREES = 1e-6;

/**
 * Returns disjoint score ranges that together cover the area, and possibly more. The range that contains the
 * center comes first, so that a search with ANY finds nearby members first. Cells are at least half as large
 * as the area, so it spans at most three cells in each direction.
 */
export function coveringRanges({ center, northSouthM, eastWestM }: SearchArea): ScoreRange[] {
  const latitudeSpan = metersToLatitudeDegrees(northSouthM) + MARGIN_DEGREES;
  const highest = Math.min(LATITUDE_MAX, Math.abs(center.latitude) + latitudeSpan);
  const longitudeSpan = metersToLongitudeDegrees(eastWestM, highest) + MARGIN_DEGREES;
  let cells = 2;
  while (cells < CELLS && LONGITUDE_MAX / cells >= longitudeSpan && LATITUDE_MAX / cells >= latitudeSpan)
    cells *= 2;
  const size = (CELLS / cells) * (CELLS / cells);
  const rangeStarts: number[] = [];
  const southmost = Math.max(0, cellIndex(center.latitude - latitudeSpan, LATITUDE_MAX, cells));
  const northmost = Math.min(cells - 1, cellIndex(center.latitude + latitudeSpan, LATITUDE_MAX, cells));
  const westmost = cellIndex(center.longitude - longitudeSpan, LONGITUDE_MAX, cells);
  const columns = Math.min(
    cells,
    cellIndex(center.longitude + longitudeSpan, LONGITUDE_MAX, cells) - westmost + 1,
  );
  for (let row = southmost; row <= northmost; row++) {
    for (let column = 0; column < columns; column++) {
      // Columns wrap around at the antimeridian.
      rangeStarts.push(interleave((westmost + column + cells) % cells, row) * size);
    }
  }
  // The extra range added below covers the points on the map's upper edges.
  const ranges = rangeStarts.sort((a, b) => a - b).map((from) => ({ from, to: from + size }));
  ranges.push({ from: SCORES_END, to: Number.POSITIVE_INFINITY });
  const centerScore = encodeGeohash(center);
  const containsCenter = ({ from, to }: ScoreRange): number =>
    from <= centerScore && centerScore < to ? 1 : 0;
  return ranges.sort((a, b) => containsCenter(b) - containsCenter(a));
}
