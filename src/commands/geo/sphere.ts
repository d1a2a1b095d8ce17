/**
 * Great-circle distances (the haversine formula). As in Redis, the Earth is modeled as a sphere.
 *
 * Whether a point is within a radius determines what GEOSEARCHSTORE writes, so all replicas must compute
 * exactly the same distance. `Math.sin` and related functions may differ in the last digit between V8
 * versions. The functions here use only addition, multiplication, division and square roots, whose results
 * IEEE 754 defines exactly. Their series are accurate to double precision.
 */
import { roundedArcsine, roundedCosine, roundedSine } from './rounded-trigonometry.js';

const EARTH_RADIUS_M = 6372797.560856;
const RADIANS_PER_DEGREE = Math.PI / 180;
const HALF_PI = Math.PI / 2;
/** The longest possible distance: half of a great circle. */
export const DISTANCE_MAX_M = EARTH_RADIUS_M * Math.PI;

/** A position in degrees. */
export interface GeoPoint {
  readonly longitude: number;
  readonly latitude: number;
}

export type Distance = (a: GeoPoint, b: GeoPoint) => number;

interface Trigonometry {
  sine(angle: number): number;
  cosine(angle: number): number;
  arcsine(value: number): number;
}

const SERIES: Trigonometry = { sine, cosine, arcsine };
const ROUNDED: Trigonometry = {
  sine: roundedSine,
  cosine: roundedCosine,
  arcsine: (value) => (value >= 1 ? HALF_PI : roundedArcsine(value, arcsine(value))),
};

/**
 * Returns the distance in meters using Redis' formula. The last one or two digits may differ from Redis'
 * result.
 */
export const distanceM: Distance = (a, b) =>
  haversineM(a, b, radians(b.longitude) - radians(a.longitude), SERIES);

/**
 * Like `distanceM`, but slower, because it uses correctly rounded functions as Redis' C library does. Used
 * for distances that are stored with full precision.
 */
export const exactDistanceM: Distance = (a, b) =>
  haversineM(a, b, radians(b.longitude) - radians(a.longitude), ROUNDED);

/**
 * Returns the distance as computed for log entries below `REDIS_74_LEVEL`, which subtract the longitudes
 * before converting them to radians.
 */
export const legacyDistanceM: Distance = (a, b) =>
  haversineM(a, b, radians(b.longitude - a.longitude), SERIES);

/** Applies the haversine formula. `longitudeDelta` is the difference between the longitudes in radians. */
function haversineM(a: GeoPoint, b: GeoPoint, longitudeDelta: number, math: Trigonometry): number {
  const sinHalfLongitude = math.sine(longitudeDelta / 2);
  if (sinHalfLongitude === 0) return latitudeDistanceM(a.latitude, b.latitude);
  const [south, north] = [radians(a.latitude), radians(b.latitude)];
  const sinHalfLatitude = math.sine((north - south) / 2);
  const haversine =
    sinHalfLatitude * sinHalfLatitude +
    math.cosine(south) * math.cosine(north) * sinHalfLongitude * sinHalfLongitude;
  return 2 * EARTH_RADIUS_M * math.arcsine(Math.sqrt(haversine));
}

export function latitudeDistanceM(a: number, b: number): number {
  return EARTH_RADIUS_M * Math.abs(radians(b) - radians(a));
}

/** Converts a north-south distance to degrees of latitude. */
export function metersToLatitudeDegrees(meters: number): number {
  return meters / EARTH_RADIUS_M / RADIANS_PER_DEGREE;
}

/** Returns the largest difference in longitude that a distance can span at latitudes up to `latitude`. */
export function metersToLongitudeDegrees(meters: number, latitude: number): number {
  if (meters >= DISTANCE_MAX_M) return 180;
  const half = sine(meters / EARTH_RADIUS_M / 2) / cosine(radians(latitude));
  return half >= 1 ? 180 : (2 * arcsine(half)) / RADIANS_PER_DEGREE;
}

function radians(degrees: number): number {
  return degrees * RADIANS_PER_DEGREE;
}

/** Returns the sine of an angle between -pi and pi. */
export function sine(angle: number): number {
  if (angle < 0) return -sine(-angle);
  const folded = angle > HALF_PI ? Math.PI - angle : angle;
  return folded > HALF_PI / 2 ? cosineSeries(HALF_PI - folded) : sineSeries(folded);
}

/** Returns the cosine of an angle between -pi / 2 and pi / 2. */
export function cosine(angle: number): number {
  const folded = Math.abs(angle);
  return folded > HALF_PI / 2 ? sineSeries(HALF_PI - folded) : cosineSeries(folded);
}

/** Returns the arcsine of a value between 0 and 1. */
export function arcsine(value: number): number {
  if (value >= 1) return HALF_PI;
  return value > 0.5 ? HALF_PI - 2 * arcsineSeries(Math.sqrt((1 - value) / 2)) : arcsineSeries(value);
}

/**
 * Sums the Taylor series for angles up to pi / 4. The omitted terms are less than half a unit in the last
 * place.
 */
function sineSeries(angle: number): number {
  return series(angle, angle, 3, 17);
}

function cosineSeries(angle: number): number {
  return series(angle, 1, 2, 18);
}

/**
 * Sums a series in which each term is the previous one times -angle^2 / (n (n - 1)). The smallest terms are
 * added first.
 */
function series(angle: number, first: number, from: number, to: number): number {
  const square = angle * angle;
  let sum = 1;
  for (let n = to; n >= from; n -= 2) sum = 1 - (square / (n * (n - 1))) * sum;
  return first * sum;
}

/** Sums the series for values up to 0.5, where each term is less than a quarter of the previous one. */
function arcsineSeries(value: number): number {
  const square = value * value;
  let factor = value;
  let sum = value;
  for (let n = 1; n <= ARCSINE_TERMS; n++) {
    factor *= (square * (2 * n - 1)) / (2 * n);
    const next = sum + factor / (2 * n + 1);
    if (next === sum) break;
    sum = next;
  }
  return sum;
}

const ARCSINE_TERMS = 40;
