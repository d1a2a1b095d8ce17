/** Random writes to hashes (`h:`), JSON documents (`j:`) and unindexed keys (`x:`), and their effects on the model. */
import type { Random } from '../../src/runtime/random.js';
import { pick } from '../sim/scenario.js';
import { type Doc, randomDoc, range } from './model.js';
import type { Request } from './requests.js';

export const TTL_MS = 20;
const FIELDS = ['tags', 'n', 'place', 'words', 'vector', 'label', 'rank', 'extra'] as const;
/** Enough fields to store a document in pages. */
const PADDING = range(150).map((at) => [`padding${at}`, 'p'.repeat(60)] as const);

export interface Write {
  readonly request: Request;
  /** The versions through which each key passes. Undefined means that the key is not a document of its index. */
  readonly versions: readonly (readonly [key: string, versions: readonly (Doc | undefined)[]])[];
}

export function toBlob(vector: readonly number[]): string {
  return Buffer.from(Float32Array.from(vector).buffer).toString('latin1');
}

function hashFields({ words, vector, ...others }: Doc): string[] {
  const values = { ...others, words: words?.join(' '), vector: vector && toBlob(vector) };
  return Object.entries(values).flatMap(([name, value]) =>
    value === undefined ? [] : [name, String(value)],
  );
}

function jsonFields(doc: Doc): object {
  // A number in an array is indexed and sorted like the number itself.
  const n = doc.n !== undefined && doc.rev % 7 === 0 ? [doc.n] : doc.n;
  return { ...doc, n, place: doc.place?.join(), words: doc.words?.join(', ') };
}

const isJson = (key: string): boolean => key.startsWith('j:');

/** Returns the commands that replace the key's value. */
export function store(key: string, doc: Doc): Request {
  const padding = doc.rev % 29 === 0 ? PADDING : [];
  const json = JSON.stringify({ ...jsonFields(doc), ...Object.fromEntries(padding) });
  return [
    ['DEL', key],
    isJson(key) ? ['JSON.SET', key, '$', json] : ['HSET', key, ...hashFields(doc), ...padding.flat()],
  ];
}

const atomically = (...parts: Request[]): Request => [['MULTI'], ...parts.flat(), ['EXEC']];

/** `other` is a second key of the same type. No other write may use either key at the same time. */
export function randomWrite(
  random: Random,
  rev: number,
  [key, other]: readonly [string, string],
  docs: ReadonlyMap<string, Doc>,
): Write {
  const [old, fresh, field] = [docs.get(key), randomDoc(random, rev), pick(random, FIELDS)];
  const one = (request: Request, ...versions: (Doc | undefined)[]): Write => ({
    request,
    versions: [[key, versions]],
  });
  const two = (request: Request, first: Doc | undefined, second: Doc): Write => ({
    request,
    versions: [
      [key, [first]],
      [other, [second]],
    ],
  });
  if (old === undefined) return one(atomically(store(key, fresh)), fresh);
  const without = { ...old, [field]: undefined };
  switch (random.below(18)) {
    case 0:
      return one(
        [
          pick(random, [
            ['DEL', key],
            ['UNLINK', key],
            ['SET', key, 'text'],
          ]),
        ],
        undefined,
      );
    case 1:
      return one([['PEXPIRE', key, `${TTL_MS}`]], undefined);
    case 2:
      if (isJson(key)) return one([['JSON.DEL', key, `$.${field}`]], without);
      return one([['HPEXPIRE', key, `${TTL_MS}`, 'FIELDS', '1', field]], without);
    case 3:
      return one([isJson(key) ? ['JSON.DEL', key, `$.${field}`] : ['HDEL', key, field]], without);
    case 4:
      return two([['RENAME', key, other]], undefined, old);
    case 5:
      return two([['COPY', key, other, 'REPLACE']], old, old);
    case 6:
      return one([['RENAME', key, `x:${rev}`]], undefined);
    case 7:
    case 8: {
      const second = randomDoc(random, rev);
      return two(atomically(store(key, fresh), store(other, second)), fresh, second);
    }
    default: {
      // A change of a single field becomes a patch.
      const changed: Doc = random.below(3) === 0 ? fresh : { rev, [field]: fresh[field] };
      const update = isJson(key)
        ? ['JSON.MERGE', key, '$', JSON.stringify(jsonFields(changed))]
        : ['HSET', key, ...hashFields(changed)];
      const changes = Object.entries(changed).filter(([, value]) => value !== undefined);
      return one([update], { ...old, ...Object.fromEntries(changes) });
    }
  }
}
