/**
 * Reference models for the writers in key-writers.ts, one per kind of key. A model generates the next
 * command, the state after it and the expected reply. States are immutable. Collections grow beyond the
 * inline limit, so that they are stored in pages.
 */
import type { Random } from '../../src/runtime/random.js';
import type { RespReply } from '../../testkit/resp-parser.js';

export interface Step<State = unknown> {
  readonly argv: readonly string[];
  readonly after: State;
  readonly reply: string;
}

export interface KeyModel<State = unknown> {
  readonly name: string;
  readonly empty: State;
  step(state: State, key: string, random: Random): Step<State>;
  /** Converts a state to the form that `fromReply` produces for the reply to `read`. */
  text(state: State): readonly string[];
  read(key: string): readonly string[];
  fromReply(reply: RespReply): readonly string[];
}

const FIELDS = 160;
const ITEMS_MAX = 300;
const PADDING = '.'.repeat(60);
/** Items pushed to a large key per command, and the length at which the key is deleted. */
const LARGE_PUSH = 40;
const LARGE_ITEMS = 400;

let unique = 0;
const uniqueValue = (): string => `${++unique}${PADDING}`;
const oneInThree = (random: Random): boolean => random.below(3) === 0;

const string: KeyModel<string> = {
  name: 'string',
  empty: '',
  step(state, key, random) {
    const added = uniqueValue();
    if (state.length > 0 && state.length < 2000 && random.below(2) === 0) {
      const after = state + added;
      return { argv: ['APPEND', key, added], after, reply: String(after.length) };
    }
    return { argv: ['SET', key, added], after: added, reply: 'OK' };
  },
  text: (state) => (state === '' ? [] : [state]),
  read: (key) => ['GET', key],
  fromReply: (reply) => (reply.kind === 'bulk' ? [reply.text] : []),
};

type Fields = ReadonlyMap<string, string>;

const hash: KeyModel<Fields> = {
  name: 'hash',
  empty: new Map(),
  step(state, key, random) {
    const field = `f${random.below(FIELDS)}`;
    const known = state.has(field);
    if (oneInThree(random))
      return { argv: ['HDEL', key, field], after: without(state, field), reply: known ? '1' : '0' };
    const value = uniqueValue();
    const after = new Map(state).set(field, value);
    return { argv: ['HSET', key, field, value], after, reply: known ? '0' : '1' };
  },
  text: (state) => [...state].map(([field, value]) => `${field}=${value}`).sort(),
  read: (key) => ['HGETALL', key],
  fromReply: (reply) => pairsOf(reply).sort(),
};

const set: KeyModel<Fields> = {
  name: 'set',
  empty: new Map(),
  step(state, key, random) {
    const member = `m${random.below(FIELDS)}${PADDING}`;
    const known = state.has(member);
    if (oneInThree(random))
      return { argv: ['SREM', key, member], after: without(state, member), reply: known ? '1' : '0' };
    return { argv: ['SADD', key, member], after: new Map(state).set(member, ''), reply: known ? '0' : '1' };
  },
  text: (state) => [...state.keys()].sort(),
  read: (key) => ['SMEMBERS', key],
  fromReply: (reply) => itemsOf(reply).sort(),
};

const zset: KeyModel<Fields> = {
  name: 'zset',
  empty: new Map(),
  step(state, key, random) {
    const member = `m${random.below(FIELDS)}${PADDING}`;
    const known = state.has(member);
    if (oneInThree(random))
      return { argv: ['ZREM', key, member], after: without(state, member), reply: known ? '1' : '0' };
    const score = String(random.below(50));
    return {
      argv: ['ZADD', key, score, member],
      after: new Map(state).set(member, score),
      reply: known ? '0' : '1',
    };
  },
  text: (state) => {
    const ordered = [...state].sort(([a, x], [b, y]) => Number(x) - Number(y) || (a < b ? -1 : 1));
    return ordered.map(([member, score]) => `${member}=${score}`);
  },
  read: (key) => ['ZRANGE', key, '0', '-1', 'WITHSCORES'],
  fromReply: pairsOf,
};

const list: KeyModel<readonly string[]> = {
  name: 'list',
  empty: [],
  step(state, key, random) {
    const first = random.below(2) === 0;
    if (state.length > 0 && (oneInThree(random) || state.length > ITEMS_MAX)) {
      const removed = first ? state[0]! : state[state.length - 1]!;
      return {
        argv: [first ? 'LPOP' : 'RPOP', key],
        after: first ? state.slice(1) : state.slice(0, -1),
        reply: removed,
      };
    }
    const item = uniqueValue();
    const after = first ? [item, ...state] : [...state, item];
    return { argv: [first ? 'LPUSH' : 'RPUSH', key, item], after, reply: String(after.length) };
  },
  text: (state) => state,
  read: (key) => ['LRANGE', key, '0', '-1'],
  fromReply: itemsOf,
};

/** A list that grows and is then deleted at once, so that its pages are garbage collected. */
const large: KeyModel<readonly string[]> = {
  ...list,
  name: 'large',
  step(state, key) {
    if (state.length >= LARGE_ITEMS) return { argv: ['DEL', key], after: [], reply: '1' };
    const items = Array.from({ length: LARGE_PUSH }, uniqueValue);
    const after = [...state, ...items];
    return { argv: ['RPUSH', key, ...items], after, reply: String(after.length) };
  },
};

interface Entries {
  readonly last: number;
  /** The ID and value of each entry. */
  readonly entries: readonly (readonly [id: string, uniqueValue: string])[];
}

const stream: KeyModel<Entries> = {
  name: 'stream',
  empty: { last: 0, entries: [] },
  step({ last, entries }, key, random) {
    if (entries.length > ITEMS_MAX) {
      const after = { last, entries: entries.slice(ITEMS_MAX / 2) };
      const argv = ['XTRIM', key, 'MAXLEN', String(after.entries.length)];
      return { argv, after, reply: String(ITEMS_MAX / 2) };
    }
    if (entries.length > 0 && oneInThree(random)) {
      const removed = random.below(entries.length);
      return {
        argv: ['XDEL', key, entries[removed]![0]],
        after: { last, entries: entries.toSpliced(removed, 1) },
        reply: '1',
      };
    }
    const added = [`${last + 1}-0`, uniqueValue()] as const;
    const after = { last: last + 1, entries: [...entries, added] };
    return { argv: ['XADD', key, added[0], 'f', added[1]], after, reply: added[0] };
  },
  text: ({ entries }) => entries.map(([id, text]) => `${id}=${text}`),
  read: (key) => ['XRANGE', key, '-', '+'],
  fromReply(reply) {
    if (reply.kind !== 'array') return itemsOf(reply);
    return reply.items.map((entry) => {
      const [id, fields] = entry.kind === 'array' ? entry.items : [];
      return `${id !== undefined && 'text' in id ? id.text : '?'}=${fields === undefined ? '?' : itemsOf(fields)[1]}`;
    });
  },
};

export const KEY_MODELS = [string, hash, set, zset, list, large, stream] as readonly KeyModel[];

function without(state: Fields, name: string): Fields {
  const after = new Map(state);
  after.delete(name);
  return after;
}

function itemsOf(reply: RespReply): string[] {
  if (reply.kind !== 'array') return [`not an array: ${JSON.stringify(reply)}`];
  return reply.items.map((item) => ('text' in item ? item.text : item.kind));
}

function pairsOf(reply: RespReply): string[] {
  const items = itemsOf(reply);
  return items.flatMap((item, i) => (i % 2 === 0 ? [`${item}=${items[i + 1]}`] : []));
}
