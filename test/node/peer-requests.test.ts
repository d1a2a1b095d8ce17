/**
 * Tests the queue of requests from other nodes. It keeps each session's order, and large unread replies do
 * not block other sessions' writes.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PeerRequests } from '../../src/node/routing/peer-requests.js';
import { MemoryAccount } from '../../src/runtime/memory/account.js';

const PEER = 2;
const MESSAGE_BYTES = 100_000;

interface TestRequest {
  readonly session: string;
  readonly access: 'read' | 'write';
  readonly name: string;
}

class PeerHarness {
  readonly done: string[] = [];
  readonly rejected: string[] = [];
  canSend = true;
  /** The number of requests that may still run in this loop iteration. */
  budget = Number.POSITIVE_INFINITY;
  private readonly deferred: (() => void)[] = [];
  readonly requests = new PeerRequests<TestRequest>(
    { defer: (run) => void this.deferred.push(run), isTimeUp: () => this.budget <= 0 },
    (_from, { name }) => {
      this.done.push(name);
      this.budget--;
    },
    () => this.canSend,
    new MemoryAccount('peer-requests', undefined, 10 * MESSAGE_BYTES),
  );

  /** Submits reads or writes, each given as "session name". */
  submit(access: TestRequest['access'], ...requests: readonly string[]): void {
    for (const request of requests) {
      const [session, name] = request.split(' ') as [string, string];
      if (!this.requests.add(PEER, { session, access, name }, MESSAGE_BYTES)) this.rejected.push(name);
    }
  }

  runIterations(perIteration: number): void {
    for (const run of this.deferred.splice(0)) {
      this.budget = perIteration;
      run();
    }
    if (this.deferred.length > 0) this.runIterations(perIteration);
  }
}

test('writes from a peer with a reply backlog still run, unless they follow a read of the same session', () => {
  const peer = new PeerHarness();
  peer.canSend = false;
  peer.submit('read', 'a read1');
  peer.submit('write', 'b write2', 'a write3', 'b write4');
  peer.submit('read', 'b read5');
  peer.runIterations(10);
  assert.deepEqual(peer.done, ['write2', 'write4']);
  peer.canSend = true;
  peer.requests.scheduleRun();
  peer.runIterations(10);
  assert.deepEqual(peer.done, ['write2', 'write4', 'read1', 'write3', 'read5']);
});

test('requests that are delayed only by the time slice run in arrival order', () => {
  const peer = new PeerHarness();
  peer.budget = 0;
  peer.submit('write', 'a 1');
  peer.submit('read', 'a 2', 'b 3');
  peer.submit('write', 'b 4', 'c 5');
  peer.submit('read', 'c 6');
  peer.runIterations(2);
  assert.deepEqual(peer.done, ['1', '2', '3', '4', '5', '6']);
});

test("requests beyond a peer's queue limit are rejected, without affecting other peers", () => {
  const peer = new PeerHarness();
  peer.canSend = false;
  for (let count = 1; count <= 12; count++) peer.submit('read', `a ${count}`);
  assert.deepEqual(peer.rejected, ['11', '12']);
  assert.ok(peer.requests.add(PEER + 1, { session: 'b', access: 'read', name: 'other' }, MESSAGE_BYTES));
  peer.canSend = true;
  peer.requests.scheduleRun();
  peer.runIterations(100);
  peer.submit('read', 'a 13');
  assert.equal(peer.done.join(' '), '1 2 3 4 5 6 7 8 9 10 other 13');
});
