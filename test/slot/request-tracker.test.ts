/** Tests the order of a session's requests, and the outcome that each request gets. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { type PendingRead, PendingWrite } from '../../src/slot/requests/pending-request.js';
import type { Outcome } from '../../src/slot/requests/request.js';
import { formatOutcome } from './group-harness.js';
import { StubSlot } from './stub-slot.js';
import { argv } from './tiny-machine.js';

/** Submits named requests and records their outcomes in order. */
class TrackerHarness {
  readonly replies: string[] = [];
  readonly slot = new StubSlot();
  readonly requests = this.slot.admission.requests;
  private nextIndex = 1;
  private isSubmitting = false;

  constructor() {
    this.slot.wakeToPropose = () => {
      if (!this.isSubmitting) this.replies.push('let in');
    };
  }

  read(name: string, session = 's', deadlineMs = 1000): void {
    this.submit('read', 'get k', name, session, deadlineMs);
  }

  /** Submits a read of all keys of the slot. */
  scan(name: string, session = 's'): void {
    this.submit('read', 'scan', name, session, 1000);
  }

  write(name: string, session = 's', deadlineMs = 1000): void {
    this.submit('write', 'del k', name, session, deadlineMs);
  }

  close(): void {
    this.slot.isClosed = true;
    this.requests.close();
  }

  /** Appends all queued writes as one entry, and returns its index. */
  append(term = 1, index = this.nextIndex): number {
    this.nextIndex = index + 1;
    const writes = this.requests.takeQueued(() => true);
    const bodies = writes.map(({ request }) => request.body);
    const entry = { featureLevel: 1, timeMs: 0, seedHigh: 0, seedLow: 0, bodies };
    this.requests.onAppended(index, term, writes, entry);
    return index;
  }

  apply(index: number, term = 1, replies = 10): void {
    this.requests.onApplied(
      index,
      term,
      Array.from({ length: replies }, (_, i) => [`reply ${i}`]),
    );
  }

  /** Confirms the read index `index` for all reads that have arrived. */
  confirm(index: number, context = 1): void {
    this.requests.startReadIndexRound(context);
    this.requests.onReadIndex(context, index, false);
  }

  runnable(applied: number, stampMs = 0): PendingRead<string>[] {
    return this.requests.takeRunnable(applied, stampMs);
  }

  serve(applied: number): void {
    for (const read of this.runnable(applied))
      this.requests.settleRead(read, { kind: 'done', replies: ['read'] });
  }

  private submit(
    kind: 'read' | 'write',
    line: string,
    name: string,
    session: string,
    deadlineMs: number,
  ): void {
    const done = (outcome: Outcome<string>): void =>
      void this.replies.push(`${name} ${formatOutcome(outcome)}`);
    const body = { kind: 'pipelined', commands: [argv(line)] } as const;
    this.isSubmitting = true;
    this.slot.admission.execute({ session, kind, allowFollowerRead: false, body, deadlineMs, done }, 0);
    this.isSubmitting = false;
  }
}

function pendingReadsBefore(write: PendingWrite<string>): readonly PendingRead<string>[] {
  return write.sessionOrder.pendingReadsBefore(write);
}

test("a read runs after its session's earlier writes, regardless of the read index", () => {
  const harness = new TrackerHarness();
  harness.write('w');
  harness.read('r');
  const index = harness.append();
  harness.confirm(0);
  harness.serve(0);
  assert.deepEqual(harness.replies, []);
  harness.apply(index);
  harness.serve(index);
  assert.deepEqual(harness.replies, ['w reply 0', 'r read']);
});

test("a write does not wait for its session's earlier reads; pending ones run just before it is applied", () => {
  const harness = new TrackerHarness();
  harness.write('first');
  harness.read('between');
  harness.read('another', 'another session');
  harness.write('second');
  harness.read('behind');
  const index = harness.append();
  const writes = harness.requests.ownEntry({ index, term: 1 })!.writes;
  assert.deepEqual([pendingReadsBefore(writes[0]!).length, pendingReadsBefore(writes[1]!).length], [0, 1]);
  const [between] = pendingReadsBefore(writes[1]!);
  harness.requests.settleRead(between!, { kind: 'done', replies: ['at its place'] });
  assert.equal(pendingReadsBefore(writes[1]!).length, 0);
  assert.equal(harness.requests.ownEntry({ index, term: 2 }), undefined, "another leader's entry");
  harness.confirm(0);
  harness.apply(index);
  harness.serve(index);
  assert.deepEqual(harness.replies, [
    'between at its place',
    'first reply 0',
    'second reply 1',
    'another read',
    'behind read',
  ]);
});

test('a write waits for an earlier whole-slot read or loading read, and the slot is woken afterwards', () => {
  const harness = new TrackerHarness();
  harness.scan('scan');
  harness.write('w');
  harness.write('other', 'another session');
  assert.equal(harness.requests.queuedCount, 1);
  harness.confirm(0);
  harness.serve(0);
  assert.deepEqual(harness.replies, ['scan read', 'let in']);
  harness.read('cold', 'third');
  harness.confirm(0, 2);
  const [cold] = harness.runnable(0);
  harness.requests.markLoading(cold!);
  harness.write('behind', 'third');
  assert.equal(harness.requests.queuedCount, 2);
  harness.requests.retryRead(cold!);
  harness.serve(0);
  assert.equal(harness.requests.queuedCount, 3);
  assert.deepEqual(harness.replies.slice(2), ['cold read', 'let in']);
});

test('progress in the queue extends the deadline of waiting requests, up to a limit', () => {
  const harness = new TrackerHarness();
  harness.write('first', 'a', 100);
  harness.append();
  harness.write('second', 'b', 100);
  harness.slot.nowMs = 90;
  harness.apply(1);
  harness.requests.expire(100);
  assert.deepEqual(harness.replies, ['first reply 0']);
  assert.equal(
    harness.requests.nextDeadlineMs,
    190,
    'the deadline is one full timeout after the last progress',
  );
  harness.requests.expire(190);
  assert.deepEqual(harness.replies, ['first reply 0', 'second timeout']);
  harness.write('third', 'b', 1000);
  for (harness.slot.nowMs = 1000; harness.replies.length === 2; harness.slot.nowMs += 100) {
    assert.ok(harness.slot.nowMs < 1_000_000);
    harness.requests.recordProgress();
    harness.requests.expire(harness.slot.nowMs);
  }
});

test('a read waits until its index is applied', () => {
  const harness = new TrackerHarness();
  harness.read('r');
  harness.confirm(7);
  assert.equal(harness.runnable(6).length, 0);
  assert.equal(harness.runnable(7).length, 1);
});

test('a read index round confirms only the reads that arrived before it started', () => {
  const harness = new TrackerHarness();
  harness.read('a', 'a');
  harness.read('b', 'b');
  harness.requests.startReadIndexRound(1);
  harness.read('late', 'c');
  harness.requests.onReadIndex(1, 0, false);
  assert.equal(harness.runnable(0).length, 2);
  assert.ok(harness.requests.wantsReadIndex);
});

test('a read that found a newly expired key reruns only after an entry with that timestamp', () => {
  const harness = new TrackerHarness();
  harness.read('r');
  harness.confirm(0);
  const [read] = harness.runnable(0);
  read!.untilStampMs = 500;
  harness.requests.retryRead(read!);
  assert.equal(harness.runnable(0, 499).length, 0);
  assert.equal(harness.runnable(0, 500).length, 1);
});

test('on leadership loss, unlogged requests are rejected and logged writes wait for their entry', () => {
  const harness = new TrackerHarness();
  harness.write('pending');
  const index = harness.append();
  harness.write('waiting');
  harness.read('readIndexQueued', 'a');
  harness.requests.startReadIndexRound(1);
  harness.read('arrived', 'b');
  harness.scan('scan', 'b');
  harness.write('held', 'b');
  harness.requests.rejectUnlogged();
  const rejected = ['waiting', 'arrived', 'scan', 'readIndexQueued', 'held'].map(
    (name) => `${name} notLeader`,
  );
  assert.deepEqual(harness.replies, rejected);
  harness.apply(index);
  assert.equal(harness.replies.at(-1), 'pending reply 0');
  assert.equal(harness.requests.outstanding, 0);
});

test('logged writes are rejected once an entry of a later term is applied, whatever their indexes', () => {
  const harness = new TrackerHarness();
  for (const index of [5, 6, 9]) {
    harness.write(`w${index}`);
    harness.append(1, index);
  }
  harness.apply(5, 1);
  harness.apply(6, 2, 0);
  assert.deepEqual(harness.replies, ['w5 reply 0', 'w6 notLeader', 'w9 notLeader']);
  assert.equal(harness.requests.outstanding, 0);
});

test('a deposed leader keeps a read that precedes a logged write, and rejects it if that write is superseded', () => {
  const harness = new TrackerHarness();
  harness.write('first');
  const first = harness.append();
  harness.read('between');
  harness.write('second');
  harness.read('behind');
  const second = harness.append();
  harness.requests.rejectUnlogged();
  harness.apply(first);
  harness.serve(first);
  assert.deepEqual(harness.replies, ['behind notLeader', 'first reply 0']);
  assert.equal(
    pendingReadsBefore(harness.requests.ownEntry({ index: second, term: 1 })!.writes[0]!).length,
    1,
  );
  harness.apply(second, 2, 0);
  assert.deepEqual(harness.replies.slice(2), ['between notLeader', 'second notLeader']);
  assert.equal(harness.requests.outstanding, 0);
});

test('in an async group, a write gets an unknown outcome if an entry of another term is applied at its index', () => {
  const harness = new TrackerHarness();
  harness.slot.descriptor.isAsync = true;
  harness.write('w');
  const index = harness.append(1);
  harness.apply(index, 2, 0);
  assert.deepEqual(harness.replies, ['w unknown']);
});

test('reusing an index after truncation completes the write that waited at that index', () => {
  const harness = new TrackerHarness();
  harness.write('old');
  harness.append(1, 5);
  harness.requests.rejectUnlogged();
  harness.write('new');
  harness.append(3, 5);
  assert.deepEqual(harness.replies, ['old unknown']);
  harness.apply(5, 3);
  assert.deepEqual(harness.replies, ['old unknown', 'new reply 0']);
  assert.equal(harness.requests.outstanding, 0);
});

test('entries of an earlier term that follow a new entry are resolved at their own indexes', () => {
  const harness = new TrackerHarness();
  for (const index of [8, 9, 10, 12]) {
    harness.write(`old ${index}`);
    harness.append(1, index);
  }
  harness.write('new');
  harness.append(3, 7);
  harness.apply(9, 1);
  harness.apply(9, 1);
  harness.apply(11, 1);
  assert.deepEqual(
    harness.replies,
    ['old 9 reply 0'],
    'each entry is resolved once, at any position in the queue',
  );
  harness.requests.abandonUpTo(11);
  assert.deepEqual(harness.replies.slice(1), ['new unknown', 'old 8 unknown', 'old 10 unknown']);
  assert.equal(harness.requests.outstanding, 1, 'a snapshot abandons only the entries up to its index');
});

test('a reply that contradicts the log, or a second reply, fails an assertion before it reaches the client', () => {
  const replies: string[] = [];
  const body = { kind: 'pipelined', commands: [] } as const;
  const done = (outcome: Outcome<string>): void => void replies.push(formatOutcome(outcome));
  const write = new PendingWrite({
    session: 's',
    kind: 'write',
    allowFollowerRead: false,
    body,
    deadlineMs: 0,
    done,
  });
  assert.throws(() => write.transitionTo('logged'), /invalid request state transition .*"arrived".*"logged"/);
  write.transitionTo('queued');
  assert.throws(() => write.complete({ kind: 'unknown' }), /inconsistent with whether it was logged/);
  write.transitionTo('logged');
  assert.throws(
    () => write.complete({ kind: 'rejected', reason: 'timeout' }),
    /inconsistent with whether it was logged/,
  );
  write.complete({ kind: 'unknown' });
  assert.throws(() => write.complete({ kind: 'done', replies: [] }), /invalid request state transition/);
  assert.deepEqual(replies, ['unknown']);
});

test('at the deadline, unlogged requests are rejected and logged writes get an unknown outcome', () => {
  const harness = new TrackerHarness();
  harness.write('pending', 'a', 10);
  const index = harness.append();
  harness.write('waiting', 'b', 10);
  harness.read('readIndexQueued', 'c', 10);
  harness.write('in time', 'd', 20);
  harness.requests.expire(10);
  assert.deepEqual(harness.replies, ['waiting timeout', 'pending unknown', 'readIndexQueued timeout']);
  // The late result is not sent as a second reply, but it unblocks the session's next request.
  harness.read('after', 'a');
  harness.confirm(index);
  harness.serve(index);
  assert.equal(harness.replies.length, 3);
  harness.apply(index);
  harness.serve(index);
  assert.deepEqual(harness.replies.slice(3), ['after read']);
});

test('closing a replica completes all pending requests', () => {
  const harness = new TrackerHarness();
  harness.write('pending', 'a');
  harness.append();
  harness.read('loading', 'b');
  harness.confirm(0);
  const [loading] = harness.runnable(0);
  harness.write('waiting', 'c');
  harness.close();
  harness.requests.retryRead(loading!);
  assert.deepEqual(harness.replies, ['waiting notLeader', 'pending unknown', 'loading notLeader']);
  assert.equal(harness.requests.outstanding, 0);
});

test('every request gets exactly one reply, in any order of events', async () => {
  const step = fc.record(
    {
      kind: fc.constantFrom('read', 'scan', 'write', 'append', 'apply', 'confirm', 'serve', 'lose', 'expire'),
      session: fc.nat(2),
    },
    { noNullPrototype: true },
  );
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
      const harness = new TrackerHarness();
      let submitted = 0;
      let term = 1;
      let applied = 0;
      const pending: [number, number][] = [];
      steps.forEach(({ kind, session }, at) => {
        if (kind === 'read') harness.read(`${submitted++}`, `${session}`, at + 20);
        if (kind === 'scan') harness.scan(`${submitted++}`, `${session}`);
        if (kind === 'write') harness.write(`${submitted++}`, `${session}`, at + 20);
        if (kind === 'append' && harness.requests.queuedCount > 0) pending.push([harness.append(term), term]);
        if (kind === 'apply' && pending.length > 0) {
          const [index, ofTerm] = pending.shift()!;
          harness.apply(index, ofTerm, submitted);
          applied = index;
        }
        if (kind === 'confirm') harness.confirm(applied, at + 1);
        if (kind === 'serve') harness.serve(applied);
        if (kind === 'expire') harness.requests.expire(at);
        if (kind === 'lose') {
          term++;
          harness.requests.rejectUnlogged();
        }
      });
      harness.close();
      harness.replies.splice(
        0,
        harness.replies.length,
        ...harness.replies.filter((reply) => reply !== 'let in'),
      );
      assert.equal(harness.replies.length, submitted);
      assert.equal(new Set(harness.replies.map((reply) => reply.split(' ')[0])).size, submitted);
      assert.equal(harness.requests.outstanding, 0);
    }),
  );
});
