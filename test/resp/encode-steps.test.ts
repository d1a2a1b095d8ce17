/** Large replies leave in steps: the same bytes, large strings without a copy, and nobody behind them waits for all of it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { Connection } from '../../src/resp/connection.js';
import { type Dialect, encodeIncrementally } from '../../src/resp/encoder.js';
import { FairScheduler } from '../../src/resp/fair-scheduler.js';
import { DEFAULT_CONNECTION_LIMITS } from '../../src/resp/limits.js';
import { array, bulk, integer, map, pairs, type Reply, simple } from '../../src/resp/reply.js';
import { ReplyWriter } from '../../src/resp/writer.js';
import { FakeStream } from './fake-stream.js';
import { encoded } from './feeding.js';

const DIALECTS: readonly Dialect[] = [2, 3, 'peer'];

function stepwise(reply: Reply, dialect: Dialect): Buffer[] {
  const out = new ReplyWriter();
  const pieces: Buffer[] = [];
  for (const handedOn of encodeIncrementally(reply, dialect, out)) {
    pieces.push(out.take());
    if (handedOn !== undefined) pieces.push(handedOn);
  }
  return [...pieces, out.take()];
}

test('any reply gives the same bytes in steps as at once, in every dialect', () => {
  const leaf = fc.oneof(
    fc.integer({ min: 0, max: 100_000 }).map((length) => bulk(Buffer.alloc(length, 'x'))),
    fc.integer().map(integer),
    fc.constant(simple('OK')),
  );
  const { reply } = fc.letrec<{ reply: Reply }>((tie) => ({
    reply: fc.oneof(
      { maxDepth: 3 },
      leaf,
      fc.array(tie('reply'), { maxLength: 5 }).map(array),
      fc.array(fc.tuple(tie('reply'), tie('reply')), { maxLength: 5 }).map(map),
      fc.array(fc.tuple(tie('reply'), tie('reply')), { maxLength: 5 }).map(pairs),
    ),
  }));
  const property = fc.property(reply, fc.constantFrom(...DIALECTS), (one, dialect) =>
    assert.ok(Buffer.concat(stepwise(one, dialect)).equals(encoded(one, dialect))),
  );
  fc.assert(property, { numRuns: 300 });
});

test('something is left to follow each step: a node that sends a reply in parts marks the last one', () => {
  // Four of 30,000 bytes once came to an end with a step, and the node that they were sent to answered with an error.
  for (const length of [30_000, 32_744, 32_768, 262_144, 300_000])
    for (let count = 1; count < 12; count++) {
      const items = array(Array.from({ length: count }, () => bulk(Buffer.alloc(length))));
      const out = new ReplyWriter();
      for (const _ of encodeIncrementally(items, 'peer', out)) out.take();
      assert.ok(out.length > 0, `${count} strings of ${length} bytes`);
    }
});

test('no step of a large collection is long, and a large string is handed on as it is', () => {
  const items = array(Array.from({ length: 100_000 }, (_, at) => bulk(`item ${at}`)));
  const steps = stepwise(items, 2);
  assert.ok(steps.length > 20 && steps.every(({ length }) => length < 40_000));
  const text = Buffer.alloc(1_000_000, 'x');
  const shared = stepwise(bulk(text), 2).filter((piece) => piece.buffer === text.buffer);
  assert.equal(
    shared.reduce((sum, { length }) => sum + length, 0),
    text.length,
  );
});

test("when a turn's time is over large replies go on in the next one, side by side, and a small one doesn't wait for them", () => {
  const large = array(Array.from({ length: 50_000 }, (_, at) => bulk(`item ${at}`)));
  const whole = encoded(large, 2);
  let turnMs = 0;
  let deferred: (() => void)[] = [];
  const turns = new FairScheduler(
    (run) => void deferred.push(run),
    undefined,
    undefined,
    () => turnMs++,
  );
  const clients = [large, large, integer(7)].map((reply) => clientOf(turns, reply));
  const lengths = (): number[] => clients.map(({ writes }) => Buffer.concat(writes).length);
  const turn = (): void => {
    const due = deferred;
    deferred = [];
    turnMs = 0;
    for (const run of due) run();
  };
  for (let count = 0; count < clients.length; count++) turn();
  assert.equal(clients[2]!.text, ':7\r\n', 'it comes to its turn before those that had theirs');
  turn();
  turn();
  assert.ok(
    lengths().every((length, at) => at === 2 || (length > 0 && length < whole.length)),
    `${lengths()} of ${whole.length}`,
  );
  while (deferred.length > 0) turn();
  for (const { text } of clients.slice(0, 2)) assert.equal(text, whole.toString());
});

/** Asks once, and is answered at once. */
function clientOf(scheduler: FairScheduler, reply: Reply): FakeStream {
  const stream = new FakeStream();
  const options = {
    ...{ id: 1, remoteAddress: 'a:1', localAddress: 'b:2' },
    limits: DEFAULT_CONNECTION_LIMITS,
    scheduler,
  };
  const connection = new Connection(stream, options, () => ({
    execute: (_argv, answer) => {
      answer(reply);
      return 'resume';
    },
    closed: () => {},
  }));
  connection.received(Buffer.from('ask\n'));
  return stream;
}
