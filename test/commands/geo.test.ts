/** Searches find what a look at every member finds, at any size and place; and distances need no function that V8 may change. */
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

const PLACES = 2000;
const SEARCHES = 400;

function anyPlace(random: Random): GeoPoint {
  const place = { longitude: random.float() * 360 - 180, latitude: random.float() * 170.1 - 85.05 };
  // Many about the date line and the edges of the map.
  if (random.below(4) === 0) place.longitude = (180 - random.float() * 0.5) * (random.below(2) * 2 - 1);
  if (random.below(6) === 0) place.latitude = (85.05 - random.float() * 0.5) * (random.below(2) * 2 - 1);
  return decodeGeohash(encodeGeohash(place));
}

test('the ranges of a search hold every place within reach', () => {
  const random = seededRandom(3);
  const places = Array.from({ length: PLACES }, () => anyPlace(random));
  let found = 0;
  for (let search = 0; search < SEARCHES; search++) {
    const center = anyPlace(random);
    const radiusM = 10 ** (random.float() * 8);
    const ranges = coveringRanges({ center, northSouthM: radiusM, eastWestM: radiusM });
    for (const place of places) {
      const isNear = distanceM(center, place) <= radiusM;
      const beside = { longitude: center.longitude, latitude: place.latitude };
      const isInBox =
        latitudeDistanceM(place.latitude, center.latitude) <= radiusM && distanceM(place, beside) <= radiusM;
      if (!isNear && !isInBox) continue;
      found++;
      const score = encodeGeohash(place);
      assert.ok(
        ranges.some(({ from, to }) => from <= score && score < to),
        `${JSON.stringify({ center, place, radiusM })}`,
      );
    }
  }
  assert.ok(found > SEARCHES, 'some are found');
});

test('a small search reads a small part of the world', () => {
  const ranges = coveringRanges({
    center: { longitude: 13, latitude: 52 },
    northSouthM: 1000,
    eastWestM: 1000,
  });
  const read = ranges.filter(({ to }) => to !== Number.POSITIVE_INFINITY);
  assert.ok(read.length <= 9);
  assert.ok(read.reduce((sum, { from, to }) => sum + to - from, 0) < 2 ** 52 / 1e6);
});

test('the series are as exact as doubles are', () => {
  const random = seededRandom(4);
  for (let round = 0; round < 20_000; round++) {
    const angle = (random.float() * 2 - 1) * Math.PI;
    assert.ok(Math.abs(sine(angle) - Math.sin(angle)) < 4e-16, `sine ${angle}`);
    assert.ok(Math.abs(cosine(angle / 2) - Math.cos(angle / 2)) < 4e-16, `cosine ${angle / 2}`);
    const value = random.float();
    assert.ok(Math.abs(arcsine(value) - Math.asin(value)) < 1e-15, `arcsine ${value}`);
  }
});

test('distances are the same on every machine: these bits were computed once for all', () => {
  const bits = (value: number): string => {
    const out = Buffer.alloc(8);
    out.writeDoubleBE(value);
    return out.toString('hex');
  };
  const digest = (distanceOf: typeof distanceM): number => {
    const random = seededRandom(5);
    let mixed = 0;
    for (let round = 0; round < 1000; round++) {
      const distance = distanceOf(anyPlace(random), anyPlace(random));
      for (const digit of bits(distance)) mixed = (Math.imul(mixed, 31) + digit.charCodeAt(0)) | 0;
    }
    return mixed;
  };
  assert.deepEqual(
    [legacyDistanceM, distanceM, exactDistanceM].map(digest),
    [-33816374, 626563627, -860091270],
  );
});
