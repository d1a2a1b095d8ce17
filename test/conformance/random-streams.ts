/**
 * Seeded commands on a few streams with their groups. Nearly all make sense: ids are new ones for what is added, and else those of entries
 * that are there or were.
 *
 * Every group has both its consumers from the start, because Redis 7.0 makes those that get nothing later than 7.2 does. Trimming by
 * about is left out: what it keeps depends on the bytes of Redis' nodes.
 */
import { type Random, seededRandom } from '../../src/runtime/random.js';

type Line = readonly string[];
type Make = (dice: StreamDice) => readonly Line[];

const KEYS = ['x', 'x', 'x', 'x', 'x', 'x', 'y'];
const GROUPS = ['g', 'g', 'g', 'group two'];
const CONSUMERS = ['one', 'two'];
const WORDS = ['a', 'b', '', '12', 'long '.repeat(20), '\u0000\r\n\u00ff'];
const ODD_IDS = ['-', '+', '0', 'x', '(', '18446744073709551615', '1-*', '$', '>'];
/** Ids asked for are mostly as young as this. */
const RECENT = 25;

class StreamDice {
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

const add: Make = (dice) => [
  ['xadd', dice.key(), dice.newId(), ...dice.some(() => dice.pick(WORDS)).flatMap((word) => [word, word])],
];

const addTrimmed: Make = (dice) => {
  const trim = dice.pick([
    ['maxlen', dice.pick(['3', '15', '30'])],
    ['minid', dice.id()],
  ]);
  return [['xadd', dice.key(), ...dice.maybe('nomkstream'), ...trim, dice.newId(), 'a', 'b']];
};

const createGroup: Make = (dice) => {
  const [key, group] = [dice.key(), dice.group()];
  const from = dice.pick(['0', '0', '$', dice.id()]);
  return [['xgroup', 'create', key, group, from, 'mkstream'], ...makeConsumers(key, group)];
};

const deleteConsumer: Make = (dice) => {
  const [key, group] = [dice.key(), dice.group()];
  return [['xgroup', 'delconsumer', key, group, dice.consumer()], ...makeConsumers(key, group)];
};

const readGroup: Make = (dice) => {
  const who = ['group', dice.group(), dice.consumer()];
  const after = dice.isOne(3) ? dice.after() : '>';
  const noack = dice.isOne(6) ? ['noack'] : [];
  return [['xreadgroup', ...who, ...dice.count(), ...noack, 'streams', dice.key(), after]];
};

const claim: Make = (dice) => {
  const options = [dice.maybe('force'), dice.maybe('justid'), dice.maybe('retrycount', '4')].flat();
  const idle = dice.pick(['0', '0', '0', '1000000']);
  const ids = dice.some(() => dice.id());
  return [['xclaim', dice.key(), dice.group(), dice.consumer(), idle, ...ids, ...options]];
};

const autoclaim: Make = (dice) => [
  [
    'xautoclaim',
    dice.key(),
    dice.group(),
    dice.consumer(),
    dice.pick(['0', '0', '1000000']),
    dice.bound(),
    ...dice.count(),
    ...dice.maybe('justid'),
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
  (dice) => [['xack', dice.key(), dice.group(), ...dice.some(() => dice.id())]],
  (dice) => [['xack', dice.key(), dice.group(), ...dice.some(() => dice.id())]],
  (dice) => [['xdel', dice.key(), ...dice.some(() => dice.id())]],
  (dice) => [
    [
      'xtrim',
      dice.key(),
      ...dice.pick([
        ['maxlen', '20'],
        ['maxlen', '10'],
        ['minid', dice.id()],
      ]),
    ],
  ],
  (dice) => [['xrange', dice.key(), dice.bound(), dice.bound(), ...dice.count()]],
  (dice) => [['xrevrange', dice.key(), dice.bound(), dice.bound(), ...dice.count()]],
  (dice) => [['xread', ...dice.count(), 'streams', dice.key(), dice.key(), dice.after(), dice.after()]],
  (dice) => [['xlen', dice.key()]],
  (dice) => [['xpending', dice.key(), dice.group()]],
  (dice) => [
    ['xpending', dice.key(), dice.group(), dice.bound(), dice.bound(), '5', ...dice.maybe(dice.consumer())],
  ],
  (dice) => [['xinfo', 'stream', dice.key(), ...dice.maybe('full')]],
  (dice) => [['xinfo', 'groups', dice.key()]],
  (dice) => [['xinfo', 'consumers', dice.key(), dice.group()]],
  (dice) => [['xgroup', 'setid', dice.key(), dice.group(), dice.pick(['$', '0', dice.id()])]],
];

/** Seldom: they end much. */
const ENDINGS: readonly Make[] = [
  deleteConsumer,
  deleteConsumer,
  (dice) => [['xgroup', 'destroy', dice.key(), dice.group()]],
  (dice) => [[dice.pick(['copy', 'rename']), dice.key(), dice.key()]],
  (dice) => [['del', dice.key()]],
  (dice) => [['xtrim', dice.key(), 'maxlen', '0']],
];

/** About `count` of them: some come in a row. */
export function* randomStreams(seed: number, count: number): Generator<Buffer[]> {
  const dice = new StreamDice(seededRandom(seed));
  for (let made = 0; made < count; made++) {
    const make = dice.pick(dice.isOne(30) ? ENDINGS : MAKERS);
    for (const line of make(dice)) yield line.map((word) => Buffer.from(word, 'latin1'));
  }
}
