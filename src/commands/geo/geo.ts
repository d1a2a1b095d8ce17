/**
 * Places in a sorted set, by their geohash as score: GEOADD, GEOPOS, GEODIST, GEOHASH.
 */
import { array, bulk, NULL, NULL_ARRAY, type Reply } from '../../resp/reply.js';
import { scoreOfSortKey } from '../../slot/model/key-encoding.js';
import type { ReadContext, View } from '../../slot/model/txn.js';
import { isWord } from '../core/arguments.js';
import { traits } from '../core/command-flags.js';
import { type Args, CommandError, type ReadRow, type WriteRow } from '../core/command-spec.js';
import { syntaxError } from '../core/errors.js';
import { followsRedis74 } from '../core/feature-levels.js';
import { READ_KEY, UPDATE_KEY } from '../core/key-specs.js';
import { scoreArgument } from '../sorted-sets/score.js';
import { sortedAt } from '../sorted-sets/sorted-set.js';
import { type Addition, addScored, type Option } from '../sorted-sets/zadd.js';
import { geohashText, LATITUDE_MAX, LONGITUDE_MAX, placeOfScore, scoreOfPlace } from './geohash.js';
import { type Distance, distanceM, legacyDistanceM, type Place } from './sphere.js';

const READ = { group: 'geo', ...traits('geo', ['readonly']), keys: READ_KEY } as const;

/** `longitude latitude` */
export function placeArgument(longitude: Buffer, latitude: Buffer): Place {
  const place = { longitude: scoreArgument(longitude), latitude: scoreArgument(latitude) };
  if (Math.abs(place.longitude) <= LONGITUDE_MAX && Math.abs(place.latitude) <= LATITUDE_MAX) return place;
  const shown = [place.longitude, place.latitude].map((degrees) =>
    Number.isFinite(degrees) ? degrees.toFixed(6) : String(degrees).replace('Infinity', 'inf'),
  );
  throw new CommandError(`ERR invalid longitude,latitude pair ${shown.join(',')}`);
}

const METERS: readonly (readonly [unit: string, meters: number])[] = [
  ['m', 1],
  ['km', 1000],
  ['ft', 0.3048],
  ['mi', 1609.34],
];

/** The unit's length in meters. */
export function unitArgument(word: Buffer): number {
  const named = METERS.find(([unit]) => isWord(word, unit));
  if (named === undefined) {
    throw new CommandError('ERR unsupported unit provided. please use M, KM, FT, MI');
  }
  return named[1];
}

export function distanceFor(ctx: ReadContext): Distance {
  return followsRedis74(ctx) ? distanceM : legacyDistanceM;
}

/** Four digits after the point say enough, whatever the unit. */
export function distanceReply(distance: number): Reply {
  return bulk(distance.toFixed(4));
}

export function placeReply({ longitude, latitude }: Place): Reply {
  return array([degreesReply(longitude), degreesReply(latitude)]);
}

/** With 17 digits after the point, as Redis prints it. */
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
  ...traits('geo', ['write', 'denyoom']),
  keys: UPDATE_KEY,
  validate: (args: Args) => void placesToAdd(args),
  write: (txn, args) => addScored(txn, args[1]!, placesToAdd(args)),
} as const satisfies WriteRow;

const ADD_OPTIONS: readonly Option[] = ['nx', 'xx', 'ch'];

function placesToAdd(args: Args): Addition {
  const options = new Set<Option>();
  let at = 2;
  for (; at < args.length; at++) {
    const option = ADD_OPTIONS.find((word) => isWord(args[at]!, word));
    if (option === undefined) break;
    options.add(option);
  }
  const isOdd = at === args.length || (args.length - at) % 3 !== 0;
  if (isOdd || (options.has('nx') && options.has('xx'))) throw syntaxError();
  const scored = [];
  for (; at < args.length; at += 3) {
    const place = placeArgument(args[at]!, args[at + 1]!);
    scored.push({ member: args[at + 2]!, score: scoreOfPlace(place) });
  }
  return { options, scored };
}

/** undefined for members that aren't there. */
function placesOf(view: View, key: Buffer, members: readonly Buffer[]): (Place | undefined)[] {
  const found = sortedAt(view, key)?.members.getAll(members);
  return members.map((_, at) => {
    const score = found?.[at];
    return score && placeOfScore(scoreOfSortKey(score));
  });
}

const geopos = {
  name: 'geopos',
  summary: 'Returns the longitude and latitude of members from a geospatial index.',
  since: '3.2.0',
  level: 2,
  complexity: 'O(M*log(N)) with M being the number of members requested.',
  arity: -2,
  ...READ,
  read(view, args) {
    const places = placesOf(view, args[1]!, args.slice(2));
    return array(places.map((place) => (place === undefined ? NULL_ARRAY : placeReply(place))));
  },
} as const satisfies ReadRow;

const geohash = {
  name: 'geohash',
  summary: 'Returns members from a geospatial index as geohash strings.',
  since: '3.2.0',
  level: 2,
  complexity: 'O(M*log(N)) with M being the number of members requested.',
  arity: -2,
  ...READ,
  read(view, args) {
    const places = placesOf(view, args[1]!, args.slice(2));
    return array(places.map((place) => (place === undefined ? NULL : bulk(geohashText(place)))));
  },
} as const satisfies ReadRow;

const geodist = {
  name: 'geodist',
  summary: 'Returns the distance between two members of a geospatial index.',
  since: '3.2.0',
  level: 2,
  complexity: 'O(log(N))',
  arity: -4,
  ...READ,
  validate(args: Args) {
    if (args.length === 5) unitArgument(args[4]!);
    if (args.length > 5) throw syntaxError();
  },
  read(view, args, ctx) {
    const unit = args[4] === undefined ? 1 : unitArgument(args[4]);
    const [one, other] = placesOf(view, args[1]!, [args[2]!, args[3]!]);
    return one === undefined || other === undefined
      ? NULL
      : distanceReply(distanceFor(ctx)(one, other) / unit);
  },
} as const satisfies ReadRow;

export const geoRows = [geoadd, geopos, geohash, geodist] as const;
