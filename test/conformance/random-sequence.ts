/**
 * Generates seeded random commands on a few keys with edge-case values, so that the commands interact.
 *
 * Expiry times are far in the future or in the past, and no two are close, so that no result depends on a
 * millisecond of difference.
 */
import { type Random, seededRandom } from '../../src/runtime/random.js';

const KEYS = ['a', 'b', 'c', 'd', 'e:1', 'e:2'];
const VALUES = [
  '',
  '0',
  '1',
  '-1',
  '41',
  '007',
  'abc',
  'hello world',
  '3.5',
  '-0.125',
  '1e3',
  '9007199254740991',
  '9223372036854775807',
  '-9223372036854775808',
  '99999999999999999999',
  'z\u0000\r\n\u00ff',
  'x'.repeat(200),
];
const INTEGERS = [
  '0',
  '1',
  '-1',
  '5',
  '-7',
  '9007199254740993',
  '9223372036854775807',
  '-9223372036854775808',
  'x',
];
const FLOATS = ['0.1', '-0.1', '1e10', '2.5e-3', '100', '1234.5678', '-1e17', '7', 'nan', '.5', '1e-19'];
const ODD_SECONDS = ['-1', '0', 'x', '9223372036854775807'];
const TIMESTAMPS = ['32503680000', '1', '32503680999', '0', '-4'];
const INDEXES = ['0', '1', '-1', '3', '-3', '10', '-10', '100', '-100'];
const ELEMENTS = ['a', 'b', 'c', 'd', '', '1', '2', '10', '-3', 'long '.repeat(20)];
const SCORES = ['0', '1', '-1', '2.5', '1e3', '-inf', 'inf', '3', '3', 'x', '0.1'];
const SCORE_BOUNDS = ['-inf', '+inf', '0', '1', '(1', '(2.5', '3', '(-inf', 'x', '1000'];
const LEX_BOUNDS = ['-', '+', '[a', '(a', '[c', '(c', '[', 'b'];
const ADD_OPTIONS = ['nx', 'xx', 'gt', 'lt', 'ch', 'CH', 'incr'];
const CONDITIONS = ['nx', 'xx', 'gt', 'lt', 'NX', 'foo'];

type CommandGenerator = (rng: Rng) => string[];

class Rng {
  constructor(private readonly random: Random) {}

  pick<Item>(items: readonly Item[]): Item {
    return items[this.random.below(items.length)]!;
  }

  key(): string {
    return this.pick(KEYS);
  }

  value(): string {
    return this.pick(VALUES);
  }

  keys(): string[] {
    return Array.from({ length: 1 + this.random.below(4) }, () => this.key());
  }

  pairs(): string[] {
    return this.keys().flatMap((key) => [key, this.value()]);
  }

  /** Usually returns a key that is dedicated to the type, so that commands of that type find data. */
  of(type: string): string {
    return this.random.below(12) === 0 ? this.key() : `${type}:${this.random.below(3)}`;
  }

  elements(): string[] {
    return Array.from({ length: 1 + this.random.below(4) }, () => this.pick(ELEMENTS));
  }

  valued(items: readonly string[]): string[] {
    return this.elements().flatMap((element) => [element, this.pick(items)]);
  }

  scored(): string[] {
    return this.elements().flatMap((element) => [this.pick(SCORES), element]);
  }

  bounds(items: readonly string[]): string[] {
    return [this.pick(items), this.pick(items)];
  }

  limit(): string[] {
    return this.random.below(3) === 0
      ? ['limit', this.pick(['0', '1', '-1', '3']), this.pick(['0', '1', '2', '-1'])]
      : [];
  }

  several(type: string): string[] {
    return Array.from({ length: 1 + this.random.below(3) }, () => this.of(type));
  }

  limitOf(): string[] {
    return this.pick([[], [], ['limit', this.pick(['0', '1', '2', '-1'])]]);
  }

  countOf(): string[] {
    return this.pick([[], ['count', this.pick(['0', '1', '2', '5', '-1'])]]);
  }

  /**
   * Only valid ranges: Redis 7.0 ignores an invalid one if the key is absent, and 7.4 rejects it. The corpora
   * have the invalid ones.
   */
  bitRange(lengths: readonly number[]): string[] {
    const range = [this.pick(INDEXES), this.pick(INDEXES), this.pick(['bit', 'byte'])];
    return range.slice(0, lengths[this.random.below(lengths.length)]);
  }

  /** Usually returns a distinct duration, so that GT and LT never depend on the time of the call. */
  seconds(): string {
    return this.random.below(4) === 0
      ? this.pick(ODD_SECONDS)
      : String(100 * (1 + this.random.below(1_000_000)));
  }

  /** Returns zero, one or two of the items. */
  some(items: readonly string[]): string[] {
    return Array.from({ length: Math.max(0, this.random.below(4) - 1) }, () => this.pick(items));
  }

  setOptions(): string[] {
    const option = () =>
      this.pick([
        ['nx'],
        ['xx'],
        ['get'],
        ['keepttl'],
        ['ex', this.seconds()],
        ['px', `${this.seconds()}000`],
        ['exat', this.pick(TIMESTAMPS)],
        ['pxat', `${this.pick(TIMESTAMPS)}000`],
        ['persist'],
      ]);
    return Array.from({ length: this.random.below(3) }, option).flat();
  }
}

const GENERATORS: readonly CommandGenerator[] = [
  (rng) => ['set', rng.key(), rng.value()],
  (rng) => ['set', rng.key(), rng.value(), ...rng.setOptions()],
  (rng) => ['get', rng.key()],
  (rng) => ['getset', rng.key(), rng.value()],
  (rng) => ['getdel', rng.key()],
  (rng) => ['getex', rng.key(), ...rng.setOptions()],
  (rng) => ['setnx', rng.key(), rng.value()],
  (rng) => ['setex', rng.key(), rng.seconds(), rng.value()],
  (rng) => ['psetex', rng.key(), `${rng.seconds()}000`, rng.value()],
  (rng) => ['mget', ...rng.keys()],
  (rng) => ['mset', ...rng.pairs()],
  (rng) => ['msetnx', ...rng.pairs()],
  (rng) => ['append', rng.key(), rng.value()],
  (rng) => ['strlen', rng.key()],
  (rng) => ['getrange', rng.key(), rng.pick(INDEXES), rng.pick(INDEXES)],
  (rng) => ['setrange', rng.key(), rng.pick(INDEXES), rng.value()],
  (rng) => ['incr', rng.key()],
  (rng) => ['decr', rng.key()],
  (rng) => ['incrby', rng.key(), rng.pick(INTEGERS)],
  (rng) => ['decrby', rng.key(), rng.pick(INTEGERS)],
  (rng) => ['incrbyfloat', rng.key(), rng.pick(FLOATS)],
  (rng) => ['set', rng.key(), rng.pick(FLOATS)],
  (rng) => ['del', ...rng.keys()],
  (rng) => ['exists', ...rng.keys()],
  (rng) => ['type', rng.key()],
  (rng) => ['rename', rng.key(), rng.key()],
  (rng) => ['renamenx', rng.key(), rng.key()],
  (rng) => ['copy', rng.key(), rng.key(), ...rng.some(['replace'])],
  (rng) => ['expire', rng.key(), rng.seconds(), ...rng.some(CONDITIONS)],
  (rng) => ['pexpire', rng.key(), `${rng.seconds()}000`, ...rng.some(CONDITIONS)],
  (rng) => ['expireat', rng.key(), rng.pick(TIMESTAMPS), ...rng.some(CONDITIONS)],
  (rng) => ['pexpireat', rng.key(), `${rng.pick(TIMESTAMPS)}000`, ...rng.some(CONDITIONS)],
  (rng) => [rng.pick(['ttl', 'pttl', 'expiretime', 'pexpiretime']), rng.key()],
  (rng) => ['persist', rng.key()],
  (rng) => ['keys', rng.pick(['*', 'e:*', '[ab]', '?', 'e:[^1]'])],
];

/**
 * Commands that pick random elements are omitted, because their results differ. BYLEX is only used on a set
 * with a single score, where the order is defined.
 */
const COLLECTION_GENERATORS: readonly CommandGenerator[] = [
  (rng) => ['hset', rng.of('h'), ...rng.valued(VALUES)],
  (rng) => ['hmset', rng.of('h'), ...rng.valued(VALUES)],
  (rng) => ['hsetnx', rng.of('h'), rng.pick(ELEMENTS), rng.value()],
  (rng) => [rng.pick(['hget', 'hexists', 'hstrlen']), rng.of('h'), rng.pick(ELEMENTS)],
  (rng) => [rng.pick(['hmget', 'hdel']), rng.of('h'), ...rng.elements()],
  (rng) => [rng.pick(['hlen', 'hgetall', 'hkeys', 'hvals']), rng.of('h')],
  (rng) => ['hincrby', rng.of('h'), rng.pick(ELEMENTS), rng.pick(INTEGERS)],
  (rng) => ['hincrbyfloat', rng.of('h'), rng.pick(ELEMENTS), rng.pick(FLOATS)],
  (rng) => ['sadd', rng.of('s'), ...rng.elements()],
  (rng) => [rng.pick(['srem', 'smismember']), rng.of('s'), ...rng.elements()],
  (rng) => ['sismember', rng.of('s'), rng.pick(ELEMENTS)],
  (rng) => [rng.pick(['scard', 'smembers']), rng.of('s')],
  (rng) => ['spop', rng.of('s'), rng.pick(['0', '100', 'x', '-1'])],
  (rng) => [
    rng.pick(['hscan', 'sscan', 'zscan']),
    rng.pick(['h:0', 's:0', 'z:0', 'none']),
    '0',
    'count',
    '100',
  ],
  (rng) => ['zadd', rng.of('z'), ...rng.some(ADD_OPTIONS), ...rng.scored()],
  (rng) => ['zadd', rng.of('z'), ...rng.scored()],
  (rng) => ['zincrby', rng.of('z'), rng.pick(SCORES), rng.pick(ELEMENTS)],
  (rng) => [rng.pick(['zrem', 'zmscore']), rng.of('z'), ...rng.elements()],
  (rng) => [rng.pick(['zscore', 'zrank', 'zrevrank']), rng.of('z'), rng.pick(ELEMENTS)],
  (rng) => ['zcard', rng.of('z')],
  (rng) => [rng.pick(['zpopmin', 'zpopmax']), rng.of('z'), ...rng.some(['0', '1', '2', 'x', '-1'])],
  (rng) => [
    rng.pick(['zrange', 'zrevrange', 'zremrangebyrank']),
    rng.of('z'),
    ...rng.bounds(INDEXES),
    ...rng.some(['withscores', 'rev']),
  ],
  (rng) => [
    rng.pick(['zrangebyscore', 'zrevrangebyscore']),
    rng.of('z'),
    ...rng.bounds(SCORE_BOUNDS),
    ...rng.some(['withscores']),
    ...rng.limit(),
  ],
  (rng) => [
    'zrange',
    rng.of('z'),
    ...rng.bounds(SCORE_BOUNDS),
    ...rng.some(['withscores', 'rev', 'byscore', 'byscore']),
    ...rng.limit(),
  ],
  (rng) => [rng.pick(['zcount', 'zremrangebyscore']), rng.of('z'), ...rng.bounds(SCORE_BOUNDS)],
  (rng) => ['zadd', 'y', '7', rng.pick(ELEMENTS), '7', rng.pick(ELEMENTS)],
  (rng) => [rng.pick(['zrangebylex', 'zrevrangebylex']), 'y', ...rng.bounds(LEX_BOUNDS), ...rng.limit()],
  (rng) => ['zrange', 'y', ...rng.bounds(LEX_BOUNDS), 'bylex', ...rng.some(['rev']), ...rng.limit()],
  (rng) => [rng.pick(['zlexcount', 'zremrangebylex']), 'y', ...rng.bounds(LEX_BOUNDS)],
  (rng) => [rng.pick(['lpush', 'rpush', 'lpushx', 'rpushx']), rng.of('l'), ...rng.elements()],
  (rng) => [rng.pick(['lpop', 'rpop']), rng.of('l'), ...rng.some(['0', '1', '2', 'x', '-1'])],
  (rng) => ['llen', rng.of('l')],
  (rng) => ['lindex', rng.of('l'), rng.pick(INDEXES)],
  (rng) => ['lrange', rng.of('l'), ...rng.bounds(INDEXES)],
  (rng) => ['ltrim', rng.of('l'), ...rng.bounds(INDEXES)],
  (rng) => ['lset', rng.of('l'), rng.pick(INDEXES), rng.pick(ELEMENTS)],
  (rng) => ['lrem', rng.of('l'), rng.pick(['0', '1', '-1', '2', 'x']), rng.pick(ELEMENTS)],
  (rng) => [
    'linsert',
    rng.of('l'),
    rng.pick(['before', 'after', 'x']),
    rng.pick(ELEMENTS),
    rng.pick(ELEMENTS),
  ],
  (rng) => ['rename', rng.of(rng.pick(['h', 's', 'z', 'l'])), rng.of(rng.pick(['h', 's', 'z', 'l']))],
  (rng) => ['copy', rng.of('z'), rng.of('z'), ...rng.some(['replace'])],
  (rng) => ['del', rng.of(rng.pick(['h', 's', 'z', 'l']))],
  (rng) => ['type', rng.of(rng.pick(['h', 's', 'z', 'l']))],
];

const BIT_OFFSETS = ['0', '1', '7', '8', '13', '64', '100', '-1', 'x', '9999999999'];
/** Excludes the minimum integer, which Redis treats as an overflow instead of an underflow. */
const FIELD_VALUES = INTEGERS.filter((integer) => integer !== '-9223372036854775808');
const FIELD_TYPES = ['u1', 'u8', 'i8', 'i5', 'u63', 'i64', 'u64', 'x'];
const PATTERNS = ['*', 'e:*', 'h:*->a'];
const AGGREGATES = [
  [],
  ['aggregate', 'min'],
  ['aggregate', 'max'],
  ['weights', '2', '-1'],
  ['weights', '0', '1'],
];

/**
 * Multi-key commands, bit commands and SORT. Set operations have at most two operands, because Redis adds
 * scores in its own order.
 */
const MULTI_KEY_GENERATORS: readonly CommandGenerator[] = [
  (rng) => [rng.pick(['sinter', 'sunion', 'sdiff']), ...rng.several('s')],
  (rng) => [rng.pick(['sinterstore', 'sunionstore', 'sdiffstore']), rng.of('s'), ...rng.several('s')],
  (rng) => ['sintercard', rng.pick(['1', '2', '2', '0']), rng.of('s'), rng.of('s'), ...rng.limitOf()],
  (rng) => ['smove', rng.of('s'), rng.of('s'), rng.pick(ELEMENTS)],
  (rng) => [
    rng.pick(['zinter', 'zunion', 'zdiff']),
    '2',
    rng.of('z'),
    rng.of(rng.pick(['z', 's'])),
    ...rng.pick(AGGREGATES),
    ...rng.some(['withscores']),
  ],
  (rng) => [
    rng.pick(['zinterstore', 'zunionstore', 'zdiffstore']),
    rng.of('z'),
    '2',
    rng.of('z'),
    rng.of(rng.pick(['z', 's'])),
    ...rng.pick(AGGREGATES),
  ],
  (rng) => ['zintercard', '2', rng.of('z'), rng.of('z'), ...rng.limitOf()],
  (rng) => ['zrangestore', rng.of('z'), rng.of('z'), ...rng.bounds(INDEXES), ...rng.some(['rev'])],
  (rng) => ['zmpop', '2', rng.of('z'), rng.of('z'), rng.pick(['min', 'max', 'x']), ...rng.countOf()],
  (rng) => ['lmpop', '2', rng.of('l'), rng.of('l'), rng.pick(['left', 'right', 'x']), ...rng.countOf()],
  (rng) => ['lmove', rng.of('l'), rng.of('l'), ...rng.bounds(['left', 'right'])],
  (rng) => ['rpoplpush', rng.of('l'), rng.of('l')],
  (rng) => [
    'lpos',
    rng.of('l'),
    rng.pick(ELEMENTS),
    ...rng.countOf(),
    ...rng.pick([[], ['rank', '-1'], ['rank', '2'], ['maxlen', '2']]),
  ],
  (rng) => ['lcs', rng.key(), rng.key(), ...rng.some(['len', 'idx', 'withmatchlen'])],
  (rng) => ['setbit', rng.key(), rng.pick(BIT_OFFSETS), rng.pick(['0', '1', '2'])],
  (rng) => ['getbit', rng.key(), rng.pick(BIT_OFFSETS)],
  (rng) => ['bitcount', rng.key(), ...rng.bitRange([0, 2, 3])],
  (rng) => ['bitpos', rng.key(), rng.pick(['0', '1']), ...rng.bitRange([0, 1, 2, 3])],
  (rng) => ['bitop', rng.pick(['and', 'or', 'xor', 'not']), rng.key(), rng.key(), ...rng.some(KEYS)],
  (rng) => [
    'bitfield',
    rng.key(),
    ...rng.pick([[], ['overflow', 'sat'], ['overflow', 'fail']]),
    ...rng.pick([['get'], ['set'], ['incrby']]),
    rng.pick(FIELD_TYPES),
    rng.pick([...BIT_OFFSETS, '#1', '#3']),
    ...rng.some(FIELD_VALUES),
  ],
  (rng) => [
    'sort',
    rng.of(rng.pick(['l', 'z'])),
    // With both ALPHA and BY, equal elements have no defined order.
    ...rng.pick([['by', rng.pick(PATTERNS)], rng.some(['alpha'])]),
    ...rng.some(['desc', 'asc']),
    ...rng.limit(),
    ...rng.pick([[], ['get', rng.pick(PATTERNS), 'get', '#']]),
    ...rng.pick([[], ['store', rng.of('l')]]),
  ],
  (rng) => ['touch', ...rng.keys()],
];

export function* randomSequence(seed: number, count: number): Generator<Buffer[]> {
  const random = seededRandom(seed);
  const rng = new Rng(random);
  for (let generated = 0; generated < count; generated++) {
    yield rng
      .pick([GENERATORS, COLLECTION_GENERATORS, MULTI_KEY_GENERATORS][random.below(3)]!)(rng)
      .map((arg) => Buffer.from(arg, 'latin1'));
  }
}
