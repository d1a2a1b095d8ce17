/**
 * Tests that geo searches find the same members as a full scan, at any radius and location, and that
 * distances do not depend on V8's math functions.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { coveringRanges, decodeGeohash, encodeGeohash } from '../../src/commands/geo/geohash.js';
import {
  arcsine,
  cosine,
  distanceM,
  exactDistanceM,
  type GeoPoint,
  latitudeDistanceM,
  legacyDistanceM,
  sine,
} from '../../src/commands/geo/sphere.js';
import { type Random, seededRandom } from '../../src/runtime/random.js';

const POINTS = 2000;
const SEARCHES = 400;

function randomPoint(random: Random): GeoPoint {
  const point = { longitude: random.float() * 360 - 180, latitude: random.float() * 170.1 - 85.05 };
  // Put many points near the date line and the latitude limits.
  if (random.below(4) === 0) point.longitude = (180 - random.float() * 0.5) * (random.below(2) * 2 - 1);
  if (random.below(6) === 0) point.latitude = (85.05 - random.float() * 0.5) * (random.below(2) * 2 - 1);
  return decodeGeohash(encodeGeohash(point));
}

test('the covering ranges of a search contain every point within the radius', () => {
  const random = seededRandom(3);
  const points = Array.from({ length: POINTS }, () => randomPoint(random));
  let found = 0;
  for (let search = 0; search < SEARCHES; search++) {
    const center = randomPoint(random);
    const radiusM = 10 ** (random.float() * 8);
    const ranges = coveringRanges({ center, northSouthM: radiusM, eastWestM: radiusM });
    for (const point of points) {
      const isNear = distanceM(center, point) <= radiusM;
      const sameLatitude = { longitude: center.longitude, latitude: point.latitude };
      const isInBox =
        latitudeDistanceM(point.latitude, center.latitude) <= radiusM &&
        distanceM(point, sameLatitude) <= radiusM;
      if (!isNear && !isInBox) continue;
      found++;
      const score = encodeGeohash(point);
      assert.ok(
        ranges.some(({ from, to }) => from <= score && score < to),
        `${JSON.stringify({ center, place: point, radiusM })}`,
      );
    }
  }
  assert.ok(found > SEARCHES, 'the searches find some points');
});

test('a small search reads only a small part of the index', () => {
  const ranges = coveringRanges({
    center: { longitude: 13, latitude: 52 },
    northSouthM: 1000,
    eastWestM: 1000,
  });
  const read = ranges.filter(({ to }) => to !== Number.POSITIVE_INFINITY);
  assert.ok(read.length <= 9);
  assert.ok(read.reduce((sum, { from, to }) => sum + to - from, 0) < 2 ** 52 / 1e6);
});

test('sine, cosine and arcsine are accurate to double precision', () => {
  const random = seededRandom(4);
  for (let round = 0; round < 20_000; round++) {
    const angle = (random.float() * 2 - 1) * Math.PI;
    assert.ok(Math.abs(sine(angle) - Math.sin(angle)) < 4e-16, `sine ${angle}`);
    assert.ok(Math.abs(cosine(angle / 2) - Math.cos(angle / 2)) < 4e-16, `cosine ${angle / 2}`);
    const value = random.float();
    assert.ok(Math.abs(arcsine(value) - Math.asin(value)) < 1e-15, `arcsine ${value}`);
  }
});

test('distances match golden values bit for bit on every platform', () => {
  const bits = (value: number): string => {
    const out = Buffer.alloc(8);
    out.writeDoubleBE(value);
    return out.toString('hex');
  };
  const digest = (distanceOf: typeof distanceM): number => {
    const random = seededRandom(5);
    let mixed = 0;
    for (let round = 0; round < 1000; round++) {
      const distance = distanceOf(randomPoint(random), randomPoint(random));
      for (const digit of bits(distance)) mixed = (Math.imul(mixed, 31) + digit.charCodeAt(0)) | 0;
    }
    return mixed;
  };
  assert.deepEqual(
    [legacyDistanceM, distanceM, exactDistanceM].map(digest),
    [-33816374, 626563627, -860091270],
  );
});
