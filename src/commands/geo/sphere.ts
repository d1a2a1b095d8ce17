/**
 * Distances on earth, which is a ball here as in Redis.
 *
 * Whether a point lies within a radius decides what GEOSEARCHSTORE writes, so all replicas must compute the very same distance. Math.sin and
 * its kin may differ in the last digit from one V8 to the next; what stands here uses sums, products, quotients and square roots, which
 * IEEE 754 defines to the last bit. The series are as exact as a double can show.
 */
import { roundedArcsine, roundedCosine, roundedSine } from './rounded-trigonometry.js';

const EARTH_RADIUS_M = 6372797.560856;
const RADIANS_PER_DEGREE = Math.PI / 180;
const HALF_PI = Math.PI / 2;
/** The longest distance: half a great circle. */
export const DISTANCE_MAX_M = EARTH_RADIUS_M * Math.PI;

/** Degrees. */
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

/** The distance by Redis' formula. It may differ from Redis' in the last digit or two. */
export const distanceM: Distance = (a, b) =>
  haversineM(a, b, radians(b.longitude) - radians(a.longitude), SERIES);

/** Slower than `distanceM`, but with correctly rounded functions as in Redis' C library. For distances that are stored with all digits. */
export const exactDistanceM: Distance = (a, b) =>
  haversineM(a, b, radians(b.longitude) - radians(a.longitude), ROUNDED);

/** The distance for log entries below `REDIS_74_LEVEL`, which subtract the longitudes before they convert them to radians. */
export const legacyDistanceM: Distance = (a, b) =>
  haversineM(a, b, radians(b.longitude - a.longitude), SERIES);

/** `across` is the difference of the longitudes in radians. */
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

/** Degrees of latitude that a way to the north crosses. */
export function metersToLatitudeDegrees(meters: number): number {
  return meters / EARTH_RADIUS_M / RADIANS_PER_DEGREE;
}

/** Degrees of longitude that may lie within the distance, where no latitude is above `latitude`. */
export function metersToLongitudeDegrees(meters: number, latitude: number): number {
  if (meters >= DISTANCE_MAX_M) return 180;
  const half = sine(meters / EARTH_RADIUS_M / 2) / cosine(radians(latitude));
  return half >= 1 ? 180 : (2 * arcsine(half)) / RADIANS_PER_DEGREE;
}

function radians(degrees: number): number {
  return degrees * RADIANS_PER_DEGREE;
}

/** For -pi to pi. */
export function sine(angle: number): number {
  if (angle < 0) return -sine(-angle);
  const folded = angle > HALF_PI ? Math.PI - angle : angle;
  return folded > HALF_PI / 2 ? cosineSeries(HALF_PI - folded) : sineSeries(folded);
}

/** For -pi / 2 to pi / 2. */
export function cosine(angle: number): number {
  const folded = Math.abs(angle);
  return folded > HALF_PI / 2 ? sineSeries(HALF_PI - folded) : cosineSeries(folded);
}

/** For 0 to 1. */
export function arcsine(value: number): number {
  if (value >= 1) return HALF_PI;
  return value > 0.5 ? HALF_PI - 2 * arcsineSeries(Math.sqrt((1 - value) / 2)) : arcsineSeries(value);
}

/** Taylor's, for angles up to pi / 4: further terms are below half of the last digit. */
function sineSeries(angle: number): number {
  return series(angle, angle, 3, 17);
}

function cosineSeries(angle: number): number {
  return series(angle, 1, 2, 18);
}

/** Each term is the one before by -angle^2 / (n (n - 1)). The smallest are added first. */
function series(angle: number, first: number, from: number, to: number): number {
  const square = angle * angle;
  let sum = 1;
  for (let n = to; n >= from; n -= 2) sum = 1 - (square / (n * (n - 1))) * sum;
  return first * sum;
}

/** Up to a half, where each term is below a quarter of the one before. */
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
