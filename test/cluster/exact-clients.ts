/**
 * Clients that know the reply to each of their commands in advance, because no other client uses their keys.
 * A command that is lost, repeated or reordered therefore shows in the next reply.
 */
import assert from 'node:assert/strict';
import type { PlainValue, RespClient } from '../../testkit/resp-client.js';

/** A command and its expected reply. */
export type Exchange = readonly [args: readonly string[], reply: PlainValue];

export interface Pattern {
  readonly name: string;
  /** Performs the client's `n`th step, from 1. */
  step(session: Session, n: number): Promise<unknown>;
  /** Returns the reads that verify both keys after `n` steps. */
  verification(keys: Keys, n: number): readonly Exchange[];
}

/** The two keys of a client. They may be in different slots. */
export interface Keys {
  readonly a: string;
  readonly b: string;
}

export interface Session extends Keys {
  readonly connection: RespClient;
  /** A second connection, for blocking commands. */
  readonly blocking: RespClient;
}

const PIPELINE_DEPTH = 6;
const SCRIPT = "return {redis.call('INCR', KEYS[1]), redis.call('INCRBY', KEYS[2], 2)}";

/** Sends the commands as one pipeline, and asserts that every reply is the expected one. */
export async function exchange(connection: RespClient, exchanges: readonly Exchange[]): Promise<void> {
  const actual = await Promise.all(exchanges.map(([args]) => connection.valueOrError(...args)));
  const expected = exchanges.map(([, reply]) => reply);
  assert.deepEqual(actual, expected, `expected ${JSON.stringify(expected)}, got ${JSON.stringify(actual)}`);
}

/** Returns the numbers from `first` to `last`. */
function range(first: number, last: number): number[] {
  return Array.from({ length: last - first + 1 }, (_, at) => first + at);
}

/** Returns the counter values that the `n`th pipeline produces. */
function pipelineValues(n: number): number[] {
  return range((n - 1) * PIPELINE_DEPTH + 1, n * PIPELINE_DEPTH);
}

function counter(key: string, value: number): Exchange {
  return [['GET', key], `${value}`];
}

function list(key: string, length: number): Exchange {
  return [['LRANGE', key, '0', '-1'], range(1, length).map(String)];
}

/** Blocks on the empty list `a`, and pushes an element to it when `canPush` resolves. */
export function blockAndPush(session: Session, n: number, canPush?: Promise<unknown>): Promise<unknown> {
  const { a, b, connection, blocking } = session;
  return Promise.all([
    exchange(blocking, [[['BLMOVE', a, b, 'LEFT', 'RIGHT', '0'], `${n}`]]),
    Promise.resolve(canPush).then(() => exchange(connection, [[['RPUSH', a, `${n}`], 1]])),
  ]);
}

export const BLMOVE: Pattern = {
  name: 'BLMOVE',
  step: (session, n) => blockAndPush(session, n),
  verification: ({ a, b }, n) => [list(a, 0), list(b, n)],
};

export const INCR: Pattern = {
  name: 'INCR',
  step: ({ connection, a }, n) => exchange(connection, [[['INCR', a], n]]),
  verification: ({ a }, n) => [counter(a, n)],
};

export const TWO_KEY_PATTERNS: readonly Pattern[] = [
  {
    name: 'pipeline of writes',
    step: ({ connection, a, b }, n) =>
      exchange(
        connection,
        pipelineValues(n).flatMap((value): Exchange[] => [
          [['INCR', a], value],
          [['RPUSH', b, `${value}`], value],
        ]),
      ),
    verification: ({ a, b }, n) => [counter(a, n * PIPELINE_DEPTH), list(b, n * PIPELINE_DEPTH)],
  },
  {
    name: 'pipeline of reads and writes',
    step: ({ connection, a, b }, n) =>
      exchange(
        connection,
        pipelineValues(n).flatMap((value): Exchange[] => [
          [['GET', b], value === 1 ? null : `${value - 1}`],
          [['INCR', a], value],
          counter(a, value),
          [['INCR', b], value],
        ]),
      ),
    verification: ({ a, b }, n) => [counter(a, n * PIPELINE_DEPTH), counter(b, n * PIPELINE_DEPTH)],
  },
  {
    name: 'MULTI',
    step: ({ connection, a, b }, n) =>
      exchange(connection, [
        [['MULTI'], 'OK'],
        [['INCR', a], 'QUEUED'],
        [['INCRBY', b, '2'], 'QUEUED'],
        [['EXEC'], [n, 2 * n]],
        counter(a, n),
      ]),
    verification: ({ a, b }, n) => [counter(a, n), counter(b, 2 * n)],
  },
  {
    name: 'script',
    step: ({ connection, a, b }, n) =>
      exchange(connection, [
        [
          ['EVAL', SCRIPT, '2', a, b],
          [n, 2 * n],
        ],
      ]),
    verification: ({ a, b }, n) => [counter(a, n), counter(b, 2 * n)],
  },
  BLMOVE,
];
