/**
 * Rules for keyspace notifications: the events that each command generates, in the order in which Redis 8
 * sends them. `commands/keys/keyspace-events.ts` applies the rules.
 *
 * A rule sees the arguments, the reply, and the state of the key before and after the command. It may read
 * only keys that the command itself reads, because reading an expired key removes it, and followers do not
 * run the rules.
 */
import type { Reply } from '../../resp/reply.js';
import type { KeySummary, View } from '../../slot/model/txn.js';
import { integerArgument, isKeyword } from '../core/arguments.js';
import type { Args } from '../core/key-specs.js';
import { type AccessOptions, parseHgetexOptions, parseHsetexOptions } from '../hashes/field-options.js';
import { entryCount, readStreamHeader } from '../streams/storage-format.js';
import { parseMsetexArguments } from '../strings/conditional.js';
import { parseIncrexOptions } from '../strings/increx.js';
import { parseSetOptions } from '../strings/string.js';
import { parseExpireAt } from './expire-time.js';

/** The change that a command made to one key. */
interface KeyOutcome {
  readonly view: View;
  readonly args: Args;
  readonly reply: Reply;
  readonly nowMs: number;
  /** Undefined if the key did not exist or had expired. */
  readonly before: KeySummary | undefined;
  readonly after: KeySummary | undefined;
  /** Whether the command wrote the key. Commands may skip a write that would store the same value. */
  readonly isChanged: boolean;
  /** The result of the rule's `measure`. */
  readonly measure: StreamCounts | undefined;
}

/** How many entries have ever been added to a stream, and how many have been removed. */
interface StreamCounts {
  readonly added: bigint;
  readonly removed: bigint;
}

type Events = (outcome: KeyOutcome) => readonly string[];

/** A key to report, and the function that computes its events. */
export interface KeyStep {
  readonly key: Buffer;
  readonly events: Events;
  /** Reports the key even if the command did not write it. The command must always read this key. */
  readonly evenUnchanged?: boolean;
}

export interface Rule {
  /** The events of each changed key, unless the rule has `steps`. */
  readonly events: Events;
  /** The keys to report, in order. */
  steps?(args: Args): readonly KeyStep[];
  /** Runs before the command, for events that depend on more of the old value than its type and expiry. */
  measure?(view: View, args: Args): StreamCounts;
}

const NONE: Events = () => [];

function isCreated({ before, after }: KeyOutcome): boolean {
  return before === undefined && after !== undefined;
}

/**
 * Wraps the events of a write, adding `new` if it created the key. If the write deleted the key, the only
 * event is `del`.
 */
function writes(names: Events): Events {
  return (outcome) => {
    if (outcome.after === undefined) return outcome.before === undefined ? [] : ['del'];
    return isCreated(outcome) ? ['new', ...names(outcome)] : names(outcome);
  };
}

/** Wraps the events of a command that removes elements, adding `del` if it removed the last one. */
function removes(names: Events): Events {
  return (outcome) => {
    if (outcome.before === undefined) return [];
    return outcome.after === undefined ? [...names(outcome), 'del'] : names(outcome);
  };
}

/** Returns the events of a command that replaces a key. Redis reports the key as new even if it existed. */
function replaces(event: string): Events {
  return (outcome) => (outcome.after === undefined ? writes(NONE)(outcome) : ['new', event]);
}

const writing = (event: string): Events => writes(() => [event]);
const removing = (event: string): Events => removes(() => [event]);
const onChange = (events: Events): Rule => ({ events });

/** Returns a rule for a command that Redis reports even if it stores the same value again. */
function onKey(events: Events, at = 1): Rule {
  return { events, steps: (args) => [{ key: args[at]!, events, evenUnchanged: true }] };
}

/**
 * Returns a rule for a command that generates different events for the keys at the given argument positions.
 */
function inOrder(steps: (args: Args) => readonly (readonly [at: number, events: Events])[]): Rule {
  return {
    events: NONE,
    steps: (args) => steps(args).map(([at, events]) => ({ key: args[at]!, events })),
  };
}

/**
 * Returns a rule for a command in which every `stride`th argument is a key that it writes. Redis reports a
 * key as often as the command names it.
 */
function onEachKey(stride: number, events: Events): Rule {
  const isKey = (_: Buffer, at: number): boolean => at % stride === 1;
  return { events, steps: (args) => args.filter(isKey).map((key) => ({ key, events })) };
}

function move(push: string, pop: string): readonly (readonly [number, Events])[] {
  return [
    [2, writing(push)],
    [1, removing(pop)],
  ];
}

/**
 * Returns a rule for LMPOP and related commands, where the argument after the keys selects the end to pop
 * from.
 */
function onMultiPop(countAt: number, keyword: string, eventIfKeyword: string, otherwise: string): Rule {
  return onChange(
    removes(({ args }) => [
      isKeyword(args[countAt + 1 + Number(integerArgument(args[countAt]!))]!, keyword)
        ? eventIfKeyword
        : otherwise,
    ]),
  );
}

function replyItems(reply: Reply): readonly Reply[] {
  if (reply.kind === 'either') return replyItems(reply.resp3);
  return reply.kind === 'array' ? reply.items : [reply];
}

const hasValue = (reply: Reply): boolean => replyItems(reply).some(({ kind }) => kind !== 'null');
const hasInteger = (reply: Reply, value: number): boolean =>
  replyItems(reply).some((item) => item.kind === 'integer' && item.value === value);

const set = writes(({ args }) => (parseSetOptions(args).expiry === undefined ? ['set'] : ['set', 'expire']));

const msetex: Rule = {
  events: NONE,
  steps(args) {
    const { pairs, options } = parseMsetexArguments(args);
    const events = writes(() => (options.expiry === undefined ? ['set'] : ['expire', 'set']));
    return pairs.map(([key]) => ({ key, events }));
  },
};

const increx = writes(({ args, before }) => {
  const { byFloat, expiry, persist, onlyWithoutExpiry } = parseIncrexOptions(args);
  const increment = byFloat ? 'incrbyfloat' : 'incrby';
  const hadExpiry = before?.expireAtMs !== undefined;
  if (persist && hadExpiry) return [increment, 'persist'];
  return expiry === undefined || (onlyWithoutExpiry && hadExpiry) ? [increment] : [increment, 'expire'];
});

/** The INCR option, if present, is between the key and the first score. */
const zadd = writes(({ args }) => {
  const scoreAt = args.findIndex((arg, at) => at > 1 && /[\d.]|inf/i.test(arg.toString('latin1')));
  return args.slice(2, scoreAt).some((arg) => isKeyword(arg, 'incr')) ? ['zincr'] : ['zadd'];
});

/**
 * HEXPIRE replies 1 for a field that got the expiry, and 2 for one that was deleted because the time has
 * passed.
 */
const hexpire = removes(({ reply }) => {
  if (hasInteger(reply, 2)) return ['hdel'];
  return hasInteger(reply, 1) ? ['hexpire'] : [];
});

function fieldExpiryEvents({ expiry }: AccessOptions, nowMs: number): readonly string[] {
  if (expiry === undefined) return [];
  return parseExpireAt(expiry.time, expiry.unit, nowMs, '') <= nowMs ? ['hdel'] : ['hexpire'];
}

const hgetex = removes(({ args, reply, nowMs, isChanged }) => {
  const options = parseHgetexOptions(args);
  if (options.hasTtlFlag) return isChanged ? ['hpersist'] : [];
  return hasValue(reply) ? fieldExpiryEvents(options, nowMs) : [];
});

const hsetex: Events = ({ args, reply, nowMs, before, after }) => {
  if (!hasInteger(reply, 1)) return [];
  return [
    ...(before === undefined ? ['new'] : []),
    'hset',
    ...fieldExpiryEvents(parseHsetexOptions(args), nowMs),
    ...(after === undefined ? ['del'] : []),
  ];
};

function streamCounts(view: View, args: Args): StreamCounts {
  if (view.get(args[1]!)?.kind !== 'stream') return { added: 0n, removed: 0n };
  const stream = view.stream(args[1]!);
  const added = readStreamHeader(stream).entriesAdded;
  return { added, removed: added - BigInt(entryCount(stream)) };
}

/**
 * Returns a rule for a command that may add an entry to a stream, remove entries, or change only the stream's
 * consumer groups.
 */
function onEntries(removal: string): Rule {
  return {
    measure: streamCounts,
    events: writes(({ view, args, measure }) => {
      const { added, removed } = streamCounts(view, args);
      return [...(added > measure!.added ? ['xadd'] : []), ...(removed > measure!.removed ? [removal] : [])];
    }),
  };
}

/**
 * Returns a rule for a JSON command. RedisJSON reports a command if its path matched a value that the command
 * applies to.
 */
function onMatch(name: string): Rule {
  return onKey(writes(({ reply }) => (hasValue(reply) ? [name] : [])));
}

const RULES: ReadonlyMap<string, Rule> = byCommand([
  ['set', onChange(set)],
  ['setex psetex pksetexat', onChange(writes(() => ['set', 'expire']))],
  ['cas', onChange(writes(({ after }) => (after?.expireAtMs === undefined ? ['set'] : ['set', 'expire'])))],
  ['setnx getset bitop', onChange(writing('set'))],
  ['mset msetnx', onEachKey(2, writing('set'))],
  ['msetex', msetex],
  ['getex', onChange(writes(({ after }) => [after?.expireAtMs === undefined ? 'persist' : 'expire']))],
  ['incr decr decrby', onChange(writing('incrby'))],
  ['increx', onChange(increx)],
  ['bitfield', onChange(writes(({ reply }) => (hasValue(reply) ? ['setbit'] : [])))],
  ['pfmerge', onChange(writing('pfadd'))],

  ['pexpire expireat pexpireat', onChange(writing('expire'))],
  ['restore restore-asking', onChange(replaces('restore'))],
  ['copy', inOrder(() => [[2, replaces('copy_to')]])],
  ['move', inOrder(() => [[1, ({ before }) => (before === undefined ? [] : ['move_from'])]])],
  [
    'rename renamenx',
    inOrder(() => [
      [2, ({ after }) => (after === undefined ? [] : ['new'])],
      [1, ({ before }) => (before === undefined ? [] : ['rename_from'])],
      [2, ({ after }) => (after === undefined ? [] : ['rename_to'])],
    ]),
  ],
  ['sort', onChange(writing('sortstore'))],

  ['hset hmset', onKey(writing('hset'))],
  ['hsetnx', onChange(writing('hset'))],
  ['hincrby', onKey(writing('hincrby'))],
  ['hincrbyfloat', onKey(writing('hincrbyfloat'))],
  ['hdel hgetdel', onChange(removing('hdel'))],
  ['hexpire hpexpire hexpireat hpexpireat', onKey(hexpire)],
  ['hgetex', onKey(hgetex)],
  ['hsetex', onKey(hsetex)],

  ['lpushx', onChange(writing('lpush'))],
  ['rpushx', onChange(writing('rpush'))],
  ['lpop blpop', onChange(removing('lpop'))],
  ['rpop brpop', onChange(removing('rpop'))],
  ['lmpop', onMultiPop(1, 'left', 'lpop', 'rpop')],
  ['blmpop', onMultiPop(2, 'left', 'lpop', 'rpop')],
  ['lset', onKey(writing('lset'))],
  ['ltrim', onKey(removing('ltrim'))],
  ['rpoplpush brpoplpush', inOrder(() => move('lpush', 'rpop'))],
  [
    'lmove blmove',
    inOrder((args) =>
      move(isKeyword(args[4]!, 'left') ? 'lpush' : 'rpush', isKeyword(args[3]!, 'left') ? 'lpop' : 'rpop'),
    ),
  ],

  [
    'smove',
    inOrder(() => [
      [1, removing('srem')],
      [2, writing('sadd')],
    ]),
  ],

  ['zadd', onChange(zadd)],
  ['geoadd', onChange(writing('zadd'))],
  ['zincrby', onChange(writing('zincr'))],
  ['zpopmin bzpopmin', onChange(removing('zpopmin'))],
  ['zpopmax bzpopmax', onChange(removing('zpopmax'))],
  ['zmpop', onMultiPop(1, 'min', 'zpopmin', 'zpopmax')],
  ['bzmpop', onMultiPop(2, 'min', 'zpopmin', 'zpopmax')],
  ['georadius georadiusbymember', onChange(writing('georadiusstore'))],
  ...['lrem', 'srem', 'spop', 'zrem', 'zremrangebyrank', 'zremrangebyscore', 'zremrangebylex'].map(
    (name) => [name, onChange(removing(name))] as const,
  ),

  ['xadd', onEntries('xtrim')],
  ['xdelex xackdel', onEntries('xdel')],
  ['xsetid', onKey(writing('xsetid'))],
  ['xgroup|setid', onKey(writing('xgroup-setid'), 2)],
  ['xack xnack xclaim xautoclaim xreadgroup xcfgset xidmprecord pfdebug flushdb flushall', onChange(NONE)],

  ['json.del json.forget', onChange(({ before }) => (before === undefined ? [] : ['json.del']))],
  ['json.mset', onEachKey(3, writing('json.mset'))],
  ...'set merge numincrby nummultby numpowby strappend toggle arrappend arrinsert arrpop arrtrim'
    .split(' ')
    .map((name) => [`json.${name}`, onMatch(`json.${name}`)] as const),
]);

export function ruleFor(name: string): Rule {
  return RULES.get(name) ?? onChange(writing(name.replace('|', '-')));
}

function byCommand(rules: readonly (readonly [names: string, rule: Rule])[]): ReadonlyMap<string, Rule> {
  return new Map(rules.flatMap(([names, rule]) => names.split(' ').map((name) => [name, rule] as const)));
}
