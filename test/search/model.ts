/** Random documents and queries, and a brute-force evaluation that shares no code with the indexes. */
import type { Random } from '../../src/runtime/random.js';
import { pick } from '../sim/scenario.js';

export interface Doc {
  /** Identifies the write that produced this version. */
  readonly rev: number;
  readonly tags?: readonly string[] | undefined;
  /** A document with an invalid number is not indexed. */
  readonly n?: number | 'invalid' | undefined;
  readonly place?: readonly [longitude: number, latitude: number] | undefined;
  readonly words?: readonly string[] | undefined;
  readonly vector?: readonly number[] | undefined;
  /** These two have few values, so that sorting has ties and groups have several members. */
  readonly label?: string | undefined;
  readonly rank?: number | undefined;
  /** The field that FT.ALTER adds to the index. */
  readonly extra?: number | undefined;
}

export interface Condition {
  readonly text: string;
  matches(doc: Doc): boolean;
}

export interface ModelQuery extends Condition {
  readonly probe: readonly number[];
  readonly k: number | undefined;
  readonly sort: readonly [field: (typeof SORT_FIELDS)[number], direction: 'ASC' | 'DESC'] | undefined;
  readonly offset: number;
  readonly count: number;
}

/** The words of each list have the same stem. */
const FAMILIES = [
  ['run', 'runs', 'running'],
  ['jump', 'jumped'],
  ...['stone', 'store', 'storm', 'river', 'rover', 'cloud', 'clown', 'zebra'].map((word) => [word]),
];
const WORDS = FAMILIES.flat();
const RARE_TAGS = 60;
const SORT_FIELDS = ['n', 'rank', 'label', 'words'] as const;
const DIRECTIONS = ['ASC', 'DESC'] as const;
/** Both index `Doc.vector`. */
const VECTOR_FIELDS = ['vector', 'clustered'];

export const range = (count: number): number[] => Array.from({ length: count }, (_, at) => at);
const randomVector = (random: Random): number[] => range(3).map(() => random.below(17) - 8);
const randomPlace = (random: Random) =>
  [random.below(2000) / 100 - 10, random.below(2000) / 100 - 10] as const;
const randomNumber = (random: Random): number => (random.below(400) - 200) / 2;
/** Frequent and rare values make an intersection probe its few candidates instead of reading all postings. */
const randomTag = (random: Random): string =>
  random.below(2) === 0 ? pick(random, ['common', 'common', 'usual']) : `rare${random.below(RARE_TAGS)}`;
const randomWord = (random: Random): string => (random.below(3) === 0 ? 'stone' : pick(random, WORDS));

export function randomDoc(random: Random, rev: number): Doc {
  const mostly = <Value>(value: Value): Value | undefined => (random.below(10) === 0 ? undefined : value);
  return {
    rev,
    tags: mostly(range(1 + random.below(4)).map(() => randomTag(random))),
    n: random.below(40) === 0 ? 'invalid' : mostly(randomNumber(random)),
    place: mostly(randomPlace(random)),
    words: mostly(range(1 + random.below(6)).map(() => randomWord(random))),
    vector: mostly(randomVector(random)),
    label: mostly(pick(random, ['a', 'ab', 'b', 'c'])),
    rank: mostly(random.below(12)),
    extra: mostly(random.below(20)),
  };
}

export function squaredDistance(a: readonly number[], b: readonly number[]): number {
  return a.reduce((sum, element, at) => sum + (element - b[at]!) ** 2, 0);
}

function kilometersBetween(a: readonly number[], b: readonly number[]): number {
  const [lon1, lat1, lon2, lat2] = [...a, ...b].map((degrees) => (degrees * Math.PI) / 180);
  const cosine =
    Math.sin(lat1!) * Math.sin(lat2!) + Math.cos(lat1!) * Math.cos(lat2!) * Math.cos(lon1! - lon2!);
  return 6372.797560856 * Math.acos(Math.min(1, cosine));
}

function isWithinEdits(a: string, b: string, edits: number): boolean {
  if (edits < 0) return false;
  if (a === '' || b === '') return a.length + b.length <= edits;
  if (a[0] === b[0]) return isWithinEdits(a.slice(1), b.slice(1), edits);
  return (
    isWithinEdits(a.slice(1), b, edits - 1) ||
    isWithinEdits(a, b.slice(1), edits - 1) ||
    isWithinEdits(a.slice(1), b.slice(1), edits - 1)
  );
}

function textCondition(random: Random): Condition {
  const [word, next, edits] = [randomWord(random), randomWord(random), 1 + random.below(2)];
  const anyWord = (text: string, test: (other: string) => boolean): Condition => ({
    text,
    matches: ({ words = [] }) => words.some(test),
  });
  const family = FAMILIES.find((forms) => forms.includes(word))!;
  const marks = '%'.repeat(edits);
  return pick(random, [
    anyWord(word, (other) => family.includes(other)),
    anyWord(`@words:${word.toUpperCase()}`, (other) => family.includes(other)),
    anyWord(`${word.slice(0, 3)}*`, (other) => other.startsWith(word.slice(0, 3))),
    anyWord(`*${word.slice(-2)}`, (other) => other.endsWith(word.slice(-2))),
    anyWord(`${marks}${word}${marks}`, (other) => isWithinEdits(word, other, edits)),
    {
      text: `"${word} ${next}"`,
      matches: ({ words = [] }) => words.some((other, at) => other === word && words[at + 1] === next),
    },
  ]);
}

function leafCondition(random: Random, probe: readonly number[], hasExtra: boolean): Condition {
  switch (random.below(hasExtra ? 11 : 10)) {
    case 0:
    case 1:
    case 2: {
      const wanted = range(1 + random.below(2)).map(() => randomTag(random));
      const text = `@tags:{${wanted.join(' | ')}}`;
      return { text, matches: ({ tags = [] }) => tags.some((tag) => wanted.includes(tag)) };
    }
    case 3:
      return random.below(2) === 0
        ? { text: '@tags:{rare1*}', matches: ({ tags = [] }) => tags.some((tag) => tag.startsWith('rare1')) }
        : { text: 'ismissing(@tags)', matches: ({ tags }) => tags === undefined };
    case 4:
    case 5: {
      const min = randomNumber(random);
      const max = min + pick(random, [0, 3, 50, Number.POSITIVE_INFINITY]);
      const [open, close] = [pick(random, ['', '(']), pick(random, ['', '('])];
      return {
        text: `@n:[${open}${min} ${close}${max}]`,
        matches: ({ n }) =>
          typeof n === 'number' && (open ? n > min : n >= min) && (close ? n < max : n <= max),
      };
    }
    case 6: {
      const [center, radius] = [randomPlace(random), pick(random, [150, 600, 1500])];
      return {
        text: `@place:[${center.join(' ')} ${radius} km]`,
        matches: ({ place }) => place !== undefined && kilometersBetween(place, center) <= radius,
      };
    }
    case 7: {
      const radius = pick(random, [9, 40, 150]);
      return {
        text: `@${pick(random, VECTOR_FIELDS)}:[VECTOR_RANGE ${radius} $probe]`,
        matches: ({ vector }) => vector !== undefined && squaredDistance(vector, probe) <= radius,
      };
    }
    case 10: {
      const value = random.below(20);
      return { text: `@extra:[${value} +inf]`, matches: ({ extra = -1 }) => extra >= value };
    }
    default:
      return textCondition(random);
  }
}

function randomCondition(random: Random, depth: number, leaf: () => Condition): Condition {
  const kind = depth === 0 ? 'leaf' : pick(random, ['leaf', 'and', 'and', 'and', 'or', 'not']);
  if (kind === 'leaf') return leaf();
  const parts = range(2 + random.below(2)).map(() => randomCondition(random, depth - 1, leaf));
  if (kind === 'not') return { text: `-(${parts[0]!.text})`, matches: (doc) => !parts[0]!.matches(doc) };
  return {
    text: parts.map(({ text }) => `(${text})`).join(kind === 'and' ? ' ' : ' | '),
    matches: (doc) => parts[kind === 'and' ? 'every' : 'some']((part) => part.matches(doc)),
  };
}

export function randomQuery(random: Random, hasExtra: boolean): ModelQuery {
  const probe = randomVector(random);
  const condition: Condition =
    random.below(8) === 0
      ? { text: '*', matches: () => true }
      : randomCondition(random, random.below(3), () => leafCondition(random, probe, hasExtra));
  const k = random.below(5) === 0 ? 1 + random.below(20) : undefined;
  return {
    text:
      k === undefined
        ? condition.text
        : `(${condition.text})=>[KNN ${k} @${pick(random, VECTOR_FIELDS)} $probe AS distance]`,
    matches: (doc) =>
      doc.n !== 'invalid' && (k === undefined || doc.vector !== undefined) && condition.matches(doc),
    probe,
    k,
    sort: random.below(3) === 0 ? undefined : [pick(random, SORT_FIELDS), pick(random, DIRECTIONS)],
    offset: pick(random, [0, 0, 3]),
    count: pick(random, [0, 5, 10, 10, 200]),
  };
}

/** Returns a query with many matches, for a page anywhere among `documents` results. */
export function randomPageQuery(random: Random, documents: number): ModelQuery {
  const { text, matches } = pick<Condition>(random, [
    { text: '*', matches: () => true },
    { text: '@rank:[2 +inf]', matches: ({ rank = 0 }) => rank >= 2 },
    { text: '-zebra', matches: ({ words }) => !words?.includes('zebra') },
  ]);
  return {
    ...randomQuery(random, false),
    text,
    matches: (doc) => doc.n !== 'invalid' && matches(doc),
    k: undefined,
    offset: random.below(documents),
    count: pick(random, [1, 10, 60]),
  };
}

/** Returns all results, with ties in the order of their keys. Without SORTBY or KNN, the server's order may differ. */
export function bruteForce(
  query: ModelQuery,
  docs: readonly (readonly [string, Doc])[],
): (readonly [string, Doc])[] {
  let results = docs.filter(([, doc]) => query.matches(doc)).sort(by(() => 0));
  if (query.k !== undefined)
    results = results.sort(by(({ vector }) => squaredDistance(vector!, query.probe))).slice(0, query.k);
  if (query.sort === undefined) return results;
  const [field, direction] = query.sort;
  return results.sort(
    by((doc) => (field === 'words' ? doc.words?.join(' ') : doc[field]), direction === 'DESC'),
  );
}

/** Documents without a value come last in either direction. */
function by(sortValueOf: (doc: Doc) => number | string | undefined, isDescending = false) {
  return ([aKey, aDoc]: readonly [string, Doc], [bKey, bDoc]: readonly [string, Doc]): number => {
    const [a, b] = [sortValueOf(aDoc), sortValueOf(bDoc)];
    if (a === b) return aKey < bKey ? -1 : 1;
    if (a === undefined || b === undefined) return a === undefined ? 1 : -1;
    return (isDescending ? a > b : a < b) ? -1 : 1;
  };
}
