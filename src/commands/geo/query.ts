/**
 * Parses the arguments of GEOSEARCH, GEOSEARCHSTORE and the older GEORADIUS commands. Options can appear in
 * any order, and some are mutually exclusive.
 *
 * Like Redis, these commands look up the key before they parse the options. That order determines which error
 * is reported, and it is needed because the center can be a member of the set.
 */

import { decodeSortableScore } from '../../slot/model/key-encoding.js';
import type { Sorted } from '../../slot/model/txn.js';
import { integerArgument, isKeyword } from '../core/arguments.js';
import { type Args, CommandError } from '../core/command-spec.js';
import { syntaxError } from '../core/errors.js';
import { scoreArgument } from '../sorted-sets/score.js';
import { parsePoint, parseUnit } from './geo.js';
import { decodeGeohash } from './geohash.js';
import { polygonCentroid } from './polygon.js';
import type { GeoPoint } from './sphere.js';

/** The area to search. Lengths are in the client's unit, and `unitM` is the length of that unit in meters. */
export type GeoShape =
  | { readonly kind: 'polygon'; readonly vertices: readonly GeoPoint[]; readonly unitM: 1 }
  | { readonly kind: 'circle'; readonly radius: number; readonly unitM: number }
  | { readonly kind: 'box'; readonly width: number; readonly height: number; readonly unitM: number };

export interface GeoQuery {
  center?: GeoPoint;
  /** True if FROMMEMBER was given. `center` is still undefined if the key does not exist. */
  isFromMember: boolean;
  shape?: GeoShape;
  withDistance: boolean;
  withHash: boolean;
  withCoordinates: boolean;
  order: 'none' | 'nearest' | 'farthest';
  /** The maximum number of results, or 0 for no limit. */
  count: number;
  any: boolean;
  store?: Buffer;
  storesDistance: boolean;
}

/**
 * The syntax variant of a search command. The GEORADIUS commands take the center and radius as positional
 * arguments, and accept STORE unless they are the read-only variants.
 */
export interface SearchForm {
  readonly kind: 'radius' | 'member' | 'search' | 'searchstore';
  readonly mayStore: boolean;
}

/**
 * Parses and validates a query. `set` is the sorted set to search, or undefined if the key does not exist.
 */
export function parseGeoQuery(args: Args, form: SearchForm, set: Sorted | undefined): GeoQuery {
  const query = parseArguments(args, form, set);
  checkQuery(args, form, query);
  return query;
}

function parseArguments(args: Args, form: SearchForm, set: Sorted | undefined): GeoQuery {
  const query: GeoQuery = {
    isFromMember: false,
    withDistance: false,
    withHash: false,
    withCoordinates: false,
    order: 'none',
    count: 0,
    any: false,
    storesDistance: false,
  };
  let at = parsePositionalArguments(args, form, set, query);
  while (at < args.length) {
    const consumed = parseFlag(args[at]!, query)
      ? 1
      : parseCountOrStore(args, at, form, query) || parseCenterOrShape(args, at, form, set, query);
    if (consumed === 0) throw syntaxError();
    at += consumed;
  }
  return query;
}

/** Parses the positional arguments into `query`. Returns the index of the first option. */
function parsePositionalArguments(
  args: Args,
  { kind }: SearchForm,
  set: Sorted | undefined,
  query: GeoQuery,
): number {
  switch (kind) {
    case 'radius':
      query.center = parsePoint(args[2]!, args[3]!);
      query.shape = parseCircle(args[4]!, args[5]!);
      return 6;
    case 'member':
      if (set !== undefined) {
        query.center = lookupMemberPoint(set, args[2]!);
        query.shape = parseCircle(args[3]!, args[4]!);
      }
      return 5;
    case 'search':
      return 2;
    case 'searchstore':
      query.store = args[1]!;
      return 3;
  }
}

function lookupMemberPoint(set: Sorted, member: Buffer): GeoPoint {
  const score = set.members.get(member);
  if (score === undefined) throw new CommandError('ERR could not decode requested zset member');
  return decodeGeohash(decodeSortableScore(score));
}

function parseCircle(radius: Buffer, unit: Buffer): GeoShape {
  const distance = scoreArgument(radius, 'ERR need numeric radius');
  if (distance < 0) throw new CommandError('ERR radius cannot be negative');
  return { kind: 'circle', radius: distance, unitM: parseUnit(unit) };
}

function parseBox(width: Buffer, height: Buffer, unit: Buffer): GeoShape {
  const parsedWidth = scoreArgument(width, 'ERR need numeric width');
  const parsedHeight = scoreArgument(height, 'ERR need numeric height');
  if (parsedWidth < 0 || parsedHeight < 0) throw new CommandError('ERR height or width cannot be negative');
  return { kind: 'box', width: parsedWidth, height: parsedHeight, unitM: parseUnit(unit) };
}

/** Parses the number of vertices and their coordinates. */
function parsePolygonVertices(args: Args, at: number): readonly GeoPoint[] {
  const count = Number(integerArgument(args[at]!, 'ERR invalid number of vertices'));
  if (count < 3 || at + 2 * count >= args.length)
    throw new CommandError('ERR GEOSEARCH BYPOLYGON must have at least 3 vertices');
  return Array.from({ length: count }, (_, i) => parsePoint(args[at + 1 + 2 * i]!, args[at + 2 + 2 * i]!));
}

/**
 * Returns the feature level that the options of GEOSEARCH or GEOSEARCHSTORE require. The options have not
 * been validated yet.
 */
export function searchFeatureLevel(args: Args, kind: SearchForm['kind']): number {
  if (kind !== 'search' && kind !== 'searchstore') return 2;
  for (let at = kind === 'search' ? 2 : 3; at < args.length; at++) {
    if (isKeyword(args[at]!, 'bypolygon')) return 7;
    if (isKeyword(args[at]!, 'frommember')) at++;
  }
  return 2;
}

function parseFlag(keyword: Buffer, query: GeoQuery): boolean {
  if (isKeyword(keyword, 'withdist')) query.withDistance = true;
  else if (isKeyword(keyword, 'withhash')) query.withHash = true;
  else if (isKeyword(keyword, 'withcoord')) query.withCoordinates = true;
  else if (isKeyword(keyword, 'any')) query.any = true;
  else if (isKeyword(keyword, 'asc')) query.order = 'nearest';
  else if (isKeyword(keyword, 'desc')) query.order = 'farthest';
  else return false;
  return true;
}

/**
 * Parses a COUNT, STORE or STOREDIST option. Returns the number of arguments consumed, or 0 if none matches.
 */
function parseCountOrStore(args: Args, at: number, { kind, mayStore }: SearchForm, query: GeoQuery): number {
  const keyword = args[at]!;
  const value = args[at + 1];
  if (kind === 'searchstore' && isKeyword(keyword, 'storedist')) {
    query.storesDistance = true;
    return 1;
  }
  if (value === undefined) return 0;
  if (isKeyword(keyword, 'count')) {
    query.count = Number(integerArgument(value));
    if (query.count <= 0) throw new CommandError('ERR COUNT must be > 0');
    return 2;
  }
  const storesDistance = isKeyword(keyword, 'storedist');
  if (!mayStore || kind === 'searchstore' || !(storesDistance || isKeyword(keyword, 'store'))) return 0;
  query.store = value;
  query.storesDistance = storesDistance;
  return 2;
}

/**
 * Parses a FROM... or BY... option of GEOSEARCH. Returns the number of arguments consumed, or 0 if none
 * matches.
 */
function parseCenterOrShape(
  args: Args,
  at: number,
  { kind }: SearchForm,
  set: Sorted | undefined,
  query: GeoQuery,
): number {
  if (kind !== 'search' && kind !== 'searchstore') return 0;
  const [keyword, first, second, third] = args.slice(at, at + 4);
  const source = centerSource(query);
  if (query.shape?.kind === 'polygon') return 0;
  if (
    isKeyword(keyword!, 'bypolygon') &&
    second !== undefined &&
    source === undefined &&
    query.shape === undefined
  ) {
    const vertices = parsePolygonVertices(args, at + 1);
    query.shape = { kind: 'polygon', vertices, unitM: 1 };
    query.center = polygonCentroid(vertices);
    return 2 + 2 * vertices.length;
  }
  if (isKeyword(keyword!, 'frommember') && first !== undefined && source !== 'place') {
    query.isFromMember = true;
    if (set !== undefined) query.center = lookupMemberPoint(set, first);
    return 2;
  }
  if (second === undefined) return 0;
  if (isKeyword(keyword!, 'fromlonlat') && source !== 'member') {
    query.center = parsePoint(first!, second);
    return 3;
  }
  if (isKeyword(keyword!, 'byradius') && query.shape?.kind !== 'box') {
    query.shape = parseCircle(first!, second);
    return 3;
  }
  if (third === undefined || !isKeyword(keyword!, 'bybox') || query.shape?.kind === 'circle') return 0;
  query.shape = parseBox(first!, second, third);
  return 4;
}

function centerSource({ isFromMember, center }: GeoQuery): 'member' | 'place' | undefined {
  if (isFromMember) return 'member';
  return center === undefined ? undefined : 'place';
}

function checkQuery(args: Args, { kind }: SearchForm, query: GeoQuery): void {
  if (query.store !== undefined && (query.withDistance || query.withHash || query.withCoordinates)) {
    const name = kind === 'searchstore' ? 'GEOSEARCHSTORE' : 'STORE option in GEORADIUS';
    throw new CommandError(`ERR ${name} is not compatible with WITHDIST, WITHHASH and WITHCOORD options`);
  }
  const isSearch = kind === 'search' || kind === 'searchstore';
  const name = args[0]!.toString('latin1');
  if (isSearch && centerSource(query) === undefined) {
    throw new CommandError(`ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for ${name}`);
  }
  if (isSearch && query.shape === undefined) {
    throw new CommandError(`ERR exactly one of BYRADIUS and BYBOX can be specified for ${name}`);
  }
  if (query.any && query.count === 0) throw new CommandError('ERR the ANY argument requires COUNT argument');
}
