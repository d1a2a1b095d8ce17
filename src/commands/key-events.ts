/**
 * What a command did to keys, in the words of Redis' keyspace notifications: a class (one letter) and a name for each event.
 *
 * Concluded from the change itself: what stood at the key before and after tells whether it is new, gone or dead, and the command gives the
 * rest its name. So a new command has events without saying so; this page lists the names that aren't the command's own.
 *
 * Left out: key misses, and what XADD trims.
 */
import { ANY_KEY, type KeyChange, type KeyEvent, type KeyRecord, type Txn } from '../slot/model/txn.js';
import { isWord } from './arguments.js';
import type { CommandRow } from './command.js';
import type { Args } from './key-specs.js';

const CLASSES: Readonly<Partial<Record<KeyRecord['kind'], string>>> = {
  string: '$',
  list: 'l',
  set: 's',
  hash: 'h',
  zset: 'z',
  stream: 't',
};
/** Class of events for values of modules. */
const MODULE_CLASS = 'd';
const GENERIC = 'g';
/** For those who follow the keys themselves, and no subscriber. */
const UNNAMED = '-';

/** Event: the commands that are told by it. */
const NAMES = byCommand({
  set: 'setex psetex setnx getset mset msetnx msetex bitop',
  incrby: 'incr decr decrby',
  setbit: 'bitfield',
  pfadd: 'pfmerge',
  hset: 'hmset hsetnx',
  hdel: 'hgetdel',
  lpush: 'lpushx',
  rpush: 'rpushx',
  lpop: 'blpop',
  rpop: 'brpop',
  zpopmin: 'bzpopmin',
  zpopmax: 'bzpopmax',
  zadd: 'geoadd',
  zincr: 'zincrby',
  georadiusstore: 'georadius georadiusbymember',
  sortstore: 'sort',
  'json.del': 'json.forget',
  expire: 'pexpire expireat pexpireat',
  hexpire: 'hpexpire hexpireat hpexpireat',
});
/** Events that belong to no type's class. */
const OF_ANY_TYPE = new Set([
  'expire',
  'persist',
  'restore',
  'rename_from',
  'rename_to',
  'copy_to',
  'move_from',
  'del',
]);
/** These are told also where they took the last element, and the key with it. */
const TAKING = new Set(
  `lpop rpop ltrim lrem hdel srem spop zrem zremrangebyrank zremrangebyscore zremrangebylex zpopmin zpopmax
   rename_from`.split(/\s+/),
);
/** They change what is kept beside the entries of a stream, or all keys at once. */
const SILENT = new Set(['xack', 'xclaim', 'xautoclaim', 'xreadgroup', 'flushdb', 'flushall']);

/** Told also where the key was there and stays as it was. */
const EVEN_UNCHANGED = new Set(['hset', 'hmset', 'ltrim', 'lset', 'setbit']);

/**
 * Events of commands that do different things to their keys: the argument and its event, in the order in which they are sent. `new`: what was there
 * is replaced; `made`: only if nothing was.
 */
type Part = readonly [at: number, event: string];
const PARTS: Readonly<Record<string, (args: Args) => readonly Part[]>> = {
  rename: renamed,
  renamenx: renamed,
  copy: () => [
    [2, 'new'],
    [2, 'copy_to'],
  ],
  move: () => [[1, 'move_from']],
  smove: () => [
    [1, 'srem'],
    [2, 'made'],
    [2, 'sadd'],
  ],
  rpoplpush: () => moved('lpush', 'rpop'),
  brpoplpush: () => moved('lpush', 'rpop'),
  lmove: movedAsAsked,
  blmove: movedAsAsked,
};

function renamed(): readonly Part[] {
  return [
    [2, 'new'],
    [1, 'rename_from'],
    [2, 'rename_to'],
  ];
}

function moved(push: string, pop: string): readonly Part[] {
  return [
    [2, 'made'],
    [2, push],
    [1, pop],
  ];
}

function movedAsAsked(args: Args): readonly Part[] {
  return moved(isWord(args[4]!, 'left') ? 'lpush' : 'rpush', isWord(args[3]!, 'left') ? 'lpop' : 'rpop');
}

/** Publishes the events of a command that has run and made these changes. */
export function tellEvents(
  { name }: CommandRow,
  txn: Txn,
  args: Args,
  nowMs: number,
  changes: readonly KeyChange[],
): void {
  for (const event of keyEvents(name, args, withUnchanged(name, txn, args, changes), nowMs))
    txn.publish(event);
  if (name === 'flushdb' || name === 'flushall') txn.publish(ANY_KEY);
}

function withUnchanged(
  name: string,
  txn: Txn,
  args: Args,
  changes: readonly KeyChange[],
): readonly KeyChange[] {
  const key = args[1]!;
  const record = changes.length === 0 && EVEN_UNCHANGED.has(name) ? txn.get(key) : undefined;
  return record === undefined ? changes : [{ key, before: record, after: record }];
}

/** `name`: the row's. `changes`: of different keys, in the order in which they were touched. */
function keyEvents(
  name: string,
  args: Args,
  changes: readonly KeyChange[],
  nowMs: number,
): readonly KeyEvent[] {
  const events: KeyEvent[] = [];
  const tell = (eventClass: string, event: string, key: Buffer): void =>
    void events.push({ eventClass, event, key });
  const parts = PARTS[name]?.(args);
  const living = changes.map((change) => {
    const isDead = change.before?.expireAtMs !== undefined && change.before.expireAtMs <= nowMs;
    if (isDead) tell('x', 'expired', change.key);
    return isDead ? { ...change, before: undefined } : change;
  });
  const tellNew = ({ key, before, after }: KeyChange): void => {
    if (before === undefined && after !== undefined) tell('n', 'new', key);
  };
  const tellOwn = (change: KeyChange, event: string): void => {
    for (const [eventClass, word] of eventsOf(change, event, args)) tell(eventClass, word, change.key);
  };
  if (SILENT.has(name)) {
    for (const { key } of living) tell(UNNAMED, 'changed', key);
    return events;
  }
  if (parts === undefined) {
    for (const change of living) {
      tellNew(change);
      tellOwn(change, eventName(name, args, change));
    }
    return events;
  }
  for (const [at, event] of parts) {
    const change = living.find(({ key }) => key.equals(args[at]!));
    if (change === undefined) continue;
    if (event === 'made') tellNew(change);
    else if (event === 'new') tell('n', event, change.key);
    else tellOwn(change, event);
  }
  return events;
}

function eventName(name: string, args: Args, { after }: KeyChange): string {
  switch (name) {
    case 'getex':
      return after?.expireAtMs === undefined ? 'persist' : 'expire';
    case 'zadd':
      return hasOption(args, 'incr') ? 'zincr' : 'zadd';
    case 'lmpop':
    case 'blmpop':
      return args.some((word) => isWord(word, 'left')) ? 'lpop' : 'rpop';
    case 'zmpop':
    case 'bzmpop':
      return args.some((word) => isWord(word, 'min')) ? 'zpopmin' : 'zpopmax';
    default:
      return NAMES.get(name) ?? name.replace('|', '-');
  }
}

/** Among the words between the key and the first score. */
function hasOption(args: Args, option: string): boolean {
  const scoreAt = args.findIndex((word, at) => at > 1 && /[\d.]|inf/i.test(word.toString('latin1')));
  return args.slice(2, scoreAt).some((word) => isWord(word, option));
}

function eventsOf(
  { before, after }: KeyChange,
  event: string,
  args: Args,
): readonly (readonly [eventClass: string, event: string])[] {
  const { kind } = after ?? before ?? {};
  if (kind === undefined) return [];
  const own = [OF_ANY_TYPE.has(event) ? GENERIC : (CLASSES[kind] ?? MODULE_CLASS), event] as const;
  if (after === undefined) {
    if (event === 'rename_from' || event === 'move_from') return [own];
    return TAKING.has(event) ? [own, [GENERIC, 'del']] : [[GENERIC, 'del']];
  }
  const isTimed =
    event === 'set' && after.expireAtMs !== undefined && !args.some((word) => isWord(word, 'keepttl'));
  return isTimed ? [own, [GENERIC, 'expire']] : [own];
}

function byCommand(commands: Readonly<Record<string, string>>): ReadonlyMap<string, string> {
  return new Map(
    Object.entries(commands).flatMap(([event, names]) =>
      names.split(' ').map((name) => [name, event] as const),
    ),
  );
}
