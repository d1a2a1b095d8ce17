/**
 * Tests reply batching. With many active clients, replies are sent at the end of the loop iteration. With
 * few, they are sent immediately.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type BatchedClient, ReplyBatcher } from '../../src/resp/reply-batcher.js';
import { LoopStages, STAGE } from '../../src/runtime/loop-stages.js';

/** `replyToAll` replies to each client once, and returns how many replies were sent immediately. */
function createHarness(clients: number): {
  replyToAll: () => number;
  endIteration: () => void;
  sent: number[];
} {
  const deferred: (() => void)[] = [];
  const sent: number[] = new Array(clients).fill(0);
  const batcher = new ReplyBatcher((run) => void deferred.push(run));
  const batchedClients = sent.map(
    (_, id): BatchedClient => ({
      round: 0,
      prepare: assert.fail,
      process: assert.fail,
      send: () => void sent[id]!++,
    }),
  );
  const all = (): number => sent.reduce((sum, one) => sum + one, 0);
  const replyToAll = (): number => {
    const before = all();
    for (const client of batchedClients) {
      batcher.countInput(client);
      batcher.send(client);
    }
    return all() - before;
  };
  const endIteration = (): void => {
    for (const run of deferred.splice(0)) run();
  };
  return { replyToAll, endIteration, sent };
}

test('replies to fifty clients are batched, and each is sent once', () => {
  const { replyToAll, endIteration, sent } = createHarness(50);
  for (let iteration = 0; iteration < 4; iteration++) {
    replyToAll();
    endIteration();
  }
  assert.equal(replyToAll(), 0, 'no reply is sent before the end of the iteration');
  endIteration();
  assert.deepEqual(new Set(sent), new Set([5]));
});

test('replies to three clients are always sent immediately', () => {
  const { replyToAll, endIteration } = createHarness(3);
  for (let iteration = 0; iteration < 100; iteration++) {
    assert.equal(replyToAll(), 3);
    endIteration();
  }
});

test('many clients are served in stages: writes reach Raft before reads run, and all of them before the first reply', () => {
  const deferred: (() => void)[] = [];
  const events: string[] = [];
  const stages = new LoopStages({ defer: (run) => void deferred.push(run) });
  const batcher = new ReplyBatcher((run, stage) => stages.defer(run, stage));
  const clients = Array.from(
    { length: 50 },
    (_, at): BatchedClient => ({
      round: 0,
      prepare() {
        events.push('hint');
        return at % 2 ? 'first' : undefined;
      },
      process() {
        events.push(at % 2 ? 'write' : 'read');
        if (at % 2) stages.defer(() => events.push('raft'), STAGE.raft);
        else batcher.send(this);
      },
      send: () => void events.push('reply'),
    }),
  );
  while (!batcher.isBatching) for (const client of clients) batcher.countInput(client);
  for (const client of clients) batcher.afterReads(client);
  assert.equal(events.length, 0);
  for (const run of deferred.splice(0)) run();
  assert.deepEqual(
    events,
    ['hint', 'hint', 'write', 'raft', 'read', 'reply'].flatMap((stage) => new Array(25).fill(stage)),
  );
  assert.equal(deferred.length, 0, 'the replies need no further iteration');
});

test('a request that waits for its data does not delay those of other clients', async () => {
  const processed: number[] = [];
  let endLoad = () => {};
  const load = new Promise<void>((resolve) => {
    endLoad = resolve;
  });
  const batcher = new ReplyBatcher(queueMicrotask);
  for (const [at, result] of [undefined, load, undefined].entries())
    batcher.afterReads({
      round: 0,
      prepare: () => result,
      process: () => processed.push(at),
      send: assert.fail,
    });
  await new Promise(setImmediate);
  assert.deepEqual(processed, [0, 2]);
  endLoad();
  await load;
  assert.deepEqual(processed, [0, 2, 1]);
});
