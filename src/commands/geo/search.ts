/**
 * Geospatial searches: GEOSEARCH, GEOSEARCHSTORE, and the older GEORADIUS and GEORADIUSBYMEMBER.
 *
 * A search reads the few score ranges that cover the area and computes the distance of each member in them.
 * If no order is requested, members are returned in the order found, starting with the center's cell.
 */

import { array, bulk, EMPTY_ARRAY, integer, type Reply } from '../../resp/reply.js';
import { encodeSortableScore } from '../../slot/model/key-encoding.js';
import type { ReadContext, Sorted, View } from '../../slot/model/txn.js';
import { elementsInRange } from '../collections/collection.js';
import { storeSortedSet } from '../collections/store-result.js';
import { flagsAndCategories } from '../core/command-flags.js';
import type { Args, ReadCommand, WriteCommand } from '../core/command-spec.js';
import { usesRedis74Behavior } from '../core/feature-levels.js';
import { keyAfter, keyAt, keys, READ_KEY } from '../core/key-specs.js';
import { decodeScoredMember } from '../sorted-sets/score.js';
import { openSortedSet } from '../sorted-sets/sorted-set.js';
import { distanceFunction, distanceReply, pointReply } from './geo.js';
import { coveringRanges, decodeGeohash } from './geohash.js';
import { polygonContains, polygonExtent } from './polygon.js';
import { type GeoQuery, type GeoShape, parseGeoQuery, type SearchForm, searchFeatureLevel } from './query.js';
import { type Distance, exactDistanceM, type GeoPoint, latitudeDistanceM } from './sphere.js';

interface GeoMatch {
  readonly member: Buffer;
  readonly score: number;
  readonly point: GeoPoint;
  readonly distanceM: number;
}

function search(
  view: View,
  args: Args,
  form: SearchForm,
  ctx: ReadContext,
): { readonly query: GeoQuery; readonly matches: readonly GeoMatch[] } {
  const set = openSortedSet(view, args[form.kind === 'searchstore' ? 2 : 1]!);
  const query = parseGeoQuery(args, form, set);
  if (set === undefined) return { query, matches: [] };
  return { query, matches: sortAndLimit(findMatches(set, query, distanceFunction(ctx)), query) };
}

/**
 * Returns the members inside the shape. With ANY, the search stops as soon as it has found `count` members.
 */
function findMatches(set: Sorted, { center, shape, any, count }: GeoQuery, distanceM: Distance): GeoMatch[] {
  const matches: GeoMatch[] = [];
  for (const { from, to } of coveringRanges({ center: center!, ...shapeExtent(shape!, center!) })) {
    const ranks = {
      from: set.scores.countBelow(encodeSortableScore(from)),
      to: set.scores.countBelow(encodeSortableScore(to)),
    };
    for (const { key } of elementsInRange(set.scores, ranks)) {
      const { member, score } = decodeScoredMember(key);
      const point = decodeGeohash(score);
      const distance = distanceWithin(shape!, center!, point, distanceM);
      if (distance !== undefined) matches.push({ member, score, point, distanceM: distance });
      if (any && matches.length >= count) return matches;
    }
  }
  return matches;
}

/** Returns the maximum north-south and east-west distance of a match from the center. */
function shapeExtent(
  shape: GeoShape,
  center: GeoPoint,
): { readonly northSouthM: number; readonly eastWestM: number } {
  if (shape.kind === 'polygon') return polygonExtent(shape.vertices, center);
  const { unitM } = shape;
  if (shape.kind === 'circle') return { northSouthM: shape.radius * unitM, eastWestM: shape.radius * unitM };
  return { northSouthM: (shape.height / 2) * unitM, eastWestM: (shape.width / 2) * unitM };
}

/**
 * Returns a point's distance from the center, or undefined if it is outside the shape. For a box, the height
 * is measured along a meridian and the width at the point's latitude.
 */
function distanceWithin(
  shape: GeoShape,
  center: GeoPoint,
  point: GeoPoint,
  distanceM: Distance,
): number | undefined {
  const { unitM } = shape;
  if (shape.kind === 'polygon')
    return polygonContains(shape.vertices, point) ? distanceM(center, point) : undefined;
  if (shape.kind === 'circle') {
    const distance = distanceM(center, point);
    return distance > shape.radius * unitM ? undefined : distance;
  }
  const onCenterMeridian = { longitude: center.longitude, latitude: point.latitude };
  if (latitudeDistanceM(point.latitude, center.latitude) > (shape.height * unitM) / 2) return undefined;
  return distanceM(point, onCenterMeridian) > (shape.width * unitM) / 2
    ? undefined
    : distanceM(center, point);
}

/** Applies the order and COUNT. A COUNT without ANY or an explicit order selects the nearest members. */
function sortAndLimit(matches: GeoMatch[], { order, count, any }: GeoQuery): GeoMatch[] {
  const isOrdered = order !== 'none' || (count > 0 && !any);
  const sign = order === 'farthest' ? -1 : 1;
  if (isOrdered) matches.sort((a, b) => sign * (a.distanceM - b.distanceM));
  return count === 0 ? matches : matches.slice(0, count);
}

function matchesReply(matches: readonly GeoMatch[], query: GeoQuery): Reply {
  if (matches.length === 0) return EMPTY_ARRAY;
  return array(matches.map((match) => matchReply(match, query)));
}

function matchReply(match: GeoMatch, { shape, withDistance, withHash, withCoordinates }: GeoQuery): Reply {
  const items: Reply[] = [bulk(match.member)];
  if (withDistance) items.push(distanceReply(match.distanceM / shape!.unitM));
  if (withHash) items.push(integer(match.score));
  if (withCoordinates) items.push(pointReply(match.point));
  return items.length === 1 ? items[0]! : array(items);
}

const COMMON = {
  group: 'geo',
  complexity:
    'O(N+log(M)) where N is the number of elements near the searched area and M is the total number of elements.',
} as const;
const READ_SPEC = { ...COMMON, ...flagsAndCategories('geo', ['readonly']), keys: READ_KEY } as const;

function readCommand(
  name: string,
  since: string,
  arity: number,
  summary: string,
  kind: SearchForm['kind'],
): ReadCommand {
  return {
    name,
    since,
    level: 2,
    arity,
    summary,
    ...READ_SPEC,
    optionsLevel: (args) => searchFeatureLevel(args, kind),
    read(view, args, ctx) {
      const { query, matches } = search(view, args, { kind, mayStore: false }, ctx);
      return matchesReply(matches, query);
    },
  };
}

function writeCommand(
  name: string,
  since: string,
  arity: number,
  summary: string,
  kind: SearchForm['kind'],
  keySpecs: WriteCommand['keys'],
): WriteCommand {
  return {
    name,
    since,
    level: 2,
    arity,
    summary,
    ...COMMON,
    ...flagsAndCategories('geo', ['write', 'denyoom']),
    ...(keySpecs && { keys: keySpecs }),
    optionsLevel: (args) => searchFeatureLevel(args, kind),
    mayOnlyRead: (args) => keySpecs?.positions(args).every(({ flags }) => flags.includes('RO')) === true,
    write(txn, args, ctx) {
      const { query, matches } = search(txn, args, { kind, mayStore: true }, ctx);
      if (query.store === undefined) return matchesReply(matches, query);
      const meters = (match: GeoMatch): number =>
        usesRedis74Behavior(ctx) ? exactDistanceM(query.center!, match.point) : match.distanceM;
      const scored = matches.map((match) => ({
        member: match.member,
        score: query.storesDistance ? meters(match) / query.shape!.unitM : match.score,
      }));
      return integer(storeSortedSet(txn, query.store, scored));
    },
  };
}

const radiusKeys = (optionsAt: number) =>
  keys(
    keyAt(1, 'RO', 'access'),
    keyAfter('STORE', optionsAt, 'OW', 'update'),
    keyAfter('STOREDIST', optionsAt, 'OW', 'update'),
  );
const STORE_KEYS = keys(keyAt(1, 'OW', 'update'), keyAt(2, 'RO', 'access'));
const AROUND_POINT = 'Queries a geospatial index for members within a distance from a coordinate';
const AROUND_MEMBER = 'Queries a geospatial index for members within a distance from a member';
const WITHIN = 'Queries a geospatial index for members inside an area of a box or a circle';

export const geoSearchCommands = [
  readCommand('geosearch', '6.2.0', -7, `${WITHIN}.`, 'search'),
  writeCommand('geosearchstore', '6.2.0', -8, `${WITHIN}, and stores the result.`, 'searchstore', STORE_KEYS),
  writeCommand(
    'georadius',
    '3.2.0',
    -6,
    `${AROUND_POINT}, optionally stores the result.`,
    'radius',
    radiusKeys(6),
  ),
  readCommand('georadius_ro', '3.2.10', -6, `${AROUND_POINT}.`, 'radius'),
  writeCommand(
    'georadiusbymember',
    '3.2.0',
    -5,
    `${AROUND_MEMBER}, optionally stores the result.`,
    'member',
    radiusKeys(5),
  ),
  readCommand('georadiusbymember_ro', '3.2.10', -5, `${AROUND_MEMBER}.`, 'member'),
] as const;
