/**
 * Seeded commands on a few streams with their groups. Nearly all make sense: ids are new ones for what is added, and else those of entries
 * that are there or were.
 *
 * Every group has both its consumers from the start, because Redis 7.0 makes those that get nothing later than 7.2 does. Trimming by
 * about is left out: what it keeps depends on the bytes of Redis' nodes.
 */
import { type Random, seededRandom } from '../../src/runtime/random.js';

type Line = readonly string[];
type Make = (rng: StreamRng) => readonly Line[];

const KEYS = ['x', 'x', 'x', 'x', 'x', 'x', 'y'];
const GROUPS = ['g', 'g', 'g', 'group two'];
const CONSUMERS = ['one', 'two'];
const WORDS = ['a', 'b', '', '12', 'long '.repeat(20), '\u0000\r\n\u00ff'];
const ODD_IDS = ['-', '+', '0', 'x', '(', '18446744073709551615', '1-*', '$', '>'];
/** Ids asked for are mostly as young as this. */
const RECENT = 25;

class StreamRng {
  private newest = 1;
  private readonly added = ['1'];

  constructor(private readonly random: Random) {}

  pick<Item>(items: readonly Item[]): Item {
    return items[this.random.below(items.length)]!;
  }

  key(): string {
    return this.pick(KEYS);
  }

  group(): string {
    return this.pick(GROUPS);
  }

  consumer(): string {
    return this.pick(CONSUMERS);
  }

  isOne(of: number): boolean {
    return this.random.below(of) === 0;
  }

  newId(): string {
    if (this.isOne(20)) return this.id();
    const sequence = this.random.below(3);
    this.added.push(`${++this.newest}-${sequence}`);
    if (this.isOne(8)) return `${this.newest - 1}-*`;
    return sequence === 0 ? `${this.newest}-*` : `${this.newest}-${sequence}`;
  }

  id(): string {
    if (this.isOne(30)) return this.pick(ODD_IDS);
    return this.pick(this.added.slice(-RECENT));
  }

  /** An id to read after. Redis 7.0 does not know `+` there. */
  after(): string {
    return this.id().replace('+', '-');
  }

  bound(): string {
    return this.pick(['-', '+', this.id(), this.id(), `(${this.id()}`]);
  }

  some(make: () => string): string[] {
    return Array.from({ length: 1 + this.random.below(5) }, make);
  }

  count(): string[] {
    return this.isOne(2) ? ['count', this.pick(['1', '2', '3', '10', '0'])] : [];
  }

  maybe(...words: readonly string[]): readonly string[] {
    return this.isOne(3) ? words : [];
  }
}

function makeConsumers(key: string, group: string): readonly Line[] {
  return CONSUMERS.map((consumer) => ['xgroup', 'createconsumer', key, group, consumer]);
}

const add: Make = (rng) => [
  ['xadd', rng.key(), rng.newId(), ...rng.some(() => rng.pick(WORDS)).flatMap((word) => [word, word])],
];

const addTrimmed: Make = (rng) => {
  const trim = rng.pick([
    ['maxlen', rng.pick(['3', '15', '30'])],
    ['minid', rng.id()],
  ]);
  return [['xadd', rng.key(), ...rng.maybe('nomkstream'), ...trim, rng.newId(), 'a', 'b']];
};

const createGroup: Make = (rng) => {
  const [key, group] = [rng.key(), rng.group()];
  const from = rng.pick(['0', '0', '$', rng.id()]);
  return [['xgroup', 'create', key, group, from, 'mkstream'], ...makeConsumers(key, group)];
};

const deleteConsumer: Make = (rng) => {
  const [key, group] = [rng.key(), rng.group()];
  return [['xgroup', 'delconsumer', key, group, rng.consumer()], ...makeConsumers(key, group)];
};

const readGroup: Make = (rng) => {
  const who = ['group', rng.group(), rng.consumer()];
  const after = rng.isOne(3) ? rng.after() : '>';
  const noack = rng.isOne(6) ? ['noack'] : [];
  return [['xreadgroup', ...who, ...rng.count(), ...noack, 'streams', rng.key(), after]];
};

const claim: Make = (rng) => {
  const options = [rng.maybe('force'), rng.maybe('justid'), rng.maybe('retrycount', '4')].flat();
  const idle = rng.pick(['0', '0', '0', '1000000']);
  const ids = rng.some(() => rng.id());
  return [['xclaim', rng.key(), rng.group(), rng.consumer(), idle, ...ids, ...options]];
};

const autoclaim: Make = (rng) => [
  [
    'xautoclaim',
    rng.key(),
    rng.group(),
    rng.consumer(),
    rng.pick(['0', '0', '1000000']),
    rng.bound(),
    ...rng.count(),
    ...rng.maybe('justid'),
  ],
];

const MAKERS: readonly Make[] = [
  add,
  add,
  add,
  add,
  addTrimmed,
  createGroup,
  readGroup,
  readGroup,
  readGroup,
  readGroup,
  readGroup,
  claim,
  autoclaim,
  (rng) => [['xack', rng.key(), rng.group(), ...rng.some(() => rng.id())]],
  (rng) => [['xack', rng.key(), rng.group(), ...rng.some(() => rng.id())]],
  (rng) => [['xdel', rng.key(), ...rng.some(() => rng.id())]],
  (rng) => [
    [
      'xtrim',
      rng.key(),
      ...rng.pick([
        ['maxlen', '20'],
        ['maxlen', '10'],
        ['minid', rng.id()],
      ]),
    ],
  ],
  (rng) => [['xrange', rng.key(), rng.bound(), rng.bound(), ...rng.count()]],
  (rng) => [['xrevrange', rng.key(), rng.bound(), rng.bound(), ...rng.count()]],
  (rng) => [['xread', ...rng.count(), 'streams', rng.key(), rng.key(), rng.after(), rng.after()]],
  (rng) => [['xlen', rng.key()]],
  (rng) => [['xpending', rng.key(), rng.group()]],
  (rng) => [
    ['xpending', rng.key(), rng.group(), rng.bound(), rng.bound(), '5', ...rng.maybe(rng.consumer())],
  ],
  (rng) => [['xinfo', 'stream', rng.key(), ...rng.maybe('full')]],
  (rng) => [['xinfo', 'groups', rng.key()]],
  (rng) => [['xinfo', 'consumers', rng.key(), rng.group()]],
  (rng) => [['xgroup', 'setid', rng.key(), rng.group(), rng.pick(['$', '0', rng.id()])]],
];

/** Seldom: they end much. */
const ENDINGS: readonly Make[] = [
  deleteConsumer,
  deleteConsumer,
  (rng) => [['xgroup', 'destroy', rng.key(), rng.group()]],
  (rng) => [[rng.pick(['copy', 'rename']), rng.key(), rng.key()]],
  (rng) => [['del', rng.key()]],
  (rng) => [['xtrim', rng.key(), 'maxlen', '0']],
];

/** About `count` of them: some come in a row. */
export function* randomStreams(seed: number, count: number): Generator<Buffer[]> {
  const rng = new StreamRng(seededRandom(seed));
  for (let made = 0; made < count; made++) {
    const make = rng.pick(rng.isOne(30) ? ENDINGS : MAKERS);
    for (const line of make(rng)) yield line.map((word) => Buffer.from(word, 'latin1'));
  }
}
