/**
 * A table with several slots must behave like one server: multi-key commands are atomic, and pipelines take effect
 * in order. The keys `a` and `b` are in different slots.
 *
 * Each test runs with the leaders together and apart. The clients use different nodes, and the delay between them is
 * varied, so that the second one arrives at every stage of the first one's commands.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type ScriptedFailover, withScriptedFailover } from './scripted-failover.js';

interface Race {
  /** Runs before each round. */
  readonly setup: readonly string[];
  readonly first: readonly string[];
  readonly second: readonly string[];
  /** Runs after each round. */
  readonly finish?: readonly string[];
  /** The replies to `second` and `finish` that one server can give. */
  readonly allowed: readonly (readonly unknown[])[];
}

const DELAYS_MS = Array.from({ length: 40 }, (_, at) => at * 0.1);
const OLD = ['MSET a old b old'];
const OLD_OR_NEW = [[['old', 'old']], [['new', 'new']]];

const RACES: Readonly<Record<string, Race>> = {
  'two concurrent MSETs leave the values of one of them': {
    setup: [],
    first: ['MSET a x b x'],
    second: ['MSET a y b y'],
    finish: ['MGET a b'],
    allowed: [
      ['OK', ['x', 'x']],
      ['OK', ['y', 'y']],
    ],
  },
  'MGET never sees half of an MSET': {
    setup: OLD,
    first: ['MSET a new b new'],
    second: ['MGET a b'],
    allowed: OLD_OR_NEW,
  },
  'MGET never sees half of a MULTI': {
    setup: OLD,
    first: ['MULTI', 'SET a new', 'SET b new', 'EXEC'],
    second: ['MGET a b'],
    allowed: OLD_OR_NEW,
  },
  'one of two concurrent DELs deletes both keys': {
    setup: OLD,
    first: ['DEL a b'],
    second: ['DEL a b'],
    allowed: [[0], [2]],
  },
  'EXISTS never sees half of a DEL': {
    setup: OLD,
    first: ['DEL a b'],
    second: ['EXISTS a b'],
    allowed: [[0], [2]],
  },
  'DBSIZE counts a key once while it is renamed': {
    setup: ['DEL b', 'SET a old'],
    first: ['RENAME a b'],
    second: ['DBSIZE'],
    allowed: [[1]],
  },
  'a transaction never sees half of a FLUSHDB': {
    setup: OLD,
    first: ['FLUSHDB'],
    second: ['MULTI', 'EXISTS a b', 'EXEC'],
    allowed: [
      ['OK', 'QUEUED', [0]],
      ['OK', 'QUEUED', [2]],
    ],
  },
  'a job that is stored and then queued in a pipeline exists once it is in the queue': {
    setup: ['DEL a b'],
    first: ['SET a job', 'RPUSH b a'],
    second: ['MULTI', 'LLEN b', 'EXISTS a', 'EXEC'],
    allowed: [
      [0, 0],
      [0, 1],
      [1, 1],
    ].map((counts) => ['OK', 'QUEUED', 'QUEUED', counts]),
  },
  'pipelined reads never go back in time': {
    setup: OLD,
    first: ['MULTI', 'SET a new', 'SET b new', 'EXEC'],
    second: ['GET a', 'GET b'],
    allowed: [
      ['old', 'old'],
      ['old', 'new'],
      ['new', 'new'],
    ],
  },
};

async function play(cluster: ScriptedFailover, race: Race): Promise<void> {
  const allowed = race.allowed.map((replies) => JSON.stringify(replies));
  const [first, second] = [cluster.connect(1), cluster.connect(2)];
  for (const delayMs of DELAYS_MS) {
    if (race.setup.length > 0) await first.run(...race.setup);
    first.send(...race.first);
    await cluster.pass(delayMs);
    const replies = await second.run(...race.second);
    await first.replies();
    if (race.finish) replies.push(...(await second.run(...race.finish)));
    const found = JSON.stringify(replies);
    assert.ok(allowed.includes(found), `${found} after a delay of ${delayMs.toFixed(1)} ms`);
  }
}

for (const [name, race] of Object.entries(RACES))
  test(name, () =>
    withScriptedFailover({ slots: 2 }, async (cluster) => {
      for (const leaders of [
        [1, 1],
        [1, 2],
        [2, 1],
      ]) {
        await cluster.placeLeaders(leaders);
        await play(cluster, race);
      }
    }),
  );
