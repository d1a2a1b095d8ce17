/** Tests that the work of one event loop iteration is limited, and shared fairly among all clients. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ClientMemory } from '../../src/resp/client-memory.js';
import { Connection, type RequestHandler } from '../../src/resp/connection.js';
import { FairScheduler } from '../../src/resp/fair-scheduler.js';
import { DEFAULT_CONNECTION_LIMITS } from '../../src/resp/limits.js';
import { OK } from '../../src/resp/reply.js';
import { LoopStages, STAGE } from '../../src/runtime/loop-stages.js';
import { realEnv } from '../../testkit/real-env.js';
import { FakeStream } from './fake-stream.js';

const CLIENTS = 10;
const REQUESTS_PER_ITERATION = 25;

interface Clients {
  readonly connections: Connection[];
  /** The number of executed requests per client. */
  readonly executed: number[];
  /** The callbacks for the next iteration. */
  readonly deferred: (() => void)[];
  /** Runs one iteration, and returns the number of requests executed. */
  runIteration(): number;
}

/** Creates ten clients that share a limit of `requestsMax` requests per iteration. */
function clients(requestsMax = REQUESTS_PER_ITERATION): Clients {
  const deferred: (() => void)[] = [];
  const defer = (run: () => void) => void deferred.push(run);
  const stages = new LoopStages({ defer });
  const scheduler = new FairScheduler(
    (run, stage) => (stage === undefined ? defer(run) : stages.defer(run, stage)),
    requestsMax,
  );
  const executed: number[] = new Array(CLIENTS).fill(0);
  const all = (): number => executed.reduce((sum, one) => sum + one, 0);
  const connections = executed.map((_, id) => {
    const handler: RequestHandler = {
      execute: (_argv, reply) => {
        executed[id]!++;
        reply(OK);
        return 'resume';
      },
      closed: () => {},
    };
    const options = {
      id,
      remoteAddress: 'a:1',
      localAddress: 'b:2',
      limits: DEFAULT_CONNECTION_LIMITS,
      scheduler,
      memory: new ClientMemory(realEnv),
    };
    return new Connection(new FakeStream(), options, () => handler);
  });
  const runIteration = (): number => {
    const before = all();
    for (const run of deferred.splice(0)) run();
    return all() - before;
  };
  return { connections, executed, deferred, runIteration };
}

const requests = (count: number): Buffer => Buffer.from('PING\n'.repeat(count));

test('a request that waits for its batch is executed once if the connection is reset', () => {
  const { connections, executed, runIteration } = clients(1000);
  for (let round = 0; round < 10; round++) {
    for (const one of connections) one.received(requests(1));
    runIteration();
  }
  connections[0]!.received(requests(1));
  assert.equal(executed[0], 10, 'the request waits');
  connections[0]!.closed();
  runIteration();
  assert.equal(executed[0], 11);
});

test('the requests of all clients are executed, with a limit per iteration', () => {
  const { connections, executed, runIteration } = clients();
  for (const one of connections) one.received(requests(16));
  assert.equal(
    executed.reduce((sum, one) => sum + one, 0),
    REQUESTS_PER_ITERATION,
    'before the first deferred iteration',
  );
  for (let count = runIteration(); count > 0; count = runIteration())
    assert.ok(count <= REQUESTS_PER_ITERATION);
  assert.deepEqual(
    executed,
    executed.map(() => 16),
  );
});

test('clients with one request each share the callbacks of one iteration', () => {
  const { connections, deferred, runIteration } = clients(1000);
  for (let round = 0; round < 20; round++) {
    for (const one of connections) one.received(requests(1));
    // The scheduler needs a few rounds to detect that many clients are active.
    if (round > 15) assert.equal(deferred.length, Object.keys(STAGE).length);
    runIteration();
  }
  for (const { bytesSent } of connections) assert.equal(bytesSent, 20 * '+OK\r\n'.length);
});

test('clients with long pipelines delay others by at most one iteration each', () => {
  const { connections, executed, runIteration } = clients();
  for (const [id, one] of connections.entries()) one.received(requests(id < 3 ? 1000 : 1));
  assert.deepEqual(
    executed.slice(0, 3),
    [REQUESTS_PER_ITERATION, 0, 0],
    'the first client used up the limit',
  );
  for (let iteration = 0; iteration < 3; iteration++) runIteration();
  assert.deepEqual(
    executed.slice(3),
    executed.slice(3).map(() => 1),
  );
  assert.ok(
    executed.slice(0, 3).every((count) => count >= REQUESTS_PER_ITERATION),
    executed.join(),
  );
});

test('a delayed reply is sent at the end of its callback, and unblocks the next request', () => {
  const deferred: (() => void)[] = [];
  const afterCallback: (() => void)[] = [];
  const scheduler = new FairScheduler(
    (run) => void deferred.push(run),
    REQUESTS_PER_ITERATION,
    (run) => void afterCallback.push(run),
  );
  const replies: (() => void)[] = [];
  const stream = new FakeStream();
  const handler: RequestHandler = {
    execute: (_argv, reply) => {
      replies.push(() => reply(OK));
      return 'resume';
    },
    closed: () => {},
  };
  const limits = { ...DEFAULT_CONNECTION_LIMITS, requestsInFlightMax: 2 };
  const options = {
    id: 1,
    remoteAddress: 'a:1',
    localAddress: 'b:2',
    limits,
    scheduler,
    memory: new ClientMemory(realEnv),
  };
  const connection = new Connection(stream, options, () => handler);
  const end = (queue: (() => void)[]): void => {
    for (const run of queue.splice(0)) run();
  };
  connection.received(requests(1));
  replies.shift()!();
  end(afterCallback);
  assert.equal(connection.requestsInFlight, 0, 'the reply is sent without another iteration');
  assert.equal(deferred.length, 0);
  connection.received(requests(3));
  assert.equal(replies.length, 2);
  replies.shift()!();
  end(afterCallback);
  end(deferred);
  assert.equal(replies.length, 2, 'the third request starts when the first completes');
});

for (const method of ['defer', 'flush', 'runInOrder'] as const)
  test(`a burst of work is spread over several iterations, in order (${method})`, () => {
    const deferred: (() => void)[] = [];
    const done: number[] = [];
    let elapsedMs = 0;
    const fairScheduler = new FairScheduler(
      (run) => void deferred.push(run),
      REQUESTS_PER_ITERATION,
      undefined,
      () => elapsedMs,
    );
    const submitted = Array.from({ length: 200 }, (_, at) => at);
    for (const at of submitted)
      fairScheduler[method](() => {
        done.push(at);
        elapsedMs++;
      });
    let maxPerIteration = done.length;
    while (deferred.length > 0) {
      const before = done.length;
      elapsedMs = 0;
      for (const run of deferred.splice(0)) run();
      maxPerIteration = Math.max(maxPerIteration, done.length - before);
    }
    assert.ok(maxPerIteration < 50, `${maxPerIteration} tasks in one iteration`);
    assert.deepEqual(done, submitted);
  });

test('a client that is waiting for its turn is not overtaken by later flushes', () => {
  const afterCallback: (() => void)[] = [];
  const deferred: (() => void)[] = [];
  const scheduler = new FairScheduler(
    (run) => void deferred.push(run),
    undefined,
    (run) => void afterCallback.push(run),
    () => 100,
  );
  const order: string[] = [];
  scheduler.deferFirst(() => order.push('client'));
  for (let at = 0; at < 100; at++) scheduler.flush(() => order.push('flush'));
  afterCallback.shift()!();
  const flushedAtOnce = order.length;
  while (deferred.length > 0) deferred.shift()!();
  assert.ok(flushedAtOnce < 100);
  assert.deepEqual([order.indexOf('client'), order.length], [flushedAtOnce, 101]);
});

test('a client that finds the time used up keeps its place ahead of those that did not run', () => {
  const deferred: (() => void)[] = [];
  let elapsedMs = 0;
  const scheduler = new FairScheduler(
    (run) => void deferred.push(run),
    undefined,
    undefined,
    () => elapsedMs,
  );
  const order: string[] = [];
  const client = (): void => {
    if (scheduler.isBudgetSpent) scheduler.deferFirst(client);
    else order.push('client');
  };
  const slowFlush = (): void => {
    elapsedMs += 100;
    order.push('flush');
  };
  scheduler.deferFirst(slowFlush);
  scheduler.deferFirst(client);
  for (let at = 0; at < 100; at++) scheduler.deferFirst(slowFlush);
  deferred.shift()!();
  const ranAtOnce = order.length;
  elapsedMs = 0;
  deferred.shift()!();
  assert.equal(order.indexOf('client'), ranAtOnce);
});
