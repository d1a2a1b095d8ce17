/**
 * What GEOSEARCH and its older names are asked: options, in any order, some of which exclude others.
 *
 * Redis looks at the key before it reads the options, and so does this: which mistake is told depends on it, and a center may be a member.
 */

import { scoreOfSortKey } from '../../slot/model/key-encoding.js';
import type { Sorted } from '../../slot/model/txn.js';
import { integerArgument, isWord } from '../core/arguments.js';
import { type Args, CommandError } from '../core/command-spec.js';
import { syntaxError } from '../core/errors.js';
import { scoreArgument } from '../sorted-sets/score.js';
import { placeArgument, unitArgument } from './geo.js';
import { placeOfScore } from './geohash.js';
import { polygonCentroid } from './polygon.js';
import type { Place } from './sphere.js';

/** In the unit given; `unitM` is its length. */
export type Shape =
  | { readonly kind: 'polygon'; readonly vertices: readonly Place[]; readonly unitM: 1 }
  | { readonly kind: 'circle'; readonly radius: number; readonly unitM: number }
  | { readonly kind: 'box'; readonly width: number; readonly height: number; readonly unitM: number };

export interface Query {
  center?: Place;
  /** Where the center would be a member of a set that isn't there. */
  hasCenter: boolean;
  shape?: Shape;
  withDistance: boolean;
  withHash: boolean;
  withPlace: boolean;
  order: 'none' | 'nearest' | 'farthest';
  /** 0: all. */
  count: number;
  any: boolean;
  store?: Buffer;
  storesDistance: boolean;
}

/** The older names have center and radius at fixed places, and may store where they don't only read. */
export interface Form {
  readonly kind: 'radius' | 'member' | 'search' | 'searchstore';
  readonly mayStore: boolean;
}

/** `set`: what is searched; undefined where there is none. */
export function queryOf(args: Args, form: Form, set: Sorted | undefined): Query {
  const query = readQuery(args, form, set);
  checkQuery(args, form, query);
  return query;
}

function readQuery(args: Args, form: Form, set: Sorted | undefined): Query {
  const query: Query = {
    hasCenter: false,
    withDistance: false,
    withHash: false,
    withPlace: false,
    order: 'none',
    count: 0,
    any: false,
    storesDistance: false,
  };
  let at = fixedArguments(args, form, set, query);
  while (at < args.length) {
    const used = flag(args[at]!, query)
      ? 1
      : valued(args, at, form, query) || searched(args, at, form, set, query);
    if (used === 0) throw syntaxError();
    at += used;
  }
  return query;
}

/** Answers where the options begin. */
function fixedArguments(args: Args, { kind }: Form, set: Sorted | undefined, query: Query): number {
  switch (kind) {
    case 'radius':
      query.center = placeArgument(args[2]!, args[3]!);
      query.shape = circle(args[4]!, args[5]!);
      return 6;
    case 'member':
      if (set !== undefined) {
        query.center = placeOfMember(set, args[2]!);
        query.shape = circle(args[3]!, args[4]!);
      }
      return 5;
    case 'search':
      return 2;
    case 'searchstore':
      query.store = args[1]!;
      return 3;
  }
}

function placeOfMember(set: Sorted, member: Buffer): Place {
  const score = set.members.get(member);
  if (score === undefined) throw new CommandError('ERR could not decode requested zset member');
  return placeOfScore(scoreOfSortKey(score));
}

function circle(radius: Buffer, unit: Buffer): Shape {
  const distance = scoreArgument(radius, 'ERR need numeric radius');
  if (distance < 0) throw new CommandError('ERR radius cannot be negative');
  return { kind: 'circle', radius: distance, unitM: unitArgument(unit) };
}

function box(width: Buffer, height: Buffer, unit: Buffer): Shape {
  const across = scoreArgument(width, 'ERR need numeric width');
  const up = scoreArgument(height, 'ERR need numeric height');
  if (across < 0 || up < 0) throw new CommandError('ERR height or width cannot be negative');
  return { kind: 'box', width: across, height: up, unitM: unitArgument(unit) };
}

/** Parses the number of vertices and their coordinates. */
function polygonVertices(args: Args, at: number): readonly Place[] {
  const count = Number(integerArgument(args[at]!, 'ERR invalid number of vertices'));
  if (count < 3 || at + 2 * count >= args.length)
    throw new CommandError('ERR GEOSEARCH BYPOLYGON must have at least 3 vertices');
  return Array.from({ length: count }, (_, i) => placeArgument(args[at + 1 + 2 * i]!, args[at + 2 + 2 * i]!));
}

/** The feature level that the options of GEOSEARCH or GEOSEARCHSTORE need. They are not validated yet. */
export function searchLevel(args: Args, kind: Form['kind']): number {
  if (kind !== 'search' && kind !== 'searchstore') return 2;
  for (let at = kind === 'search' ? 2 : 3; at < args.length; at++) {
    if (isWord(args[at]!, 'bypolygon')) return 7;
    if (isWord(args[at]!, 'frommember')) at++;
  }
  return 2;
}

function flag(word: Buffer, query: Query): boolean {
  if (isWord(word, 'withdist')) query.withDistance = true;
  else if (isWord(word, 'withhash')) query.withHash = true;
  else if (isWord(word, 'withcoord')) query.withPlace = true;
  else if (isWord(word, 'any')) query.any = true;
  else if (isWord(word, 'asc')) query.order = 'nearest';
  else if (isWord(word, 'desc')) query.order = 'farthest';
  else return false;
  return true;
}

/** COUNT and STORE. Answers how many arguments were taken. */
function valued(args: Args, at: number, { kind, mayStore }: Form, query: Query): number {
  const word = args[at]!;
  const value = args[at + 1];
  if (kind === 'searchstore' && isWord(word, 'storedist')) {
    query.storesDistance = true;
    return 1;
  }
  if (value === undefined) return 0;
  if (isWord(word, 'count')) {
    query.count = Number(integerArgument(value));
    if (query.count <= 0) throw new CommandError('ERR COUNT must be > 0');
    return 2;
  }
  const storesDistance = isWord(word, 'storedist');
  if (!mayStore || kind === 'searchstore' || !(storesDistance || isWord(word, 'store'))) return 0;
  query.store = value;
  query.storesDistance = storesDistance;
  return 2;
}

/** FROM and BY, of GEOSEARCH. Answers how many arguments were taken. */
function searched(args: Args, at: number, { kind }: Form, set: Sorted | undefined, query: Query): number {
  if (kind !== 'search' && kind !== 'searchstore') return 0;
  const [word, first, second, third] = args.slice(at, at + 4);
  const from = centerGiven(query);
  if (query.shape?.kind === 'polygon') return 0;
  if (isWord(word!, 'bypolygon') && second !== undefined && from === undefined && query.shape === undefined) {
    const vertices = polygonVertices(args, at + 1);
    query.shape = { kind: 'polygon', vertices, unitM: 1 };
    query.center = polygonCentroid(vertices);
    return 2 + 2 * vertices.length;
  }
  if (isWord(word!, 'frommember') && first !== undefined && from !== 'place') {
    query.hasCenter = true;
    if (set !== undefined) query.center = placeOfMember(set, first);
    return 2;
  }
  if (second === undefined) return 0;
  if (isWord(word!, 'fromlonlat') && from !== 'member') {
    query.center = placeArgument(first!, second);
    return 3;
  }
  if (isWord(word!, 'byradius') && query.shape?.kind !== 'box') {
    query.shape = circle(first!, second);
    return 3;
  }
  if (third === undefined || !isWord(word!, 'bybox') || query.shape?.kind === 'circle') return 0;
  query.shape = box(first!, second, third);
  return 4;
}

function centerGiven({ hasCenter, center }: Query): 'member' | 'place' | undefined {
  if (hasCenter) return 'member';
  return center === undefined ? undefined : 'place';
}

function checkQuery(args: Args, { kind }: Form, query: Query): void {
  if (query.store !== undefined && (query.withDistance || query.withHash || query.withPlace)) {
    const name = kind === 'searchstore' ? 'GEOSEARCHSTORE' : 'STORE option in GEORADIUS';
    throw new CommandError(`ERR ${name} is not compatible with WITHDIST, WITHHASH and WITHCOORD options`);
  }
  const isSearch = kind === 'search' || kind === 'searchstore';
  const name = args[0]!.toString('latin1');
  if (isSearch && centerGiven(query) === undefined) {
    throw new CommandError(`ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for ${name}`);
  }
  if (isSearch && query.shape === undefined) {
    throw new CommandError(`ERR exactly one of BYRADIUS and BYBOX can be specified for ${name}`);
  }
  if (query.any && query.count === 0) throw new CommandError('ERR the ANY argument requires COUNT argument');
}
