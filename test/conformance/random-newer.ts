/**
 * Generates seeded random commands that are newer than Debian's Redis, mixed with all others. They include
 * short expiries of keys and fields, and conditional and bounded updates.
 */
import { seededRandom } from '../../src/runtime/random.js';
import { randomDocuments } from './random-documents.js';
import { randomEverything } from './random-everything.js';
import { FILTER_GENERATORS } from './random-filters.js';

type Pick = <Item>(items: readonly Item[]) => Item;
type CommandGenerator = (pick: Pick) => readonly string[];

const HASHES = ['h:0', 'h:0', 'h:1', 'h:2', 'a'];
const STRINGS = ['a', 'b', 'c', 'd'];
const FIELDS = ['a', 'b', 'c', 'd', '1', '2', '10', 'none'];
const VALUES = ['1', '-3', 'abc', '', '2.5', 'x'.repeat(90)];
const NUMBERS = ['1', '-1', '5', '0', '100', '-20', 'x'];
/** The simulated clock advances in steps of a few hundred milliseconds. */
const SHORT_MS = ['1', '50', '300', '900', '2000', '0', '-1', '999999'];
const SECONDS = ['0', '1', '2', '3', '1000', 'x'];
const CONDITIONS = [[], [], [], ['nx'], ['xx'], ['gt'], ['lt']];
const REFERENCE_MODES = [[], ['keepref'], ['delref'], ['acked']];

function fields(pick: Pick): readonly string[] {
  const items = Array.from({ length: pick([1, 1, 2, 3]) }, () => pick(FIELDS));
  return ['fields', String(items.length), ...items];
}

function fieldsWithValues(pick: Pick): readonly string[] {
  const items = Array.from({ length: pick([1, 2, 3]) }, () => [pick(FIELDS), pick(VALUES)]);
  return ['fields', String(items.length), ...items.flat()];
}

function expiry(pick: Pick): readonly string[] {
  return pick([[], ['px', pick(SHORT_MS)], ['px', pick(SHORT_MS)], ['ex', pick(SECONDS)], ['pxat', '1']]);
}

function ids(pick: Pick): readonly string[] {
  const items = Array.from({ length: pick([1, 2, 4]) }, () =>
    String(2 + pick([0, 1, 2, 3, 5, 8, 13, 21, 34])),
  );
  return ['ids', String(items.length), ...items];
}

const GENERATORS: readonly CommandGenerator[] = [
  // Only compared with the model, because Redis counts expired keys until it accesses them.
  () => ['dbsize'],
  (pick) => ['hpexpire', pick(HASHES), pick(SHORT_MS), ...pick(CONDITIONS), ...fields(pick)],
  (pick) => ['hpexpire', pick(HASHES), pick(SHORT_MS), ...pick(CONDITIONS), ...fields(pick)],
  (pick) => ['hexpire', pick(HASHES), pick(SECONDS), ...pick(CONDITIONS), ...fields(pick)],
  (pick) => ['hexpireat', pick(HASHES), pick(['1', '32503680000']), ...fields(pick)],
  (pick) => ['hpexpireat', pick(HASHES), pick(['1', '1700000009000']), ...fields(pick)],
  (pick) => [pick(['httl', 'hpttl', 'hexpiretime', 'hpexpiretime']), pick(HASHES), ...fields(pick)],
  (pick) => [pick(['hpersist', 'hgetdel']), pick(HASHES), ...fields(pick)],
  (pick) => ['hgetex', pick(HASHES), ...pick([expiry(pick), ['persist']]), ...fields(pick)],
  (pick) => [
    'hsetex',
    pick(HASHES),
    ...pick([[], [], ['fnx'], ['fxx']]),
    ...pick([expiry(pick), ['keepttl']]),
    ...fieldsWithValues(pick),
  ],
  (pick) => ['hsetex', pick(HASHES), ...expiry(pick), ...fieldsWithValues(pick)],
  (pick) => ['pexpire', pick([...STRINGS, ...HASHES]), pick(SHORT_MS)],
  (pick) => ['set', pick(STRINGS), pick(VALUES), 'px', pick(SHORT_MS)],
  (pick) => ['getex', pick(STRINGS), 'px', pick(SHORT_MS)],
  (pick) => ['set', pick(STRINGS), pick(VALUES), pick(['ifeq', 'ifne']), pick(VALUES)],
  (pick) => [
    'msetex',
    '2',
    pick(STRINGS),
    pick(VALUES),
    pick(STRINGS),
    pick(VALUES),
    ...pick([expiry(pick), ['nx']]),
  ],
  (pick) => [
    'increx',
    pick(STRINGS),
    ...pick([[], ['byint', pick(NUMBERS)], ['byfloat', '0.25']]),
    ...pick([[], ['ubound', '100'], ['lbound', '-10', 'saturate']]),
    ...expiry(pick),
  ],
  (pick) => ['delifeq', pick(STRINGS), pick(VALUES)],
  (pick) => ['delex', pick(STRINGS), ...pick([[], ['ifeq', pick(VALUES)], ['ifne', pick(VALUES)]])],
  (pick) => ['digest', pick(STRINGS)],
  (pick) => [pick(['zrank', 'zrevrank']), pick(['z:0', 'z:1']), pick(FIELDS), 'withscore'],
  (pick) => ['xdelex', 'x', ...pick(REFERENCE_MODES), ...ids(pick)],
  (pick) => ['xnack', 'x', 'g', pick(['silent', 'fail', 'fatal']), ...ids(pick), ...pick([[], ['force']])],
  (pick) => ['xtrim', 'x', 'maxlen', pick(['5', '20']), ...pick(REFERENCE_MODES)],
  (pick) => ['xadd', 'x', 'idmp', pick(['p', 'q']), pick(FIELDS), '*', 'f', 'v'],
  (pick) => ['xidmprecord', 'x', 'p', pick(FIELDS), ids(pick).at(-1)!],
  (pick) => ['xcfgset', 'x', pick(['idmp-duration', 'idmp-maxsize']), pick(['2', '100'])],
  (pick) => ['xackdel', 'x', 'g', ...pick(REFERENCE_MODES), ...ids(pick)],
];

/**
 * One in this many commands is a newer one. Those are split evenly between filters, JSON documents and the
 * rest.
 */
const NEWER_ONE_IN = 3;
const KINDS = 3;

/** Generates only JSON, filter and sketch commands. */
export function* randomModules(seed: number, count: number): Generator<Buffer[]> {
  const random = seededRandom(seed, 6);
  const pick: Pick = (items) => items[random.below(items.length)]!;
  const documents = randomDocuments(seed, count);
  for (let left = count; left > 0; left--)
    yield random.below(2) === 0 ? documents.next().value! : generate(FILTER_GENERATORS, pick);
}

export function* randomNewer(seed: number, count: number): Generator<Buffer[]> {
  const random = seededRandom(seed, 6);
  const pick: Pick = (items) => items[random.below(items.length)]!;
  const documents = randomDocuments(seed, count);
  for (const argv of randomEverything(seed, count)) {
    const kind = random.below(NEWER_ONE_IN) > 0 ? undefined : random.below(KINDS);
    if (kind === undefined) yield argv;
    else if (kind === 0) yield documents.next().value!;
    else if (kind === 1) yield generate(FILTER_GENERATORS, pick);
    else yield generate(GENERATORS, pick);
  }
}

function generate(generators: readonly CommandGenerator[], pick: Pick): Buffer[] {
  return pick(generators)(pick).map((arg) => Buffer.from(arg, 'latin1'));
}
