/**
 * Members near a place: GEOSEARCH, GEOSEARCHSTORE, and their older names GEORADIUS and GEORADIUSBYMEMBER.
 *
 * The search reads the few ranges of scores that may hold what is near, and measures each member that it finds there. Without an order it
 * answers as it finds them, near the center first.
 */

import { array, bulk, EMPTY_ARRAY, integer, type Reply } from '../../resp/reply.js';
import { sortKeyOf } from '../../slot/model/key-encoding.js';
import type { ReadContext, Sorted, View } from '../../slot/model/txn.js';
import { within } from '../collections/collection.js';
import { storeSorted } from '../collections/store-result.js';
import { traits } from '../core/command-flags.js';
import type { Args, ReadRow, WriteRow } from '../core/command-spec.js';
import { followsRedis74 } from '../core/feature-levels.js';
import { keyAfter, keyAt, keys, READ_KEY } from '../core/key-specs.js';
import { scoredOf } from '../sorted-sets/score.js';
import { sortedAt } from '../sorted-sets/sorted-set.js';
import { distanceFor, distanceReply, placeReply } from './geo.js';
import { placeOfScore, rangesWithin } from './geohash.js';
import { polygonContains, polygonExtent } from './polygon.js';
import { type Form, type Query, queryOf, type Shape, searchLevel } from './query.js';
import { type Distance, distanceOfLatitudesM, exactDistanceM, type Place } from './sphere.js';

interface Near {
  readonly member: Buffer;
  readonly score: number;
  readonly place: Place;
  readonly distanceM: number;
}

function search(
  view: View,
  args: Args,
  form: Form,
  ctx: ReadContext,
): { readonly query: Query; readonly found: readonly Near[] } {
  const set = sortedAt(view, args[form.kind === 'searchstore' ? 2 : 1]!);
  const query = queryOf(args, form, set);
  if (set === undefined) return { query, found: [] };
  return { query, found: chosen(membersNear(set, query, distanceFor(ctx)), query) };
}

/** With ANY the search ends as soon as there are enough. */
function membersNear(set: Sorted, { center, shape, any, count }: Query, distanceM: Distance): Near[] {
  const found: Near[] = [];
  for (const { from, to } of rangesWithin({ center: center!, ...extent(shape!, center!) })) {
    const ranks = { from: set.scores.below(sortKeyOf(from)), to: set.scores.below(sortKeyOf(to)) };
    for (const { key } of within(set.scores, ranks)) {
      const { member, score } = scoredOf(key);
      const place = placeOfScore(score);
      const distance = distanceWithin(shape!, center!, place, distanceM);
      if (distance !== undefined) found.push({ member, score, place, distanceM: distance });
      if (any && found.length >= count) return found;
    }
  }
  return found;
}

/** How far from the center a member may be. */
function extent(shape: Shape, center: Place): { readonly upM: number; readonly acrossM: number } {
  if (shape.kind === 'polygon') return polygonExtent(shape.vertices, center);
  const { unitM } = shape;
  if (shape.kind === 'circle') return { upM: shape.radius * unitM, acrossM: shape.radius * unitM };
  return { upM: (shape.height / 2) * unitM, acrossM: (shape.width / 2) * unitM };
}

/** undefined outside of the shape. A box is measured along the meridian, and across where the member is. */
function distanceWithin(shape: Shape, center: Place, place: Place, distanceM: Distance): number | undefined {
  const { unitM } = shape;
  if (shape.kind === 'polygon')
    return polygonContains(shape.vertices, place) ? distanceM(center, place) : undefined;
  if (shape.kind === 'circle') {
    const distance = distanceM(center, place);
    return distance > shape.radius * unitM ? undefined : distance;
  }
  const beside = { longitude: center.longitude, latitude: place.latitude };
  if (distanceOfLatitudesM(place.latitude, center.latitude) > (shape.height * unitM) / 2) return undefined;
  return distanceM(place, beside) > (shape.width * unitM) / 2 ? undefined : distanceM(center, place);
}

/** The nearest ones, where only some are wanted and no order is. */
function chosen(found: Near[], { order, count, any }: Query): Near[] {
  const isOrdered = order !== 'none' || (count > 0 && !any);
  const turn = order === 'farthest' ? -1 : 1;
  if (isOrdered) found.sort((one, other) => turn * (one.distanceM - other.distanceM));
  return count === 0 ? found : found.slice(0, count);
}

function shown(found: readonly Near[], query: Query): Reply {
  if (found.length === 0) return EMPTY_ARRAY;
  return array(found.map((near) => nearReply(near, query)));
}

function nearReply(near: Near, { shape, withDistance, withHash, withPlace }: Query): Reply {
  const parts: Reply[] = [bulk(near.member)];
  if (withDistance) parts.push(distanceReply(near.distanceM / shape!.unitM));
  if (withHash) parts.push(integer(near.score));
  if (withPlace) parts.push(placeReply(near.place));
  return parts.length === 1 ? parts[0]! : array(parts);
}

const SHARED = {
  group: 'geo',
  complexity:
    'O(N+log(M)) where N is the number of elements near the area searched, and M the number of all.',
} as const;
const READ = { ...SHARED, ...traits('geo', ['readonly']), keys: READ_KEY } as const;

function readRow(name: string, since: string, arity: number, summary: string, kind: Form['kind']): ReadRow {
  return {
    name,
    since,
    level: 2,
    arity,
    summary,
    ...READ,
    optionsLevel: (args) => searchLevel(args, kind),
    read(view, args, ctx) {
      const { query, found } = search(view, args, { kind, mayStore: false }, ctx);
      return shown(found, query);
    },
  };
}

function writeRow(
  name: string,
  since: string,
  arity: number,
  summary: string,
  kind: Form['kind'],
  keySpecs: WriteRow['keys'],
): WriteRow {
  return {
    name,
    since,
    level: 2,
    arity,
    summary,
    ...SHARED,
    ...traits('geo', ['write', 'denyoom']),
    ...(keySpecs && { keys: keySpecs }),
    optionsLevel: (args) => searchLevel(args, kind),
    mayOnlyRead: (args) => keySpecs?.places(args).every(({ flags }) => flags.includes('RO')) === true,
    write(txn, args, ctx) {
      const { query, found } = search(txn, args, { kind, mayStore: true }, ctx);
      if (query.store === undefined) return shown(found, query);
      const meters = (near: Near): number =>
        followsRedis74(ctx) ? exactDistanceM(query.center!, near.place) : near.distanceM;
      const scored = found.map((near) => ({
        member: near.member,
        score: query.storesDistance ? meters(near) / query.shape!.unitM : near.score,
      }));
      return integer(storeSorted(txn, query.store, scored));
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
const AROUND_PLACE = 'Queries a geospatial index for members within a distance from a coordinate';
const AROUND_MEMBER = 'Queries a geospatial index for members within a distance from a member';
const WITHIN = 'Queries a geospatial index for members inside an area of a box or a circle';

export const geoSearchRows = [
  readRow('geosearch', '6.2.0', -7, `${WITHIN}.`, 'search'),
  writeRow('geosearchstore', '6.2.0', -8, `${WITHIN}, and stores the result.`, 'searchstore', STORE_KEYS),
  writeRow(
    'georadius',
    '3.2.0',
    -6,
    `${AROUND_PLACE}, optionally stores the result.`,
    'radius',
    radiusKeys(6),
  ),
  readRow('georadius_ro', '3.2.10', -6, `${AROUND_PLACE}.`, 'radius'),
  writeRow(
    'georadiusbymember',
    '3.2.0',
    -5,
    `${AROUND_MEMBER}, optionally stores the result.`,
    'member',
    radiusKeys(5),
  ),
  readRow('georadiusbymember_ro', '3.2.10', -5, `${AROUND_MEMBER}.`, 'member'),
] as const;
