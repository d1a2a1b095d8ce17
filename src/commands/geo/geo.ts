/**
 * Basic geospatial commands: GEOADD, GEOPOS, GEODIST and GEOHASH. A geospatial index is a sorted set in which
 * each member's score is the geohash of its position.
 */
import { array, bulk, NULL, NULL_ARRAY, type Reply } from '../../resp/reply.js';
import { decodeSortableScore } from '../../slot/model/key-encoding.js';
import type { ReadContext, View } from '../../slot/model/txn.js';
import { isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type ReadCommand, type WriteCommand } from '../core/command-spec.js';
import { syntaxError } from '../core/errors.js';
import { usesRedis74Behavior } from '../core/feature-levels.js';
import { READ_KEY, UPDATE_KEY } from '../core/key-specs.js';
import { scoreArgument } from '../sorted-sets/score.js';
import { openSortedSet } from '../sorted-sets/sorted-set.js';
import { runZadd, type ZaddOption, type ZaddRequest } from '../sorted-sets/zadd.js';
import { decodeGeohash, encodeGeohash, geohashText, LATITUDE_MAX, LONGITUDE_MAX } from './geohash.js';
import { type Distance, distanceM, type GeoPoint, legacyDistanceM } from './sphere.js';

const READ_SPEC = { group: 'geo', ...flagsAndCategories('geo', ['readonly']), keys: READ_KEY } as const;

/** Parses and validates a longitude and a latitude. */
export function parsePoint(longitude: Buffer, latitude: Buffer): GeoPoint {
  const point = { longitude: scoreArgument(longitude), latitude: scoreArgument(latitude) };
  if (Math.abs(point.longitude) <= LONGITUDE_MAX && Math.abs(point.latitude) <= LATITUDE_MAX) return point;
  const formatted = [point.longitude, point.latitude].map((degrees) =>
    Number.isFinite(degrees) ? degrees.toFixed(6) : String(degrees).replace('Infinity', 'inf'),
  );
  throw new CommandError(`ERR invalid longitude,latitude pair ${formatted.join(',')}`);
}

const METERS_PER_UNIT: readonly (readonly [unit: string, meters: number])[] = [
  ['m', 1],
  ['km', 1000],
  ['ft', 0.3048],
  ['mi', 1609.34],
];

/** Parses a distance unit and returns its length in meters. */
export function parseUnit(arg: Buffer): number {
  const match = METERS_PER_UNIT.find(([unit]) => isKeyword(arg, unit));
  if (match === undefined) {
    throw new CommandError('ERR unsupported unit provided. please use M, KM, FT, MI');
  }
  return match[1];
}

export function distanceFunction(ctx: ReadContext): Distance {
  return usesRedis74Behavior(ctx) ? distanceM : legacyDistanceM;
}

/** Formats a distance with four decimal places, regardless of the unit. */
export function distanceReply(distance: number): Reply {
  return bulk(distance.toFixed(4));
}

export function pointReply({ longitude, latitude }: GeoPoint): Reply {
  return array([degreesReply(longitude), degreesReply(latitude)]);
}

/** Formats a coordinate with up to 17 decimal places, as Redis does. */
function degreesReply(value: number): Reply {
  return { kind: 'double', value, text: value.toFixed(17).replace(/\.?0+$/, '') };
}

const geoadd = {
  name: 'geoadd',
  summary: 'Adds one or more members to a geospatial index. The key is created if it does not exist.',
  since: '3.2.0',
  level: 2,
  group: 'geo',
  complexity: 'O(log(N)) for each item added, where N is the number of elements in the sorted set.',
  arity: -5,
  ...flagsAndCategories('geo', ['write', 'denyoom']),
  keys: UPDATE_KEY,
  validate: (args: Args) => void parseGeoadd(args),
  write: (txn, args) => runZadd(txn, args[1]!, parseGeoadd(args)),
} as const satisfies WriteCommand;

const ADD_OPTIONS: readonly ZaddOption[] = ['nx', 'xx', 'ch'];

function parseGeoadd(args: Args): ZaddRequest {
  const options = new Set<ZaddOption>();
  let at = 2;
  for (; at < args.length; at++) {
    const option = ADD_OPTIONS.find((keyword) => isKeyword(args[at]!, keyword));
    if (option === undefined) break;
    options.add(option);
  }
  const hasBadArity = at === args.length || (args.length - at) % 3 !== 0;
  if (hasBadArity || (options.has('nx') && options.has('xx'))) throw syntaxError();
  const scored = [];
  for (; at < args.length; at += 3) {
    const point = parsePoint(args[at]!, args[at + 1]!);
    scored.push({ member: args[at + 2]!, score: encodeGeohash(point) });
  }
  return { options, scored };
}

/** Returns the position of each member, or undefined for members that do not exist. */
function lookupPoints(view: View, key: Buffer, members: readonly Buffer[]): (GeoPoint | undefined)[] {
  const found = openSortedSet(view, key)?.members.getAll(members);
  return members.map((_, at) => {
    const score = found?.[at];
    return score && decodeGeohash(decodeSortableScore(score));
  });
}

const geopos = {
  name: 'geopos',
  summary: 'Returns the longitude and latitude of members from a geospatial index.',
  since: '3.2.0',
  level: 2,
  complexity: 'O(M*log(N)) with M being the number of members requested.',
  arity: -2,
  ...READ_SPEC,
  read(view, args) {
    const points = lookupPoints(view, args[1]!, args.slice(2));
    return array(points.map((point) => (point === undefined ? NULL_ARRAY : pointReply(point))));
  },
} as const satisfies ReadCommand;

const geohash = {
  name: 'geohash',
  summary: 'Returns members from a geospatial index as geohash strings.',
  since: '3.2.0',
  level: 2,
  complexity: 'O(M*log(N)) with M being the number of members requested.',
  arity: -2,
  ...READ_SPEC,
  read(view, args) {
    const points = lookupPoints(view, args[1]!, args.slice(2));
    return array(points.map((point) => (point === undefined ? NULL : bulk(geohashText(point)))));
  },
} as const satisfies ReadCommand;

const geodist = {
  name: 'geodist',
  summary: 'Returns the distance between two members of a geospatial index.',
  since: '3.2.0',
  level: 2,
  complexity: 'O(log(N))',
  arity: -4,
  ...READ_SPEC,
  validate(args: Args) {
    if (args.length === 5) parseUnit(args[4]!);
    if (args.length > 5) throw syntaxError();
  },
  read(view, args, ctx) {
    const unit = args[4] === undefined ? 1 : parseUnit(args[4]);
    const [a, b] = lookupPoints(view, args[1]!, [args[2]!, args[3]!]);
    return a === undefined || b === undefined ? NULL : distanceReply(distanceFunction(ctx)(a, b) / unit);
  },
} as const satisfies ReadCommand;

export const geoCommands = [geoadd, geopos, geohash, geodist] as const;
