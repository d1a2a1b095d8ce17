/** Requests of other nodes: each session's in its order, and nobody waits for clients that leave large replies unread. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PeerRequests } from '../../src/node/routing/peer-requests.js';

const PEER = 2;
const MESSAGE_BYTES = 100_000;

interface Asked {
  readonly session: string;
  readonly access: 'read' | 'write';
  readonly name: string;
}

class Peer {
  readonly done: string[] = [];
  readonly rejected: string[] = [];
  hasRoom = true;
  /** In this turn of the event loop. */
  left = Number.POSITIVE_INFINITY;
  private readonly deferred: (() => void)[] = [];
  readonly requests = new PeerRequests<Asked>(
    { defer: (run) => void this.deferred.push(run), isTimeUp: () => this.left <= 0 },
    (_from, { name }) => {
      this.done.push(name);
      this.left--;
    },
    () => this.hasRoom,
    10 * MESSAGE_BYTES,
  );

  /** `read`s and `write`s as "session name". */
  ask(access: Asked['access'], ...requests: readonly string[]): void {
    for (const request of requests) {
      const [session, name] = request.split(' ') as [string, string];
      if (!this.requests.add(PEER, { session, access, name }, MESSAGE_BYTES)) this.rejected.push(name);
    }
  }

  turns(most: number): void {
    for (const run of this.deferred.splice(0)) {
      this.left = most;
      run();
    }
    if (this.deferred.length > 0) this.turns(most);
  }
}

test('a peer that has large replies to take still gets its writes done, but for those behind a read of their session', () => {
  const peer = new Peer();
  peer.hasRoom = false;
  peer.ask('read', 'a read1');
  peer.ask('write', 'b write2', 'a write3', 'b write4');
  peer.ask('read', 'b read5');
  peer.turns(10);
  assert.deepEqual(peer.done, ['write2', 'write4']);
  peer.hasRoom = true;
  peer.requests.scheduleRun();
  peer.turns(10);
  assert.deepEqual(peer.done, ['write2', 'write4', 'read1', 'write3', 'read5']);
});

test('where there is room and only no time, all is done in the order in which it came', () => {
  const peer = new Peer();
  peer.left = 0;
  peer.ask('write', 'a 1');
  peer.ask('read', 'a 2', 'b 3');
  peer.ask('write', 'b 4', 'c 5');
  peer.ask('read', 'c 6');
  peer.turns(2);
  assert.deepEqual(peer.done, ['1', '2', '3', '4', '5', '6']);
});

test('a peer that takes no replies has only so much waiting: more is refused, other peers are not, and room comes back', () => {
  const peer = new Peer();
  peer.hasRoom = false;
  for (let count = 1; count <= 12; count++) peer.ask('read', `a ${count}`);
  assert.deepEqual(peer.rejected, ['11', '12']);
  assert.ok(peer.requests.add(PEER + 1, { session: 'b', access: 'read', name: 'other' }, MESSAGE_BYTES));
  peer.hasRoom = true;
  peer.requests.scheduleRun();
  peer.turns(100);
  peer.ask('read', 'a 13');
  assert.equal(peer.done.join(' '), '1 2 3 4 5 6 7 8 9 10 other 13');
});
