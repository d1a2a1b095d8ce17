/**
 * Generates seeded random commands on a few streams and their consumer groups. Nearly all are valid: added
 * entries get new IDs, and other commands use the IDs of current or deleted entries.
 *
 * Both consumers of every group are created up front, because Redis 7.0 creates a consumer that receives
 * nothing later than 7.2 does. Approximate trimming is omitted, because its result depends on the size of
 * Redis's internal nodes.
 */
import { type Random, seededRandom } from '../../src/runtime/random.js';

type Line = readonly string[];
type CommandGenerator = (rng: StreamRng) => readonly Line[];

const KEYS = ['x', 'x', 'x', 'x', 'x', 'x', 'y'];
const GROUPS = ['g', 'g', 'g', 'group two'];
const CONSUMERS = ['one', 'two'];
const WORDS = ['a', 'b', '', '12', 'long '.repeat(20), '\u0000\r\n\u00ff'];
const ODD_IDS = ['-', '+', '0', 'x', '(', '18446744073709551615', '1-*', '$', '>'];
/** Commands mostly refer to this many of the most recent IDs. */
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

  oneIn(of: number): boolean {
    return this.random.below(of) === 0;
  }

  newId(): string {
    if (this.oneIn(20)) return this.id();
    const sequence = this.random.below(3);
    this.added.push(`${++this.newest}-${sequence}`);
    if (this.oneIn(8)) return `${this.newest - 1}-*`;
    return sequence === 0 ? `${this.newest}-*` : `${this.newest}-${sequence}`;
  }

  id(): string {
    if (this.oneIn(30)) return this.pick(ODD_IDS);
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
    return this.oneIn(2) ? ['count', this.pick(['1', '2', '3', '10', '0'])] : [];
  }

  maybe(...words: readonly string[]): readonly string[] {
    return this.oneIn(3) ? words : [];
  }
}

function createConsumers(key: string, group: string): readonly Line[] {
  return CONSUMERS.map((consumer) => ['xgroup', 'createconsumer', key, group, consumer]);
}

const add: CommandGenerator = (rng) => [
  ['xadd', rng.key(), rng.newId(), ...rng.some(() => rng.pick(WORDS)).flatMap((word) => [word, word])],
];

const addTrimmed: CommandGenerator = (rng) => {
  const trim = rng.pick([
    ['maxlen', rng.pick(['3', '15', '30'])],
    ['minid', rng.id()],
  ]);
  return [['xadd', rng.key(), ...rng.maybe('nomkstream'), ...trim, rng.newId(), 'a', 'b']];
};

const createGroup: CommandGenerator = (rng) => {
  const [key, group] = [rng.key(), rng.group()];
  const from = rng.pick(['0', '0', '$', rng.id()]);
  return [['xgroup', 'create', key, group, from, 'mkstream'], ...createConsumers(key, group)];
};

const deleteConsumer: CommandGenerator = (rng) => {
  const [key, group] = [rng.key(), rng.group()];
  return [['xgroup', 'delconsumer', key, group, rng.consumer()], ...createConsumers(key, group)];
};

const readGroup: CommandGenerator = (rng) => {
  const groupArgs = ['group', rng.group(), rng.consumer()];
  const after = rng.oneIn(3) ? rng.after() : '>';
  const noack = rng.oneIn(6) ? ['noack'] : [];
  return [['xreadgroup', ...groupArgs, ...rng.count(), ...noack, 'streams', rng.key(), after]];
};

const claim: CommandGenerator = (rng) => {
  const options = [rng.maybe('force'), rng.maybe('justid'), rng.maybe('retrycount', '4')].flat();
  const idle = rng.pick(['0', '0', '0', '1000000']);
  const ids = rng.some(() => rng.id());
  return [['xclaim', rng.key(), rng.group(), rng.consumer(), idle, ...ids, ...options]];
};

const autoclaim: CommandGenerator = (rng) => [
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

const GENERATORS: readonly CommandGenerator[] = [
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

/** Used rarely, because these commands destroy a lot of state. */
const DESTRUCTIVE_GENERATORS: readonly CommandGenerator[] = [
  deleteConsumer,
  deleteConsumer,
  (rng) => [['xgroup', 'destroy', rng.key(), rng.group()]],
  (rng) => [[rng.pick(['copy', 'rename']), rng.key(), rng.key()]],
  (rng) => [['del', rng.key()]],
  (rng) => [['xtrim', rng.key(), 'maxlen', '0']],
];

/** Generates approximately `count` commands, since some come in groups. */
export function* randomStreams(seed: number, count: number): Generator<Buffer[]> {
  const rng = new StreamRng(seededRandom(seed));
  for (let generated = 0; generated < count; generated++) {
    const make = rng.pick(rng.oneIn(30) ? DESTRUCTIVE_GENERATORS : GENERATORS);
    for (const line of make(rng)) yield line.map((word) => Buffer.from(word, 'latin1'));
  }
}
