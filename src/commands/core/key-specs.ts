/**
 * Key specs: descriptions of where a command's keys are among its arguments, in the format that Redis'
 * COMMAND INFO reports.
 *
 * Request routing, COMMAND GETKEYS and the generated docs all find keys through these specs. A spec says
 * where the keys begin (at an index or after a keyword), how many follow (up to a given argument, or as many
 * as a count argument says), and how they are accessed. A few commands need a function instead, because their
 * options determine the keys.
 */

/** A command's arguments, with the command name first. */
export type Args = readonly Buffer[];

/**
 * Redis' key flags. `RO` reads, `RW` reads and writes, `OW` overwrites without reading, and `RM` removes. The
 * others describe the logical operation on the value.
 */
export type KeyFlag =
  | 'RO'
  | 'RW'
  | 'OW'
  | 'RM'
  | 'access'
  | 'update'
  | 'insert'
  | 'delete'
  | 'not_key'
  | 'incomplete'
  | 'variable_flags';

export type KeyFlags = readonly KeyFlag[];

export interface KeySpec {
  readonly flags: KeyFlags;
  readonly begin:
    | { readonly type: 'index'; readonly index: number }
    /**
     * The argument after `keyword`. The search begins at `startfrom`; a negative value counts from the end
     * and searches backward.
     */
    | { readonly type: 'keyword'; readonly keyword: string; readonly startfrom: number }
    | { readonly type: 'unknown' };
  readonly find: /** `lastkey` is relative to the first key, or to the end if negative. A `limit` of n means that only the first 1/n of the remaining arguments are keys. */
    | { readonly type: 'range'; readonly lastkey: number; readonly keystep: number; readonly limit: number }
    /** `keynumidx` and `firstkey` are relative to the position that `begin` finds. */
    | {
        readonly type: 'keynum';
        readonly keynumidx: number;
        readonly firstkey: number;
        readonly keystep: number;
      }
    | { readonly type: 'unknown' };
}

export interface KeyPosition {
  /** The index of the key among the arguments. */
  readonly at: number;
  readonly flags: KeyFlags;
}

/** The legacy first key, last key and step that COMMAND reported before key specs existed. */
export interface KeyRange {
  readonly first: number;
  readonly last: number;
  readonly step: number;
}

const NO_RANGE: KeyRange = { first: 0, last: 0, step: 0 };
const UNKNOWN = { type: 'unknown' } as const;

export class KeySpecs {
  /** The index of the key if the command always has exactly one, and 0 otherwise. */
  readonly singleKeyIndex: number;
  readonly range: KeyRange;
  /** True if `range` does not cover all keys (Redis' `movablekeys` flag). */
  readonly movable: boolean;

  /** `findPositions` locates the keys of commands for which the specs are not sufficient. */
  constructor(
    readonly specs: readonly KeySpec[],
    private readonly findPositions?: (args: Args) => readonly KeyPosition[],
  ) {
    const [first] = specs;
    const isSingleKey =
      specs.length === 1 &&
      first!.begin.type === 'index' &&
      first!.find.type === 'range' &&
      first!.find.lastkey === 0;
    this.singleKeyIndex = isSingleKey ? (first!.begin as { index: number }).index : 0;
    const { range, movable } = legacyRange(specs);
    this.range = range;
    this.movable = movable;
  }

  /**
   * Returns the keys in `args`, in spec order. Returns none if the arguments are malformed; the command's own
   * validation reports the error.
   */
  extract(args: Args): readonly Buffer[] {
    if (this.singleKeyIndex !== 0 && this.singleKeyIndex < args.length) return [args[this.singleKeyIndex]!];
    if (this.specs.length !== 1 || this.findPositions !== undefined)
      return this.positions(args).map(({ at }) => args[at]!);
    const { first, count, step } = locateKeys(this.specs[0]!, args);
    const found = new Array<Buffer>(count);
    for (let at = 0; at < count; at++) found[at] = args[first + at * step]!;
    return found;
  }

  positions(args: Args): readonly KeyPosition[] {
    return this.findPositions === undefined ? positionsFromSpecs(this.specs, args) : this.findPositions(args);
  }
}

export function positionsFromSpecs(specs: readonly KeySpec[], args: Args): readonly KeyPosition[] {
  // `flatMap` is much slower than these loops.
  const positions: KeyPosition[] = [];
  for (const spec of specs) {
    const { first, count, step } = locateKeys(spec, args);
    for (let at = 0; at < count; at++) positions.push({ at: first + at * step, flags: spec.flags });
  }
  return positions;
}

const NO_KEYS = { first: 0, count: 0, step: 1 };

function locateKeys({ begin, find }: KeySpec, args: Args): typeof NO_KEYS {
  const start = findStart(begin, args);
  if (start === undefined || find.type === 'unknown') return NO_KEYS;
  let first = start;
  let last: number;
  if (find.type === 'keynum') {
    const count = parseKeyCount(args[start + find.keynumidx]);
    first = start + find.firstkey;
    last = first + (count - 1) * find.keystep;
    if (count === 0 || last >= args.length) return NO_KEYS;
  } else if (find.lastkey >= 0) {
    last = first + find.lastkey;
  } else {
    const remaining = args.length - first;
    last = first + (find.limit > 1 ? Math.floor(remaining / find.limit) : remaining) + find.lastkey;
  }
  const count = 1 + Math.floor((Math.min(last, args.length - 1) - first) / find.keystep);
  return { first, count: Math.max(0, count), step: find.keystep };
}

function findStart(begin: KeySpec['begin'], args: Args): number | undefined {
  if (begin.type === 'index') return begin.index;
  if (begin.type === 'unknown') return undefined;
  const { keyword, startfrom } = begin;
  const step = startfrom > 0 ? 1 : -1;
  for (
    let at = startfrom > 0 ? startfrom : args.length + startfrom;
    at >= 1 && at < args.length;
    at += step
  ) {
    if (args[at]!.toString('latin1').toUpperCase() === keyword) return at + 1;
  }
  return undefined;
}

/** Parses a key count. Returns 0, meaning no keys, if the argument is not a valid count. */
function parseKeyCount(argument: Buffer | undefined): number {
  const text = argument === undefined || argument.length > 9 ? '' : argument.toString('latin1');
  return /^[1-9]\d*$/.test(text) ? Number(text) : 0;
}

/** Derives the legacy key range from the specs as Redis does, merging contiguous ranges. */
function legacyRange(specs: readonly KeySpec[]): { readonly range: KeyRange; readonly movable: boolean } {
  let range = NO_RANGE;
  let movable = false;
  for (const { begin, find } of specs) {
    const isContiguous = range.first === 0 || (range.last === startIndex(begin) - 1 && range.step === 1);
    if (begin.type !== 'index' || find.type !== 'range' || !isContiguous) {
      movable = true;
      continue;
    }
    const last = find.lastkey < 0 ? find.lastkey : begin.index + find.lastkey;
    range = { first: range.first || begin.index, last, step: find.keystep };
  }
  return { range, movable };
}

function startIndex(begin: KeySpec['begin']): number {
  return begin.type === 'index' ? begin.index : Number.NaN;
}

/** Returns a spec for the single key at `index`. */
export function keyAt(index: number, ...flags: KeyFlags): KeySpec {
  return keysBetween(index, 0, ...flags);
}

/**
 * Returns a spec for the keys from `index` through `index + lastkey`. A negative `lastkey` counts from the
 * end.
 */
export function keysBetween(index: number, lastkey: number, ...flags: KeyFlags): KeySpec {
  return {
    flags,
    begin: { type: 'index', index },
    find: { type: 'range', lastkey, keystep: 1, limit: 0 },
  };
}

/** Returns a spec for the keys from `index` through the last argument. */
export function keysFrom(index: number, ...flags: KeyFlags): KeySpec {
  return keysBetween(index, -1, ...flags);
}

/** Returns a spec for alternating keys and values, starting at `index`. */
export function keysInPairs(index: number, ...flags: KeyFlags): KeySpec {
  return {
    flags,
    begin: { type: 'index', index },
    find: { type: 'range', lastkey: -1, keystep: 2, limit: 0 },
  };
}

/**
 * Returns a spec for a count at `index` followed by that many keys. With a `keystep` of 2, each key is
 * followed by a value.
 */
export function countedKeys(index: number, flags: KeyFlags, keystep = 1): KeySpec {
  return {
    flags,
    begin: { type: 'index', index },
    find: { type: 'keynum', keynumidx: 0, firstkey: 1, keystep },
  };
}

/** Returns a spec for the key after `keyword`, which must be in upper case. */
export function keyAfter(keyword: string, startfrom: number, ...flags: KeyFlags): KeySpec {
  return {
    flags,
    begin: { type: 'keyword', keyword, startfrom },
    find: { type: 'range', lastkey: 0, keystep: 1, limit: 0 },
  };
}

/** Returns a spec for the STREAMS clause, which lists keys followed by the same number of IDs. */
export function streamKeys(startfrom: number): KeySpec {
  return {
    flags: ['RO', 'access'],
    begin: { type: 'keyword', keyword: 'STREAMS', startfrom },
    find: { type: 'range', lastkey: -1, keystep: 1, limit: 2 },
  };
}

/** Returns a spec for keys whose positions only the command itself can determine. */
export function unknownKeys(...flags: KeyFlags): KeySpec {
  return { flags, begin: UNKNOWN, find: UNKNOWN };
}

export function keys(...specs: readonly KeySpec[]): KeySpecs {
  return new KeySpecs(specs);
}

/** Common specs for commands with a single key, named after the type of access. This one reads the value. */
export const READ_KEY = keys(keyAt(1, 'RO', 'access'));
/** Reads only metadata, such as existence, type or size, and not the value itself. */
export const INSPECT_KEY = keys(keyAt(1, 'RO'));
export const INSERT_KEY = keys(keyAt(1, 'RW', 'insert'));
export const UPDATE_KEY = keys(keyAt(1, 'RW', 'update'));
export const DELETE_KEY = keys(keyAt(1, 'RW', 'delete'));
/** Updates the value and also returns data from it. */
export const READ_UPDATE_KEY = keys(keyAt(1, 'RW', 'access', 'update'));
export const READ_DELETE_KEY = keys(keyAt(1, 'RW', 'access', 'delete'));
export const CREATE_KEY = keys(keyAt(1, 'OW', 'insert'));
export const REPLACE_KEY = keys(keyAt(1, 'OW', 'update'));

/** Returns specs for a single key whose flags depend on the arguments. */
export function keyByOption(index: number, flagsFor: (args: Args) => KeyFlags): KeySpecs {
  const spec = keyAt(index, 'RW', 'access', 'update', 'variable_flags');
  return new KeySpecs([spec], (args) => [{ at: index, flags: flagsFor(args) }]);
}
