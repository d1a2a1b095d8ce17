/**
 * Generates seeded random commands on a few JSON documents. Some values fit into one cell of the storage
 * format and others do not, so edits cover both forms and the transition between them.
 */
import { type Random, seededRandom } from '../../src/runtime/random.js';

type Line = readonly string[];
type CommandGenerator = (rng: DocumentRng) => Line;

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
/** Suffixes that turn a path into a projection. */
const PROJECTIONS = ['~', '.length()', '.sum()', '.last()', '.append($.a)', ' * 2.5'];

class DocumentRng {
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

const set: CommandGenerator = (rng) => {
  const isRoot = rng.below(5) === 0;
  const only = rng.below(6) === 0 ? [rng.pick(['nx', 'xx'])] : [];
  return ['json.set', rng.key(), isRoot ? '$' : rng.path(), rng.value(), ...only];
};

const GENERATORS: readonly CommandGenerator[] = [
  set,
  set,
  set,
  set,
  (rng) => ['json.mset', rng.key(), '$', rng.value(), rng.key(), rng.path(), rng.value()],
  (rng) => ['json.merge', rng.key(), rng.path(), rng.value()],
  (rng) => [rng.pick(['json.del', 'json.forget']), rng.key(), `$${rng.step()}${rng.step()}`],
  (rng) => ['json.clear', rng.key(), rng.path()],
  (rng) => ['json.arrappend', rng.key(), rng.path(), rng.value(), rng.value()],
  (rng) => ['json.arrinsert', rng.key(), rng.path(), String(rng.below(4) - 1), rng.value()],
  (rng) => ['json.arrpop', rng.key(), rng.path(), String(rng.below(5) - 2)],
  (rng) => ['json.arrtrim', rng.key(), rng.path(), String(rng.below(3)), String(rng.below(9) - 2)],
  (rng) => ['json.numincrby', rng.key(), rng.path(), rng.pick(NUMBERS)],
  (rng) => ['json.numpowby', rng.key(), rng.path(), rng.pick(NUMBERS)],
  (rng) => ['json.get', rng.key(), `$${rng.step()}${rng.pick(PROJECTIONS)}`],
  (rng) => ['json.set', rng.key(), rng.path(), '[0.123456,2049.5]', 'fpha', rng.pick(['fp16', 'bf16'])],
  (rng) => ['json.nummultby', rng.key(), rng.path(), rng.pick(NUMBERS)],
  (rng) => ['json.strappend', rng.key(), rng.path(), JSON.stringify('x'.repeat(rng.below(300)))],
  (rng) => ['json.toggle', rng.key(), rng.path()],
  (rng) => ['json.get', rng.key(), rng.path()],
  (rng) => ['json.get', rng.key(), 'indent', ' ', rng.path(), rng.path()],
  (rng) => ['json.mget', ...new Set(KEYS), rng.path()],
  (rng) => ['json.type', rng.key(), rng.path()],
  (rng) => ['json.arrindex', rng.key(), rng.path(), rng.value(2)],
  (rng) => [rng.pick(['json.arrlen', 'json.objlen', 'json.strlen', 'json.objkeys']), rng.key(), rng.path()],
  (rng) => ['json.resp', rng.key(), rng.path()],
  (rng) => ['json.debug', 'memory', rng.key()],
  () => ['copy', 'j:0', '{j:0}2', 'replace'],
  () => ['rename', '{j:0}2', 'j:0'],
  (rng) => ['expire', rng.key(), '1000'],
];

export function* randomDocuments(seed: number, count: number): Generator<Buffer[], void> {
  const rng = new DocumentRng(seededRandom(seed, 11));
  for (let generated = 0; generated < count; generated++)
    yield rng
      .pick(GENERATORS)(rng)
      .map((arg) => Buffer.from(arg));
}
