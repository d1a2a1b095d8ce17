/**
 * Places as scores: 26 bits of longitude and 26 of latitude, one of each in turn, longitude first.
 *
 * So places in one cell of a grid follow each other in the order of scores, whatever the grid's step. Longitudes go from -180 to 180;
 * latitudes end where a square map of the world does. What lies on the upper edge itself is a cell beyond the grid, as in Redis.
 */
import { type GeoPoint, metersToLatitudeDegrees, metersToLongitudeDegrees } from './sphere.js';

const BITS = 26;
const CELLS = 1 << BITS;
const HALF_BITS = BITS / 2;
const HALF_CELLS = 1 << HALF_BITS;
export const LATITUDE_MAX = 85.05112878;
export const LONGITUDE_MAX = 180;
/** Above all scores of the grid. */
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

/** `across` stands for the higher bit of each pair. */
function interleave(x: number, y: number): number {
  const high = 2 * spreadBits(Math.floor(x / HALF_CELLS)) + spreadBits(Math.floor(y / HALF_CELLS));
  return high * CELLS + 2 * spreadBits(x % HALF_CELLS) + spreadBits(y % HALF_CELLS);
}

/** A zero before each bit. */
function spreadBits(bits: number): number {
  let out = 0;
  for (let remaining = bits, weight = 1; remaining > 0; remaining >>= 1, weight *= 4)
    out += (remaining & 1) * weight;
  return out;
}

/** The middle of the score's cell. */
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

/** Computed as Redis does, so that the digits are the same. */
function cellCenter(cell: number, maxDegrees: number): number {
  const low = -maxDegrees + (cell / CELLS) * (2 * maxDegrees);
  const high = -maxDegrees + ((cell + 1) / CELLS) * (2 * maxDegrees);
  return Math.max(-maxDegrees, Math.min(maxDegrees, (low + high) / 2));
}

const ALPHABET = '0123456789bcdefghjkmnpqrstuvwxyz';
const TEXT_LATITUDE_MAX = 90;

/** The standard's text, whose latitudes go to the poles. Its eleventh letter would need more bits than there are. */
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

/** Scores `from` <= score < `to`. */
export interface ScoreRange {
  readonly from: number;
  readonly to: number;
}

/** What is searched: places within these distances of one, along meridians and across. */
export interface SearchArea {
  readonly center: GeoPoint;
  readonly northSouthM: number;
  readonly eastWestM: number;
}

/** Beyond what rounding may take away. */
const MARGIN_DEGREES = 1e-6;

/**
 * Ranges that hold all scores within reach, and some others. They are apart from each other; the center's own comes first, so that who
 * wants any members gets near ones. The cells are at least half as large as what is searched, so it touches three in a row at most.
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
      // East of the last column the first one follows.
      rangeStarts.push(interleave((westmost + column + cells) % cells, row) * size);
    }
  }
  // The last range is what lies on the map's edges.
  const ranges = rangeStarts.sort((a, b) => a - b).map((from) => ({ from, to: from + size }));
  ranges.push({ from: SCORES_END, to: Number.POSITIVE_INFINITY });
  const centerScore = encodeGeohash(center);
  const containsCenter = ({ from, to }: ScoreRange): number =>
    from <= centerScore && centerScore < to ? 1 : 0;
  return ranges.sort((a, b) => containsCenter(b) - containsCenter(a));
}
