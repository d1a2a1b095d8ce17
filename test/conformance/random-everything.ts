/**
 * Seeded commands of all kinds together: those of random-sequence.ts and random-streams.ts, what neither has, and calls that make no sense,
 * which are others with a word too many, too few, or another one.
 */
import { type Random, seededRandom } from '../../src/runtime/random.js';
import { randomSequence } from './random-sequence.js';
import { randomStreams } from './random-streams.js';

type Make = (pick: Pick) => readonly string[];
type Pick = <Item>(items: readonly Item[]) => Item;

const STRINGS = ['a', 'b', 'c', 'd', 'e:1'];
const HASHES = ['h:0', 'h:1', 'a'];
const SETS = ['s:0', 's:1', 'a'];
const SORTED = ['z:0', 'z:1', 'a'];
const LISTS = ['l:0', 'l:1', 'a'];
const GEO = ['g:0', 'g:1', 'a'];
/** Nothing else goes there: Redis keeps a count in the value, which PFCOUNT changes, and looks at less of a spoiled one. */
const SKETCHES = ['p:0', 'p:1'];
const SMALL = ['0', '1', '-1', '3', '100', '-100'];
/** Each at a place of its own: what lies at the same distance has no order. */
const PLACES = Array.from({ length: 12 }, (_, at) => [
  String(at * 7.3 - 40),
  String(at * 3.1 - 15),
  `place${at}`,
]);
const nameOfPlace = (pick: Pick): string => pick(PLACES)[2]!;
/** None is a time so short that it would be over on one side only. */
const WORDS = ['', 'x', '0', '-1', '90000', '99999999999999999999', 'nx', 'count', '(', 'a', 'withscores'];

const SCRIPTS = [
  "return redis.call('incr',KEYS[1])",
  "redis.call('set',KEYS[1],'1') return redis.call('lpush',KEYS[1],'x')",
  "return {redis.call('get',KEYS[1]),redis.call('exists',KEYS[1]),1.5,'x'}",
  "return redis.pcall('hset',KEYS[1],'f','v')",
];

const MAKERS: readonly Make[] = [
  (pick) => ['geoadd', pick(GEO), ...pick([[], ['nx'], ['xx', 'ch']]), ...pick(PLACES), ...pick(PLACES)],
  (pick) => ['geodist', pick(GEO), nameOfPlace(pick), nameOfPlace(pick), ...pick([[], ['km'], ['x']])],
  (pick) => [pick(['geohash', 'geopos']), pick(GEO), nameOfPlace(pick), nameOfPlace(pick), 'none'],
  (pick) => [
    'geosearch',
    pick(GEO),
    ...pick([
      ['frommember', nameOfPlace(pick)],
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
    nameOfPlace(pick),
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

/** Never spoiled. */
const LEFT_ALONE = new Set([
  // Redis 7.0 takes fewer words, or makes fewer consumers where those that are made beforehand are missing (random-streams.ts).
  ...['xgroup', 'xreadgroup', 'xclaim', 'xautoclaim', 'zrank', 'zrevrank'],
  // It may become a cursor that nobody gave out, ...
  ...['scan', 'hscan', 'sscan', 'zscan'],
  // ... lose what gives the answer an order, ...
  ...['sort', 'geosearch', 'georadius', 'georadius_ro', 'georadiusbymember', 'georadiusbymember_ro'],
  // ... or ask for some and not for all.
  ...['spop', 'srandmember', 'hrandfield', 'zrandmember'],
]);

/** One in so many. */
const FLUSH = 1500;
const SPOILED = 25;

export function* randomEverything(seed: number, count: number): Generator<Buffer[]> {
  const random = seededRandom(seed, 5);
  const pick: Pick = (items) => items[random.below(items.length)]!;
  const sequence = randomSequence(seed, count);
  const others = [sequence, sequence, randomStreams(seed, count)];
  for (let made = 0; made < count; made++) {
    const argv = random.below(5) === 0 ? bytes(pick(MAKERS)(pick)) : pick(others).next().value!;
    if (random.below(FLUSH) === 0) yield bytes([pick(['flushdb', 'flushall'])]);
    const mayBeSpoiled = !LEFT_ALONE.has(argv[0]!.toString()) && !isOfOneScore(argv);
    yield mayBeSpoiled && random.below(SPOILED) === 0 ? spoiled(argv, random) : argv;
  }
}

/** With another score in it, no two would agree on a range by names. */
function isOfOneScore([name, key]: readonly Buffer[]): boolean {
  return name!.toString() === 'zadd' && key?.toString() === 'y';
}

function bytes(words: readonly string[]): Buffer[] {
  return words.map((word) => Buffer.from(word, 'latin1'));
}

function spoiled(argv: readonly Buffer[], random: Random): Buffer[] {
  const at = 1 + random.below(argv.length);
  const word = Buffer.from(WORDS[random.below(WORDS.length)]!, 'latin1');
  return argv.toSpliced(at, random.below(2), ...(random.below(3) === 0 ? [] : [word]));
}
