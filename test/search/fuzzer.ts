/** Mutates search commands, and runs them in a simulated node, which stops on any unexpected exception. */
import assert from 'node:assert/strict';
import { CommandError } from '../../src/commands/core/command-spec.js';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import { ArgumentReader } from '../../src/search/arguments.js';
import { parseCreate } from '../../src/search/commands/schema.js';
import type { IndexDefinition } from '../../src/search/index/definition.js';
import { parseQuery } from '../../src/search/query/parser.js';
import { pick } from '../sim/scenario.js';
import { randomQuery, range } from './model.js';
import { populate, withSearchCluster } from './scenario.js';
import { createCommand, INDEXES } from './workload.js';
import { toBlob } from './writes.js';

const TOKENS = [
  ...'()[]{}|-~@:*%$"\'\\,;=<>!+.? \0\r\n\xff\xc4\xa2\xb5',
  ...`=> =>{$weight:1e308} =>{$slop:-inf;$inorder:true} =>{$yield_distance_as:n} =>[KNN $probe $nan $empty $text
  @tags: @n: @place: @words: @vector: @n!= @n>= @words|words: VECTOR_RANGE AS EF_RUNTIME ismissing( w' w'*?\\' "" {""}
  inf -inf nan 1e999 -0 0 1 9007199254740991 km stone the __proto__ constructor`.split(/\s+/),
];
const ARGUMENTS = [
  '',
  ...TOKENS,
  ...`2 3 4 -1 1.5 1000000 n tags words place vector distance $ $.n $..* $.tags[*] $[?(@.n>1)] $.[ ON HASH JSON PREFIX
  SCHEMA TAG TEXT NUMERIC GEO VECTOR HNSW FLOAT16 INT8 COSINE IP SEPARATOR WEIGHT SORTABLE NOINDEX INDEXEMPTY
  INDEXMISSING CASESENSITIVE NOSTEM STOPWORDS LANGUAGE SCORE`.split(/\s+/),
];
const OPTIONS =
  `NOCONTENT,WITHSCORES,WITHSORTKEYS,WITHPAYLOADS,VERBATIM,NOSTOPWORDS,INORDER,SLOP 1,LIMIT 0 0,LIMIT 2 500,
SORTBY n DESC,SORTBY words,SORTBY vector,SORTBY distance,RETURN 3 n AS m,RETURN 2 $..* distance,INKEYS 2 h:1 j:1,
INFIELDS 2 words n,FILTER n 0 inf,GEOFILTER place 0 0 900 km,TIMEOUT 1000,SCORER BM25,DIALECT 1,DIALECT 3`
    .split(/,\n?/)
    .map((option) => option.split(' '));
const PARAMS = [
  ['probe', toBlob([1, 2, 3])],
  ['nan', toBlob([Number.NaN, Number.POSITIVE_INFINITY, 0])],
  ['empty', ''],
  ['text', 'sto\xff*'],
] as const;

function mutate(
  random: Random,
  items: readonly string[],
  tokens: readonly string[],
  editsMax: number,
): string[] {
  const result = [...items];
  for (let edits = random.below(editsMax + 1); edits > 0; edits--)
    result.splice(
      random.below(result.length + 1),
      random.below(3),
      ...range(random.below(3)).map(() => pick(random, tokens)),
    );
  return result;
}

function fuzzedQuery(random: Random): string {
  if (random.below(4) === 0) return mutate(random, [], TOKENS, 8).join('');
  return mutate(random, randomQuery(random, false).text.match(/[@$]?\w+|./g)!, TOKENS, 2).join('');
}

function definitionOf(argv: readonly string[]): IndexDefinition {
  return { id: 1, ...parseCreate(new ArgumentReader(argv.map((arg) => Buffer.from(arg, 'latin1')))) };
}

export function parse(text: string, dialect: number, index = definitionOf(createCommand('h'))): unknown {
  return parseQuery(index, { text, dialect, filters: [], params: PARAMS });
}

export function fuzzParsers(seed: number, count: number): void {
  const random = seededRandom(seed);
  const index = definitionOf(createCommand('h'));
  let accepted = 0;
  for (let at = 0; at < count; at++) {
    const input =
      at % 8 === 0 ? mutate(random, createCommand(pick(random, INDEXES)), ARGUMENTS, 3) : fuzzedQuery(random);
    try {
      if (typeof input === 'string') parse(input, 1 + random.below(2), index);
      else definitionOf(input);
      accepted++;
    } catch (error) {
      assert.ok(
        error instanceof CommandError && !/[\r\n]/.test(error.message),
        `${JSON.stringify(input)}: ${error}`,
      );
    }
  }
  assert.ok(accepted > count / 5 && accepted < count, `${accepted} of ${count} inputs were accepted`);
}

export function fuzzCommands(seed: number, rounds: number): Promise<void> {
  return withSearchCluster(seed, 8, { machines: 1, replicas: 1, slots: 2 }, async (workload) => {
    const { random } = workload;
    await populate(workload);
    const search = (): string[] => [
      ...['FT.SEARCH', pick(random, [...INDEXES, 'fuzzed']), fuzzedQuery(random)],
      ...['PARAMS', `${2 * PARAMS.length}`, ...PARAMS.flat(), 'DIALECT', '2'],
      ...mutate(
        random,
        range(random.below(4)).flatMap(() => pick(random, OPTIONS)),
        ARGUMENTS,
        random.below(2),
      ),
    ];
    let answered = 0;
    for (let round = 0; round < rounds; round++) {
      const schema = mutate(random, createCommand(pick(random, INDEXES)).slice(2), ARGUMENTS, 1);
      const replies = await workload.run(
        ['FT.DROPINDEX', 'fuzzed'],
        ['FT.CREATE', 'fuzzed', ...schema],
        ['FT.ALTER', 'fuzzed', 'SCHEMA', 'ADD', ...mutate(random, ['$..*', 'TEXT'], ARGUMENTS, 1)],
        ['FT.INFO', 'fuzzed'],
        ...range(20).map(search),
      );
      for (const reply of replies)
        if (reply instanceof Error) assert.doesNotMatch(reply.message, /internal|unexpected/i);
      answered += replies.slice(4).filter(Array.isArray).length;
    }
    assert.ok(answered > 2 * rounds, `only ${answered} searches were valid`);
    await workload.checkQueries(4);
  });
}
