/**
 * Generates a seeded mix of all commands: those of random-sequence.ts and random-streams.ts, those that
 * neither covers, and malformed commands with an added, missing or replaced argument.
 */
import { type Random, seededRandom } from '../../src/runtime/random.js';
import { randomSequence } from './random-sequence.js';
import { randomStreams } from './random-streams.js';

type CommandGenerator = (pick: Pick) => readonly string[];
type Pick = <Item>(items: readonly Item[]) => Item;

const STRINGS = ['a', 'b', 'c', 'd', 'e:1'];
const HASHES = ['h:0', 'h:1', 'a'];
const SETS = ['s:0', 's:1', 'a'];
const SORTED = ['z:0', 'z:1', 'a'];
const LISTS = ['l:0', 'l:1', 'a'];
const GEO = ['g:0', 'g:1', 'a'];
/**
 * Only HyperLogLog commands use these keys. Redis caches a count in the value, which PFCOUNT changes, and
 * validates a corrupt value less strictly.
 */
const SKETCHES = ['p:0', 'p:1'];
const SMALL = ['0', '1', '-1', '3', '100', '-100'];
/** The points are distinct, because members at the same distance have no defined order. */
const POINTS = Array.from({ length: 12 }, (_, at) => [
  String(at * 7.3 - 40),
  String(at * 3.1 - 15),
  `place${at}`,
]);
const pointName = (pick: Pick): string => pick(POINTS)[2]!;
/** None of these is an expiry so short that it could elapse on one side only. */
const MUTATION_ARGS = [
  '',
  'x',
  '0',
  '-1',
  '90000',
  '99999999999999999999',
  'nx',
  'count',
  '(',
  'a',
  'withscores',
];

const SCRIPTS = [
  "return redis.call('incr',KEYS[1])",
  "redis.call('set',KEYS[1],'1') return redis.call('lpush',KEYS[1],'x')",
  "return {redis.call('get',KEYS[1]),redis.call('exists',KEYS[1]),1.5,'x'}",
  "return redis.pcall('hset',KEYS[1],'f','v')",
];

const GENERATORS: readonly CommandGenerator[] = [
  (pick) => ['geoadd', pick(GEO), ...pick([[], ['nx'], ['xx', 'ch']]), ...pick(POINTS), ...pick(POINTS)],
  (pick) => ['geodist', pick(GEO), pointName(pick), pointName(pick), ...pick([[], ['km'], ['x']])],
  (pick) => [pick(['geohash', 'geopos']), pick(GEO), pointName(pick), pointName(pick), 'none'],
  (pick) => [
    'geosearch',
    pick(GEO),
    ...pick([
      ['frommember', pointName(pick)],
      ['fromlonlat', '3', '2'],
    ]),
    ...pick([
      ['byradius', '3000', 'km'],
      ['bybox', '2000', '4000', 'km'],
    ]),
    'asc',
    ...pick([[], ['withdist'], ['withcoord', 'withhash'], ['count', '2']]),
  ],
  (pick) => ['geosearchstore', pick(GEO), pick(GEO), 'fromlonlat', '3', '2', 'byradius', '3000', 'km', 'asc'],
  (pick) => [pick(['georadius', 'georadius_ro']), pick(GEO), '3', '2', '3000', 'km', 'desc'],
  (pick) => [
    pick(['georadiusbymember', 'georadiusbymember_ro']),
    pick(GEO),
    pointName(pick),
    '9000',
    'km',
    'asc',
  ],
  (pick) => ['pfadd', pick(SKETCHES), pick(SMALL), pick(STRINGS), pick(HASHES)],
  (pick) => ['pfcount', pick(SKETCHES), pick(SKETCHES)],
  (pick) => ['pfmerge', pick(SKETCHES), pick(SKETCHES)],
  (pick) => ['hrandfield', pick(HASHES), '100'],
  (pick) => ['srandmember', pick(SETS), '100'],
  (pick) => ['zrandmember', pick(SORTED), '100'],
  (pick) => ['substr', pick(STRINGS), pick(SMALL), pick(SMALL)],
  (pick) => ['bitfield_ro', pick(STRINGS), 'get', pick(['u8', 'i5', 'x']), pick(SMALL)],
  (pick) => ['unlink', pick(STRINGS), pick(HASHES), pick(LISTS)],
  (pick) => ['sort_ro', pick(LISTS), 'limit', '0', '0'],
  (pick) => ['scan', '0', 'count', '1000', ...pick([[], ['match', 'h*'], ['type', 'hash'], ['type', 'x']])],
  (pick) => [pick(['eval', 'eval', 'eval_ro']), pick(SCRIPTS), '1', pick([...STRINGS, ...LISTS])],
];

/** Commands that are never mutated. */
const NEVER_MUTATED = new Set([
  // Redis 7.0 accepts fewer arguments, or creates fewer consumers if the pre-created ones are missing (see
  // random-streams.ts).
  ...['xgroup', 'xreadgroup', 'xclaim', 'xautoclaim', 'zrank', 'zrevrank'],
  // A mutation could produce a cursor that was never issued.
  ...['scan', 'hscan', 'sscan', 'zscan'],
  // A mutation could remove the argument that orders the reply.
  ...['sort', 'geosearch', 'georadius', 'georadius_ro', 'georadiusbymember', 'georadiusbymember_ro'],
  // A mutation could request a random subset instead of all elements.
  ...['spop', 'srandmember', 'hrandfield', 'zrandmember'],
]);

/** A flush is inserted before one in this many commands. */
const FLUSH_ONE_IN = 1500;
const MUTATE_ONE_IN = 25;

export function* randomEverything(seed: number, count: number): Generator<Buffer[]> {
  const random = seededRandom(seed, 5);
  const pick: Pick = (items) => items[random.below(items.length)]!;
  const sequence = randomSequence(seed, count);
  const others = [sequence, sequence, randomStreams(seed, count)];
  for (let generated = 0; generated < count; generated++) {
    const argv = random.below(5) === 0 ? bytes(pick(GENERATORS)(pick)) : pick(others).next().value!;
    if (random.below(FLUSH_ONE_IN) === 0) yield bytes([pick(['flushdb', 'flushall'])]);
    const mayMutate = !NEVER_MUTATED.has(argv[0]!.toString()) && !isOfOneScore(argv);
    yield mayMutate && random.below(MUTATE_ONE_IN) === 0 ? mutate(argv, random) : argv;
  }
}

/**
 * Returns true for writes to the single-score sorted set. With mixed scores, lexicographic ranges would be
 * undefined.
 */
function isOfOneScore([name, key]: readonly Buffer[]): boolean {
  return name!.toString() === 'zadd' && key?.toString() === 'y';
}

function bytes(args: readonly string[]): Buffer[] {
  return args.map((arg) => Buffer.from(arg, 'latin1'));
}

function mutate(argv: readonly Buffer[], random: Random): Buffer[] {
  const at = 1 + random.below(argv.length);
  const arg = Buffer.from(MUTATION_ARGS[random.below(MUTATION_ARGS.length)]!, 'latin1');
  return argv.toSpliced(at, random.below(2), ...(random.below(3) === 0 ? [] : [arg]));
}
