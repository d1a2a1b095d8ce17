/**
 * Tests commands that send a long sequence of requests to local slots, which reply at once. The stack must not grow
 * with the length of the sequence, and other work must be able to run in between.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { parseInterval } from '../../src/commands/keys/key-intervals.js';
import { BlockedCall } from '../../src/node/clients/blocked/blocked-call.js';
import { BlockedCalls } from '../../src/node/routing/blocked-calls.js';
import { collectPages, KeysScanQueue, scanAllKeys } from '../../src/node/routing/keys-scan.js';
import { scanRange } from '../../src/node/routing/range-scan.js';
import type { RouteOutcome } from '../../src/node/routing/route.js';
import { array, bulk, NULL, NULL_ARRAY, OK, type Reply } from '../../src/resp/reply.js';
import { toArgs } from '../../src/util/bytes.js';
import { VirtualClock } from '../pm/virtual-env.js';
import { table } from './session-harness.js';

const STEPS = 16_384;
const done = (reply: Reply): RouteOutcome => ({ kind: 'done', replies: [reply] });

/** An event loop in which the time of an iteration is up after `stepsPerIteration` steps. */
class Loop {
  steps = 0;
  iterations = 1;
  private stepsAtStart = 0;
  private readonly deferred: (() => void)[] = [];

  constructor(private readonly stepsPerIteration: number) {}

  defer(run: () => void): void {
    this.deferred.push(run);
  }

  isTimeUp(): boolean {
    return this.steps - this.stepsAtStart >= this.stepsPerIteration;
  }

  drain(): void {
    while (this.deferred.length > 0) {
      this.iterations++;
      this.stepsAtStart = this.steps;
      for (const run of this.deferred.splice(0)) run();
    }
  }
}

test('KEYS also yields if its pages arrive in microtasks', async () => {
  const loop = new Loop(10);
  collectPages(
    Buffer.from('0'),
    loop,
    (_, reply) => queueMicrotask(() => reply(done(array([bulk(String(++loop.steps % STEPS)), array([])])))),
    () => {},
  );
  await turn();
  assert.equal(loop.steps, 10);
});

for (const iterations of [1, 16]) {
  test(`KEYS reads ${STEPS} pages in ${iterations} iterations`, () => {
    const loop = new Loop(STEPS / iterations);
    const outcomes: string[] = [];
    scanAllKeys(
      Buffer.from('*'),
      false,
      loop,
      ([, cursor], reply) => {
        assert.equal(Number(cursor), loop.steps);
        reply(done(array([bulk(String(++loop.steps % STEPS)), array([])])));
      },
      ({ kind }) => outcomes.push(kind),
    );
    loop.drain();
    assert.deepEqual([outcomes, loop.steps, loop.iterations], [['done'], STEPS, iterations]);
  });

  test(`a blocking command tries ${STEPS} parts in ${iterations} iterations, and checks its keys twice`, () => {
    const loop = new Loop(STEPS / iterations);
    const { env } = new VirtualClock().env(1);
    const parts = Array.from({ length: STEPS }, (_, groupId) => ({ groupId, argv: [] }));
    let checks = 0;
    const call = new BlockedCall(
      {
        env,
        scheduler: loop,
        calls: new BlockedCalls(env),
        queue: {
          name: 'session',
          execute(groupId, request) {
            assert.equal(groupId, loop.steps++);
            request.done(done(NULL_ARRAY), { nodeId: 1, term: 1 });
          },
        },
        leave: () => {},
        rejection: () => void checks++,
        route: () => ({ parts }),
        rerouteMsMax: 0,
      },
      { tableId: 0, kind: 'write', timeoutMs: Number.POSITIVE_INFINITY },
      () => assert.fail('the call has ended'),
    );
    call.start();
    loop.drain();
    assert.deepEqual([call.isWaiting, checks], [true, 2]);
    assert.ok(loop.iterations >= iterations);
  });
}

test(`${STEPS} KEYS commands with different patterns run after the one that they wait for`, () => {
  const loop = new Loop(STEPS);
  const queue = new KeysScanQueue(loop);
  const first: ((reply: Reply) => void)[] = [];
  const count = () => void loop.steps++;
  queue.enqueue('first', (reply) => void first.push(reply), count);
  for (let at = 1; at < STEPS; at++) queue.enqueue(`${at}`, (reply) => reply(OK), count);
  assert.equal(loop.steps, 0);
  first[0]!(OK);
  loop.drain();
  assert.equal(loop.steps, STEPS);
});

test(`TALUS.RANGE passes ${STEPS} empty slots`, () => {
  const starts = Array.from({ length: STEPS }, (_, at) => (at === 0 ? '' : `${100_000 + at}`));
  const slots = { ...table(0, 'default', STEPS), by: 'range', starts } as const;
  const visited: number[] = [];
  const outcomes: string[] = [];
  scanRange(slots, parseInterval(Buffer.from('-'), Buffer.from('+')), toArgs('TALUS.RANGE', '-', '+'), {
    send(slot, _argv, reply) {
      visited.push(slot);
      reply(done(array([NULL, array([])])));
    },
    done: ({ kind }) => outcomes.push(kind),
  });
  assert.deepEqual([outcomes, visited], [['done'], starts.map((_, at) => at)]);
});
