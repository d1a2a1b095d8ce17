/**
 * Where a command's keys stand among its arguments, in Redis' own words: the key specs that COMMAND INFO tells.
 *
 * Everybody who wants to know a command's keys asks here: the gate for the whole road of a request, COMMAND GETKEYS, the docs.
 * A spec says where the keys begin (at an index, or after a keyword), how many follow (to an argument, or as many as a count
 * among the arguments says), and what is done to them. A few commands need a function, because an option decides.
 */

/** argv, with the command's name first. */
export type Args = readonly Buffer[];

/** `RO` reads, `RW` reads and writes, `OW` overwrites unseen, `RM` removes; the others say what becomes of the value. */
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
    /** The argument after the keyword, looked for from `startfrom` on; a negative one counts from the end, and goes backwards. */
    | { readonly type: 'keyword'; readonly keyword: string; readonly startfrom: number }
    | { readonly type: 'unknown' };
  readonly find: /** `lastkey` counts from the first key, a negative one from the end. `limit` n: only the first nth of what is left holds keys. */
    | { readonly type: 'range'; readonly lastkey: number; readonly keystep: number; readonly limit: number }
    /** Both numbers count from where the spec begins. */
    | {
        readonly type: 'keynum';
        readonly keynumidx: number;
        readonly firstkey: number;
        readonly keystep: number;
      }
    | { readonly type: 'unknown' };
}

export interface KeyPosition {
  /** Among the arguments. */
  readonly at: number;
  readonly flags: KeyFlags;
}

/** What COMMAND told before there were specs. */
export interface KeyRange {
  readonly first: number;
  readonly last: number;
  readonly step: number;
}

const NO_RANGE: KeyRange = { first: 0, last: 0, step: 0 };
const UNKNOWN = { type: 'unknown' } as const;

export class KeySpecs {
  /** The only key of a command that always has one; 0 where the count may differ. */
  readonly singleKeyIndex: number;
  readonly range: KeyRange;
  /** The range doesn't tell all keys. */
  readonly movable: boolean;

  /** `findPositions`: finds the keys of commands whose specs don't say enough. */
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

  /** In the order of the specs. None where the arguments make no sense: the command's own checks say why. */
  extract(args: Args): readonly Buffer[] {
    if (this.singleKeyIndex !== 0) return [args[this.singleKeyIndex]!];
    return this.positions(args).map(({ at }) => args[at]!);
  }

  positions(args: Args): readonly KeyPosition[] {
    return this.findPositions === undefined ? positionsFromSpecs(this.specs, args) : this.findPositions(args);
  }
}

export function positionsFromSpecs(specs: readonly KeySpec[], args: Args): readonly KeyPosition[] {
  return specs.flatMap((spec) => positionsFromSpec(spec, args));
}

function positionsFromSpec({ begin, find, flags }: KeySpec, args: Args): KeyPosition[] {
  const start = findStart(begin, args);
  if (start === undefined || find.type === 'unknown') return [];
  let first = start;
  let last: number;
  if (find.type === 'keynum') {
    const count = parseKeyCount(args[start + find.keynumidx]);
    first = start + find.firstkey;
    last = first + (count - 1) * find.keystep;
    if (count === 0 || last >= args.length) return [];
  } else if (find.lastkey >= 0) {
    last = first + find.lastkey;
  } else {
    const remaining = args.length - first;
    last = first + (find.limit > 1 ? Math.floor(remaining / find.limit) : remaining) + find.lastkey;
  }
  const positions: KeyPosition[] = [];
  for (let at = first; at <= last && at < args.length; at += find.keystep) positions.push({ at, flags });
  return positions;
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

/** 0 where it is no count; then there are no keys either. */
function parseKeyCount(argument: Buffer | undefined): number {
  const text = argument === undefined || argument.length > 9 ? '' : argument.toString('latin1');
  return /^[1-9]\d*$/.test(text) ? Number(text) : 0;
}

/** As Redis draws it from the specs: ranges that follow each other without a gap are one. */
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

/** The argument at `index`. */
export function keyAt(index: number, ...flags: KeyFlags): KeySpec {
  return keysBetween(index, 0, ...flags);
}

/** From the argument at `index` to the `lastkey`th after it. */
export function keysBetween(index: number, lastkey: number, ...flags: KeyFlags): KeySpec {
  return {
    flags,
    begin: { type: 'index', index },
    find: { type: 'range', lastkey, keystep: 1, limit: 0 },
  };
}

/** From the argument at `index` to the end. */
export function keysFrom(index: number, ...flags: KeyFlags): KeySpec {
  return keysBetween(index, -1, ...flags);
}

/** key value key value ... */
export function keysInPairs(index: number, ...flags: KeyFlags): KeySpec {
  return {
    flags,
    begin: { type: 'index', index },
    find: { type: 'range', lastkey: -1, keystep: 2, limit: 0 },
  };
}

/** A count at `index`, then so many keys; `keystep` 2: each with a value. */
export function countedKeys(index: number, flags: KeyFlags, keystep = 1): KeySpec {
  return {
    flags,
    begin: { type: 'index', index },
    find: { type: 'keynum', keynumidx: 0, firstkey: 1, keystep },
  };
}

/** The argument after a keyword (in capitals). */
export function keyAfter(keyword: string, startfrom: number, ...flags: KeyFlags): KeySpec {
  return {
    flags,
    begin: { type: 'keyword', keyword, startfrom },
    find: { type: 'range', lastkey: 0, keystep: 1, limit: 0 },
  };
}

/** After STREAMS come keys, and as many ids. */
export function streamKeys(startfrom: number): KeySpec {
  return {
    flags: ['RO', 'access'],
    begin: { type: 'keyword', keyword: 'STREAMS', startfrom },
    find: { type: 'range', lastkey: -1, keystep: 1, limit: 2 },
  };
}

/** Keys of which only the command itself knows where they are. */
export function unknownKeys(...flags: KeyFlags): KeySpec {
  return { flags, begin: UNKNOWN, find: UNKNOWN };
}

export function keys(...specs: readonly KeySpec[]): KeySpecs {
  return new KeySpecs(specs);
}

/** The one key of most commands, by what they do to it. */
export const READ_KEY = keys(keyAt(1, 'RO', 'access'));
/** Whether it is there, its type, its size: nothing of what it holds. */
export const INSPECT_KEY = keys(keyAt(1, 'RO'));
export const INSERT_KEY = keys(keyAt(1, 'RW', 'insert'));
export const UPDATE_KEY = keys(keyAt(1, 'RW', 'update'));
export const DELETE_KEY = keys(keyAt(1, 'RW', 'delete'));
/** What is changed is also told. */
export const READ_UPDATE_KEY = keys(keyAt(1, 'RW', 'access', 'update'));
export const READ_DELETE_KEY = keys(keyAt(1, 'RW', 'access', 'delete'));
export const CREATE_KEY = keys(keyAt(1, 'OW', 'insert'));
export const REPLACE_KEY = keys(keyAt(1, 'OW', 'update'));

/** A key that is read, or changed, as the arguments say. */
export function keyByOption(index: number, flagsFor: (args: Args) => KeyFlags): KeySpecs {
  const spec = keyAt(index, 'RW', 'access', 'update', 'variable_flags');
  return new KeySpecs([spec], (args) => [{ at: index, flags: flagsFor(args) }]);
}
