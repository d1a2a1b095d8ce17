/**
 * Tests incremental encoding of large replies. It must produce the same bytes, avoid copying large strings,
 * and not delay other clients.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { ClientMemory } from '../../src/resp/client-memory.js';
import { Connection } from '../../src/resp/connection.js';
import { type Dialect, encodeIncrementally } from '../../src/resp/encoder.js';
import { FairScheduler } from '../../src/resp/fair-scheduler.js';
import { DEFAULT_CONNECTION_LIMITS } from '../../src/resp/limits.js';
import { array, bulk, integer, map, pairs, type Reply, simple } from '../../src/resp/reply.js';
import { ReplyWriter } from '../../src/resp/writer.js';
import { realEnv } from '../../testkit/real-env.js';
import { encoded } from './chunking.js';
import { FakeStream } from './fake-stream.js';

const DIALECTS: readonly Dialect[] = [2, 3, 'peer'];

function stepwise(reply: Reply, dialect: Dialect): Buffer[] {
  const out = new ReplyWriter();
  const chunks: Buffer[] = [];
  for (const passthrough of encodeIncrementally(reply, dialect, out)) {
    chunks.push(out.take());
    if (passthrough !== undefined) chunks.push(passthrough);
  }
  return [...chunks, out.take()];
}

test('incremental encoding produces the same bytes as direct encoding, in every dialect', async () => {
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
  await fc.assert(property, { numRuns: 300 });
});

test('data always remains after the last step, so that the final chunk is never empty', () => {
  // Regression test: four strings of 30,000 bytes ended exactly at a step, so the receiving node got no final
  // chunk and returned an error.
  for (const length of [30_000, 32_744, 32_768, 262_144, 300_000])
    for (let count = 1; count < 12; count++) {
      const items = array(Array.from({ length: count }, () => bulk(Buffer.alloc(length))));
      const out = new ReplyWriter();
      for (const _ of encodeIncrementally(items, 'peer', out)) out.take();
      assert.ok(out.length > 0, `${count} strings of ${length} bytes`);
    }
});

test('a large collection is encoded in small steps, and a large string is not copied', () => {
  const items = array(Array.from({ length: 100_000 }, (_, at) => bulk(`item ${at}`)));
  const steps = stepwise(items, 2);
  assert.ok(steps.length > 20 && steps.every(({ length }) => length < 40_000));
  const text = Buffer.alloc(1_000_000, 'x');
  const shared = stepwise(bulk(text), 2).filter((chunk) => chunk.buffer === text.buffer);
  assert.equal(
    shared.reduce((sum, { length }) => sum + length, 0),
    text.length,
  );
});

test('large replies are interleaved across loop iterations, and do not delay a small reply', () => {
  const large = array(Array.from({ length: 50_000 }, (_, at) => bulk(`item ${at}`)));
  const expected = encoded(large, 2);
  let iterationMs = 0;
  let deferred: (() => void)[] = [];
  const scheduler = new FairScheduler(
    (run) => void deferred.push(run),
    undefined,
    undefined,
    () => iterationMs++,
  );
  const clients = [large, large, integer(7)].map((reply) => clientOf(scheduler, reply));
  const lengths = (): number[] => clients.map(({ writes }) => Buffer.concat(writes).length);
  const runIteration = (): void => {
    const due = deferred;
    deferred = [];
    iterationMs = 0;
    for (const run of due) run();
  };
  for (let count = 0; count < clients.length; count++) runIteration();
  assert.equal(
    clients[2]!.text,
    ':7\r\n',
    'the small reply is sent before the large ones get a second time slice',
  );
  runIteration();
  runIteration();
  assert.ok(
    lengths().every((length, at) => at === 2 || (length > 0 && length < expected.length)),
    `${lengths()} of ${expected.length}`,
  );
  while (deferred.length > 0) runIteration();
  for (const { text } of clients.slice(0, 2)) assert.equal(text, expected.toString());
});

/** Returns the stream of a client that sends one request and gets `reply` immediately. */
function clientOf(scheduler: FairScheduler, reply: Reply): FakeStream {
  const stream = new FakeStream();
  const options = {
    ...{ id: 1, remoteAddress: 'a:1', localAddress: 'b:2' },
    limits: DEFAULT_CONNECTION_LIMITS,
    scheduler,
    memory: new ClientMemory(realEnv),
  };
  const connection = new Connection(stream, options, () => ({
    execute: (_argv, respond) => {
      respond(reply);
      return 'resume';
    },
    closed: () => {},
  }));
  connection.received(Buffer.from('ask\n'));
  return stream;
}
