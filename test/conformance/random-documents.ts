/**
 * Seeded commands on a few JSON documents. Some values fit a cell of the document's rows and some don't, so that edits meet both forms, and
 * values that grow from one into the other.
 */
import { type Random, seededRandom } from '../../src/runtime/random.js';

type Line = readonly string[];
type Make = (dice: DocumentDice) => Line;

const KEYS = ['j:0', 'j:0', 'j:0', 'j:1', '{j:0}2'];
const NAMES = ['a', 'b', 'long', 'list', 'ü', '0'];
const NUMBERS = ['0', '7', '-3', '2.5', '1e3', '9007199254740993'];
const FILTERS = [
  ...['?(@.a>1)', '?(@=="b")', '?(@.list)', '?(!@.a&&@!=7)', '?(@=~"^x+$")'],
  ...[
    '?length(@) % 2 == 1',
    '?@ in $.list',
    '?@.* > 2',
    '?@ anyof [7,null]',
    '?@ empty false',
    '?@.keys() subsetof $~',
  ],
];
/** What makes a projection of a path. */
const ENDINGS = ['~', '.length()', '.sum()', '.last()', '.append($.a)', ' * 2.5'];

class DocumentDice {
  constructor(private readonly random: Random) {}

  below(bound: number): number {
    return this.random.below(bound);
  }

  pick<Item>(items: readonly Item[]): Item {
    return items[this.below(items.length)]!;
  }

  key(): string {
    return this.pick(KEYS);
  }

  value(depth = 0): string {
    switch (this.below(depth > 2 ? 4 : 7)) {
      case 0:
        return this.pick(NUMBERS);
      case 1:
        return this.pick(['true', 'false', 'null']);
      case 2:
        return JSON.stringify('x'.repeat(this.below(9)));
      case 3:
        return JSON.stringify('x'.repeat(this.below(900)));
      case 4:
      case 5:
        return `[${Array.from({ length: this.below(7) }, () => this.value(depth + 1)).join(',')}]`;
      default:
        return `{${NAMES.filter(() => this.below(2) === 0)
          .map((name) => `"${name}":${this.value(depth + 1)}`)
          .join(',')}}`;
    }
  }

  step(): string {
    const kind = this.below(12);
    if (kind < 6) return `["${this.pick(NAMES)}"]`;
    if (kind < 8) return `[${this.below(5) - 2}]`;
    return this.pick([
      '.*',
      '[1:]',
      '[::-1]',
      `..${this.pick(['a', 'list', '*'])}`,
      `[${this.pick(FILTERS)}]`,
    ]);
  }

  path(): string {
    const steps = Array.from({ length: this.below(4) }, () => this.step()).join('');
    return this.below(4) === 0 ? steps || '.' : `$${steps}`;
  }
}

const set: Make = (dice) => {
  const isWhole = dice.below(5) === 0;
  const only = dice.below(6) === 0 ? [dice.pick(['nx', 'xx'])] : [];
  return ['json.set', dice.key(), isWhole ? '$' : dice.path(), dice.value(), ...only];
};

const MAKES: readonly Make[] = [
  set,
  set,
  set,
  set,
  (dice) => ['json.mset', dice.key(), '$', dice.value(), dice.key(), dice.path(), dice.value()],
  (dice) => ['json.merge', dice.key(), dice.path(), dice.value()],
  (dice) => [dice.pick(['json.del', 'json.forget']), dice.key(), `$${dice.step()}${dice.step()}`],
  (dice) => ['json.clear', dice.key(), dice.path()],
  (dice) => ['json.arrappend', dice.key(), dice.path(), dice.value(), dice.value()],
  (dice) => ['json.arrinsert', dice.key(), dice.path(), String(dice.below(4) - 1), dice.value()],
  (dice) => ['json.arrpop', dice.key(), dice.path(), String(dice.below(5) - 2)],
  (dice) => ['json.arrtrim', dice.key(), dice.path(), String(dice.below(3)), String(dice.below(9) - 2)],
  (dice) => ['json.numincrby', dice.key(), dice.path(), dice.pick(NUMBERS)],
  (dice) => ['json.numpowby', dice.key(), dice.path(), dice.pick(NUMBERS)],
  (dice) => ['json.get', dice.key(), `$${dice.step()}${dice.pick(ENDINGS)}`],
  (dice) => ['json.set', dice.key(), dice.path(), '[0.123456,2049.5]', 'fpha', dice.pick(['fp16', 'bf16'])],
  (dice) => ['json.nummultby', dice.key(), dice.path(), dice.pick(NUMBERS)],
  (dice) => ['json.strappend', dice.key(), dice.path(), JSON.stringify('x'.repeat(dice.below(300)))],
  (dice) => ['json.toggle', dice.key(), dice.path()],
  (dice) => ['json.get', dice.key(), dice.path()],
  (dice) => ['json.get', dice.key(), 'indent', ' ', dice.path(), dice.path()],
  (dice) => ['json.mget', ...new Set(KEYS), dice.path()],
  (dice) => ['json.type', dice.key(), dice.path()],
  (dice) => ['json.arrindex', dice.key(), dice.path(), dice.value(2)],
  (dice) => [
    dice.pick(['json.arrlen', 'json.objlen', 'json.strlen', 'json.objkeys']),
    dice.key(),
    dice.path(),
  ],
  (dice) => ['json.resp', dice.key(), dice.path()],
  (dice) => ['json.debug', 'memory', dice.key()],
  () => ['copy', 'j:0', '{j:0}2', 'replace'],
  () => ['rename', '{j:0}2', 'j:0'],
  (dice) => ['expire', dice.key(), '1000'],
];

export function* randomDocuments(seed: number, count: number): Generator<Buffer[], void> {
  const dice = new DocumentDice(seededRandom(seed, 11));
  for (let made = 0; made < count; made++)
    yield dice
      .pick(MAKES)(dice)
      .map((word) => Buffer.from(word));
}
