/**
 * Tests the WAIT command: which leaders it queries, how it combines their counts, and when it stops waiting.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { waitForAcks } from '../../src/node/routing/wait-command.js';
import type { AckQuery } from '../../src/slot/requests/wait-acks.js';
import { GROUP, RouterHarness, SELF } from './router-harness.js';

const AT = { index: 9, term: 5 };

function startWait(
  harness: RouterHarness,
  groups: readonly number[],
  needed: number,
  timeoutMs: number,
): { count: number; isClosed: boolean } {
  const result = { count: -1, isClosed: false };
  const { writes } = harness.session;
  for (const groupId of groups) writes.add(groupId, harness.table, AT);
  const options = { needed, needsCommit: false, timeoutMs, isClientClosed: () => result.isClosed };
  void waitForAcks(harness.router, writes, options).then(({ count }) => {
    result.count = count!;
  });
  return result;
}

test("queries the local leader with the write's log position, and returns its count", async () => {
  const harness = new RouterHarness();
  const queries: AckQuery[] = [];
  harness.onAcks = (query) => {
    queries.push(query);
    query.reply({ kind: 'acks', count: 2, lost: false });
  };
  harness.setLeader(SELF, 5);
  const result = startWait(harness, [GROUP], 2, 1000);
  await harness.clock.pass(1);
  assert.equal(result.count, 2);
  assert.deepEqual([queries[0]!.index, queries[0]!.term, queries[0]!.needed], [9, 5, 2]);
});

test('returns the lowest count of several slots at the timeout', async () => {
  const harness = new RouterHarness();
  const counts = [2, 1];
  harness.onAcks = (query) => {
    const count = counts.shift()!;
    if (count >= query.needed) query.reply({ kind: 'acks', count, lost: false });
    else
      harness.env.after(query.deadlineMs - harness.env.monotonicMs(), () =>
        query.reply({ kind: 'acks', count, lost: false }),
      );
  };
  harness.setLeader(SELF, 5);
  harness.setLeader(SELF, 5, GROUP + 1);
  const result = startWait(harness, [GROUP, GROUP + 1], 2, 300);
  await harness.clock.pass(200);
  assert.equal(result.count, -1);
  await harness.clock.pass(200);
  assert.equal(result.count, 1);
});

test('a lost write ends the wait immediately', async () => {
  const harness = new RouterHarness();
  harness.onAcks = (query) => query.reply({ kind: 'acks', count: 0, lost: true });
  harness.setLeader(SELF, 6);
  const result = startWait(harness, [GROUP], 1, Number.POSITIVE_INFINITY);
  await harness.clock.pass(10);
  assert.equal(result.count, 0);
});

test('queries the next leader if the previous one rejects the query', async () => {
  const harness = new RouterHarness();
  let queries = 0;
  harness.onAcks = (query) =>
    query.reply(++queries === 1 ? { kind: 'rejected' } : { kind: 'acks', count: 1, lost: false });
  harness.setLeader(SELF, 5);
  const result = startWait(harness, [GROUP], 1, Number.POSITIVE_INFINITY);
  await harness.clock.pass(10);
  assert.equal(result.count, -1);
  harness.setLeader(SELF, 6);
  await harness.clock.pass(200);
  assert.equal(result.count, 1);
});

test('stops waiting within a second after the client disconnects', async () => {
  const harness = new RouterHarness();
  harness.onAcks = (query) =>
    void harness.env.after(query.deadlineMs - harness.env.monotonicMs(), () =>
      query.reply({ kind: 'acks', count: 0, lost: false }),
    );
  harness.setLeader(SELF, 5);
  const result = startWait(harness, [GROUP], 1, Number.POSITIVE_INFINITY);
  await harness.clock.pass(5000);
  assert.equal(result.count, -1);
  result.isClosed = true;
  await harness.clock.pass(1100);
  assert.equal(result.count, 0);
});
