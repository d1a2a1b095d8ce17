/** Answers of many clients leave behind the last request of a turn of the event loop, those of a few at once. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type BatchedClient, ReplyBatcher } from '../../src/resp/reply-batcher.js';

/** `ask` answers each client once and says who was sent something before the turn ended. */
function world(clients: number): { ask: () => number; endTurn: () => void; sent: number[] } {
  const deferred: (() => void)[] = [];
  const sent: number[] = new Array(clients).fill(0);
  const together = new ReplyBatcher((run) => void deferred.push(run));
  const replied = sent.map((_, id): BatchedClient => ({ round: 0, send: () => void sent[id]!++ }));
  const all = (): number => sent.reduce((sum, one) => sum + one, 0);
  const ask = (): number => {
    const before = all();
    for (const client of replied) together.send(client);
    return all() - before;
  };
  const endTurn = (): void => {
    for (const run of deferred.splice(0)) run();
  };
  return { ask, endTurn, sent };
}

test('fifty clients are answered together, and each of them once a request', () => {
  const { ask, endTurn, sent } = world(50);
  for (let turn = 0; turn < 4; turn++) {
    ask();
    endTurn();
  }
  assert.equal(ask(), 0, 'none before the last request of the turn');
  endTurn();
  assert.deepEqual(new Set(sent), new Set([5]));
});

test('three clients are answered one by one, however much they ask', () => {
  const { ask, endTurn } = world(3);
  for (let turn = 0; turn < 100; turn++) {
    assert.equal(ask(), 3);
    endTurn();
  }
});
