/** Slots are invisible: the same documents give the same replies, scores included, however they are divided. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import type { SearchTable } from '../../src/search/coordinator.js';
import { SCORERS } from '../../src/search/engine/scorers.js';
import { SearchService } from '../../src/search/service.js';
import { areOperationsDone } from '../sim/admin-operations.js';
import { pick } from '../sim/scenario.js';
import { withPipeline, words } from './client.js';
import { range } from './model.js';
import { selectedSeeds, withSearchCluster } from './scenario.js';

const DOCUMENTS = 400;
const QUERIES = 160;
/** The vectors are letters, so that a command is a line of text. */
const CREATE = `FT.CREATE i SCORE_FIELD boost SCHEMA title TEXT WEIGHT 2.5 body TEXT code TEXT NOSTEM tags TAG n NUMERIC
  v VECTOR FLAT 6 TYPE INT8 DIM 2 DISTANCE_METRIC L2`;
const WORDS = words(
  'stone run store running river runs jump storm rover jumped cloud clown 東京 zebra',
).concat(range(40).map((at) => `rare${at}`));

/** The first words are in most documents, and the last ones are missing from most slots. */
const randomWord = (random: Random): string => WORDS[Math.floor(WORDS.length * random.float() ** 4)]!;
const randomText = (random: Random, wordsMax: number): string =>
  range(1 + random.below(wordsMax))
    .map(() => randomWord(random))
    .join(' ');
const randomVector = (random: Random): string => pick(random, [...'adgkz']) + pick(random, [...'bcmx']);

function randomFields(random: Random): string[] {
  return [
    `title '${randomText(random, 3)}'`,
    `body '${randomText(random, pick(random, [2, 5, 40]))}'`,
    `code ${randomWord(random)}`,
    `tags t${random.below(30)},t${random.below(30)},t${random.below(30)}`,
    `n ${random.below(10) / 10}`,
    `v ${randomVector(random)}`,
    `boost ${pick(random, [1, 1, 0.5])}`,
  ];
}

/** The query between the batches builds segments, so that the later writes leave hidden entries in them. */
function randomWrites(random: Random): string[] {
  const inserts = range(DOCUMENTS).map(
    (at) => `HSET d${at} ${randomFields(random).slice(random.below(3)).join(' ')}`,
  );
  const changes = range(DOCUMENTS / 4).map(() => {
    const key = `d${random.below(DOCUMENTS)}`;
    const update = `HSET ${key} ${pick(random, randomFields(random))}`;
    return pick(random, [`DEL ${key}`, `HDEL ${key} body`, `HSET ${key} n invalid`, update, update]);
  });
  return [CREATE, 'FT.SYNUPDATE i water river cloud rare3', ...inserts, 'FT.SEARCH i *', ...changes];
}

function randomClause(random: Random, depth: number): string {
  const [word, other] = [randomWord(random), pick(random, WORDS)];
  if (depth === 0)
    return pick(random, [
      word,
      word,
      other,
      `@${pick(random, ['title', 'body', 'code'])}:${word}`,
      `${word.slice(0, 3)}*`,
      `*${word.slice(-2)}`,
      `%${other}%`,
      `"${word} ${randomWord(random)}"`,
      pick(random, ['@n:[0.2 0.7]', '@tags:{t1*}']),
    ]);
  const [a, b] = range(2).map(() => `(${randomClause(random, random.below(depth))})`);
  return pick(random, [
    `${a} ${b}`,
    `${a} | ${b}`,
    `(${word} ${a}) | ${other}`,
    `${a} ~${b}`,
    `${a} -${b}`,
    `${a}=>{$weight:0.3} | ${b}`,
  ]);
}

function randomCommand(random: Random): string {
  const text = randomClause(random, random.below(3));
  const options = `SCORER ${pick(random, Object.keys(SCORERS))} DIALECT 2`;
  const knn = `'(${text})=>[KNN 15 @v $v]' PARAMS 2 v ${randomVector(random)} ${options}`;
  const [search, aggregate] = ['SEARCH', 'AGGREGATE'].map((name) => `FT.${name} i '${text}' ${options}`);
  return pick(random, [
    `${search} NOCONTENT`,
    `${search} NOCONTENT WITHSCORES LIMIT 0 ${DOCUMENTS}`,
    `${search} NOCONTENT WITHSCORES LIMIT 0 ${DOCUMENTS} VERBATIM`,
    `${search} NOCONTENT WITHSCORES SORTBY n LIMIT 3 10`,
    `FT.SEARCH i '~(${text})' ${options} NOCONTENT WITHSCORES LIMIT ${256 + random.below(80)} 10`,
    `FT.SEARCH i ${knn} NOCONTENT ${pick(random, ['', 'WITHSCORES'])}`,
    `FT.AGGREGATE i ${knn} ADDSCORES LOAD 1 @__key`,
    `${aggregate} ADDSCORES LOAD 1 @__key ${pick(random, ['LIMIT 0 20', 'SORTBY 2 @__score DESC MAX 20'])}`,
    `${aggregate} ADDSCORES GROUPBY 1 @n REDUCE SUM 1 @__score AS sum REDUCE MAX 1 @__score AS best`,
    `${aggregate} APPLY split(@tags) AS tag GROUPBY 1 @tag REDUCE SUM 1 @n AS sum SORTBY 2 @sum DESC MAX 30`,
    `FT.SPELLCHECK i ${randomWord(random)}x DISTANCE 2`,
  ]);
}

for (const seed of selectedSeeds('1'))
  test(`replies do not depend on the number of slots, on splits or on merges (seed ${seed})`, async () => {
    const random = seededRandom(seed);
    const writes = randomWrites(random);
    const commands = range(QUERIES).map(() => randomCommand(random));
    let expected: unknown[] = [];
    const compare = (replies: readonly unknown[], when: string, from = 0): void => {
      for (const [at, reply] of replies.entries())
        assert.deepEqual(
          [when, commands[from + at], reply],
          [when, commands[from + at], expected[from + at]],
        );
    };
    await withPipeline(1, async (send) => {
      await send(...writes);
      expected = await send(...commands);
      for (const [at, reply] of expected.entries())
        assert.ok(Array.isArray(reply), `${commands[at]}: ${reply}`);
    });
    await withPipeline(4, async (send, sim) => {
      await send(...writes);
      compare(await send(...commands), 'with 4 slots');
      for (const slots of [6, 2]) {
        sim.placement.pm!.manager.operations.setSlots('default', slots).catch((reason) => {
          sim.scheduler.fail(reason);
        });
        let round = 0;
        do {
          const at = random.below(QUERIES);
          compare(await send(commands[at]!), `on the way to ${slots} slots`, at);
          await sim.scheduler.runUntil(sim.scheduler.nowUs + 10_000);
          assert.ok(++round < 5000, 'the operation did not finish');
        } while (!areOperationsDone(sim.placement));
        assert.equal(sim.placement.pm!.manager.state().tables[0]!.slots, slots);
        compare(await send(...commands), `with ${slots} slots`);
      }
    });
  });

test('FT.PROFILE lists the expansions of a pattern in order', () =>
  withPipeline(4, async (send) => {
    const terms = range(10).map((at) => `word${at}`);
    await send(CREATE, ...terms.map((term) => `HSET ${term} body ${term}`));
    assert.deepEqual(String(await send('FT.PROFILE i SEARCH QUERY wor* LIMIT 0 0')).match(/word\d/g), terms);
  }));

/** Checks how many rounds of requests each command takes. */
function checkRounds(
  context: TestContext,
  cluster: { readonly slots: number; readonly featureLevel?: number },
  expected: Readonly<Record<string, number>>,
): Promise<void> {
  let rounds = 0;
  const { open } = SearchService.prototype;
  context.mock.method(SearchService.prototype, 'open', function (this: SearchService, table: SearchTable) {
    const exchange: SearchTable['exchange'] = (kind, to, talk) => {
      if (to === 'all') rounds++;
      return table.exchange(kind, to, talk);
    };
    return open.call(this, { ...table, exchange });
  });
  return withSearchCluster(1, 0, { machines: 1, replicas: 1, ...cluster }, async (workload) => {
    await workload.run(words(CREATE), words('HSET a body fox n 1 v ab'));
    for (const [command, count] of Object.entries(expected)) {
      rounds = 0;
      const [reply] = (await workload.run(words(command))) as [unknown[]];
      assert.deepEqual([command, reply[0], rounds], [command, 1, count]);
    }
  });
}

const SCORED = ['FT.SEARCH i fox', 'FT.AGGREGATE i fox ADDSCORES GROUPBY 0 REDUCE MAX 1 @__score'];
const scoredIn = (rounds: number) => Object.fromEntries(SCORED.map((command) => [command, rounds]));

test('only a query that depends on statistics gathers them', (context) =>
  checkRounds(
    context,
    { slots: 2 },
    {
      ...scoredIn(2),
      'FT.SEARCH i fox SORTBY n': 1,
      'FT.SEARCH i fox LIMIT 0 0': 1,
      'FT.SEARCH i fox SCORER DISMAX': 1,
      'FT.SEARCH i fox SCORER DOCSCORE': 1,
      "FT.SEARCH i '@n:[1 1] -owl' WITHSCORES": 1,
      "FT.SEARCH i 'fox=>[KNN 1 @v $v]' PARAMS 2 v ab DIALECT 2": 1,
      'FT.AGGREGATE i fox GROUPBY 1 @n': 1,
      'FT.AGGREGATE i fox ADDSCORES LIMIT 0 0': 1,
    },
  ));

test('a single slot scores in one round', (context) => checkRounds(context, { slots: 1 }, scoredIn(1)));

test('nodes of feature level 8 are not asked for statistics', (context) =>
  checkRounds(context, { slots: 2, featureLevel: 8 }, scoredIn(1)));
