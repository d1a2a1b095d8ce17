/** What one turn of the event loop takes up is bounded for all clients together, and shared. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Connection, type RequestHandler } from '../../src/resp/connection.js';
import { FairScheduler } from '../../src/resp/fair-scheduler.js';
import { DEFAULT_CONNECTION_LIMITS } from '../../src/resp/limits.js';
import { OK } from '../../src/resp/reply.js';
import { FakeStream } from './fake-stream.js';

const CLIENTS = 10;
const A_TURN = 25;

interface Clients {
  readonly connections: Connection[];
  /** Each one's requests. */
  readonly taken: number[];
  /** What the next turn will run. */
  readonly deferred: (() => void)[];
  /** Returns how many requests the turn took up. */
  oneTurn(): number;
}

/** Ten clients that share turns of so many requests. */
function clients(requestsMax = A_TURN): Clients {
  const deferred: (() => void)[] = [];
  const scheduler = new FairScheduler((run) => void deferred.push(run), requestsMax);
  const taken: number[] = new Array(CLIENTS).fill(0);
  const all = (): number => taken.reduce((sum, one) => sum + one, 0);
  const connections = taken.map((_, id) => {
    const handler: RequestHandler = {
      execute: (_argv, reply) => {
        taken[id]!++;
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
    };
    return new Connection(new FakeStream(), options, () => handler);
  });
  const oneTurn = (): number => {
    const before = all();
    for (const run of deferred.splice(0)) run();
    return all() - before;
  };
  return { connections, taken, deferred, oneTurn };
}

const requests = (count: number): Buffer => Buffer.from('PING\n'.repeat(count));

test('what all clients together sent is taken up in turns of bounded size, and all of it', () => {
  const { connections, taken, oneTurn } = clients();
  for (const one of connections) one.received(requests(16));
  assert.equal(
    taken.reduce((sum, one) => sum + one, 0),
    A_TURN,
    'before the first turn',
  );
  for (let count = oneTurn(); count > 0; count = oneTurn()) assert.ok(count <= A_TURN);
  assert.deepEqual(
    taken,
    taken.map(() => 16),
  );
});

test('clients that have sent one request each get one callback for all their answers, and no turn of their own', () => {
  const { connections, deferred, oneTurn } = clients(1000);
  for (let round = 0; round < 20; round++) {
    for (const one of connections) one.received(requests(1));
    // The first rounds tell that many clients are active.
    if (round > 15) assert.equal(deferred.length, 1);
    oneTurn();
  }
  for (const { bytesSent } of connections) assert.equal(bytesSent, 20 * '+OK\r\n'.length);
});

test('clients whose pipelines never end keep nobody waiting for more than a turn of each', () => {
  const { connections, taken, oneTurn } = clients();
  for (const [id, one] of connections.entries()) one.received(requests(id < 3 ? 1000 : 1));
  assert.deepEqual(taken.slice(0, 3), [A_TURN, 0, 0], 'the first took up all that a turn allows');
  for (let turn = 0; turn < 3; turn++) oneTurn();
  assert.deepEqual(
    taken.slice(3),
    taken.slice(3).map(() => 1),
  );
  assert.ok(
    taken.slice(0, 3).every((count) => count >= A_TURN),
    taken.join(),
  );
});

test('an answer that comes later leaves when the callback that brought it returns, and what was held up behind it goes on', () => {
  const deferred: (() => void)[] = [];
  const atItsEnd: (() => void)[] = [];
  const scheduler = new FairScheduler(
    (run) => void deferred.push(run),
    A_TURN,
    (run) => void atItsEnd.push(run),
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
  const options = { id: 1, remoteAddress: 'a:1', localAddress: 'b:2', limits, scheduler };
  const connection = new Connection(stream, options, () => handler);
  const end = (queue: (() => void)[]): void => {
    for (const run of queue.splice(0)) run();
  };
  connection.received(requests(1));
  replies.shift()!();
  end(atItsEnd);
  assert.equal(connection.requestsInFlight, 0, 'sent without a turn');
  assert.equal(deferred.length, 0);
  connection.received(requests(3));
  assert.equal(replies.length, 2);
  replies.shift()!();
  end(atItsEnd);
  end(deferred);
  assert.equal(replies.length, 2, 'the third is taken up in place of the first');
});

for (const way of ['defer', 'flush', 'runInOrder'] as const)
  test(`what many clients have to be done at once is done over some turns, in the order of asking (${way})`, () => {
    const deferred: (() => void)[] = [];
    const done: number[] = [];
    let lastedMs = 0;
    const turns = new FairScheduler(
      (run) => void deferred.push(run),
      A_TURN,
      undefined,
      () => lastedMs,
    );
    const asked = Array.from({ length: 200 }, (_, at) => at);
    for (const at of asked)
      turns[way](() => {
        done.push(at);
        lastedMs++;
      });
    let mostDone = done.length;
    while (deferred.length > 0) {
      const before = done.length;
      lastedMs = 0;
      for (const run of deferred.splice(0)) run();
      mostDone = Math.max(mostDone, done.length - before);
    }
    assert.ok(mostDone < 50, `${mostDone} in one turn`);
    assert.deepEqual(done, asked);
  });
