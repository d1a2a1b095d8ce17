/** The order among one session's requests, and what each is told of its fate. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { type PendingRead, PendingWrite } from '../../src/slot/requests/pending-request.js';
import type { Outcome } from '../../src/slot/requests/request.js';
import { words } from './group.js';
import { StubSlot } from './stub-slot.js';
import { argv } from './tiny-machine.js';

/** Requests by name, with the answers in the order in which they came. */
class Bench {
  readonly replies: string[] = [];
  readonly slot = new StubSlot();
  readonly requests = this.slot.admission.requests;
  private nextIndex = 1;
  private isAsking = false;

  constructor() {
    this.slot.wakeToPropose = () => {
      if (!this.isAsking) this.replies.push('let in');
    };
  }

  read(name: string, session = 's', deadlineMs = 1000): void {
    this.ask('read', 'get k', name, session, deadlineMs);
  }

  /** Of all the slot's keys. */
  scan(name: string, session = 's'): void {
    this.ask('read', 'scan', name, session, 1000);
  }

  write(name: string, session = 's', deadlineMs = 1000): void {
    this.ask('write', 'del k', name, session, deadlineMs);
  }

  close(): void {
    this.slot.isClosed = true;
    this.requests.close();
  }

  /** All that waits becomes one entry; its index. */
  append(term = 1, index = this.nextIndex): number {
    this.nextIndex = index + 1;
    this.requests.onAppended(
      index,
      term,
      this.requests.takeQueued(() => true),
    );
    return index;
  }

  apply(index: number, term = 1, replies = 10): void {
    this.requests.onApplied(
      index,
      term,
      Array.from({ length: replies }, (_, i) => [`reply ${i}`]),
    );
  }

  /** Confirms the reads that have arrived, at `index`. */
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

  private ask(kind: 'read' | 'write', line: string, name: string, session: string, deadlineMs: number): void {
    const done = (outcome: Outcome<string>): void => void this.replies.push(`${name} ${words(outcome)}`);
    const body = { kind: 'pipelined', commands: [argv(line)] } as const;
    this.isAsking = true;
    this.slot.admission.execute({ session, kind, allowFollowerRead: false, body, deadlineMs, done }, 0);
    this.isAsking = false;
  }
}

function openBefore(write: PendingWrite<string>): readonly PendingRead<string>[] {
  return write.sessionOrder.pendingReadsBefore(write);
}

test("a read runs after its session's earlier writes, whatever the read index says", () => {
  const bench = new Bench();
  bench.write('w');
  bench.read('r');
  const index = bench.append();
  bench.confirm(0);
  bench.serve(0);
  assert.deepEqual(bench.replies, []);
  bench.apply(index);
  bench.serve(index);
  assert.deepEqual(bench.replies, ['w reply 0', 'r read']);
});

test('a write waits for no earlier read of its session: those that are open when it is applied run before it', () => {
  const bench = new Bench();
  bench.write('first');
  bench.read('between');
  bench.read('another', 'another session');
  bench.write('second');
  bench.read('behind');
  const index = bench.append();
  const writes = bench.requests.writesOf({ index, term: 1 })!;
  assert.deepEqual([openBefore(writes[0]!).length, openBefore(writes[1]!).length], [0, 1]);
  const [between] = openBefore(writes[1]!);
  bench.requests.settleRead(between!, { kind: 'done', replies: ['at its place'] });
  assert.equal(openBefore(writes[1]!).length, 0);
  assert.equal(bench.requests.writesOf({ index, term: 2 }), undefined, "another leader's entry");
  bench.confirm(0);
  bench.apply(index);
  bench.serve(index);
  assert.deepEqual(bench.replies, [
    'between at its place',
    'first reply 0',
    'second reply 1',
    'another read',
    'behind read',
  ]);
});

test('a write waits for a read of the whole slot, and for one that waits for the disk; then the slot hears of it', () => {
  const bench = new Bench();
  bench.scan('scan');
  bench.write('w');
  bench.write('other', 'another session');
  assert.equal(bench.requests.queuedCount, 1);
  bench.confirm(0);
  bench.serve(0);
  assert.deepEqual(bench.replies, ['scan read', 'let in']);
  bench.read('cold', 'third');
  bench.confirm(0, 2);
  const [cold] = bench.runnable(0);
  bench.requests.markLoading(cold!);
  bench.write('behind', 'third');
  assert.equal(bench.requests.queuedCount, 2);
  bench.requests.retryRead(cold!);
  bench.serve(0);
  assert.equal(bench.requests.queuedCount, 3);
  assert.deepEqual(bench.replies.slice(2), ['cold read', 'let in']);
});

test('who waits in a queue that moves hears nothing of time-outs, but not for ever', () => {
  const bench = new Bench();
  bench.write('first', 'a', 100);
  bench.append();
  bench.write('second', 'b', 100);
  bench.slot.nowMs = 90;
  bench.apply(1);
  bench.requests.expire(100);
  assert.deepEqual(bench.replies, ['first reply 0']);
  assert.equal(bench.requests.nextDeadlineMs, 190, 'a whole time-out after something was last done');
  bench.requests.expire(190);
  assert.deepEqual(bench.replies, ['first reply 0', 'second timeout']);
  bench.write('third', 'b', 1000);
  for (bench.slot.nowMs = 1000; bench.replies.length === 2; bench.slot.nowMs += 100) {
    assert.ok(bench.slot.nowMs < 1_000_000);
    bench.requests.recordProgress();
    bench.requests.expire(bench.slot.nowMs);
  }
});

test('a read waits until its index is applied', () => {
  const bench = new Bench();
  bench.read('r');
  bench.confirm(7);
  assert.equal(bench.runnable(6).length, 0);
  assert.equal(bench.runnable(7).length, 1);
});

test('one round confirms all reads that came before it, and none that came after', () => {
  const bench = new Bench();
  bench.read('a', 'a');
  bench.read('b', 'b');
  bench.requests.startReadIndexRound(1);
  bench.read('late', 'c');
  bench.requests.onReadIndex(1, 0, false);
  assert.equal(bench.runnable(0).length, 2);
  assert.ok(bench.requests.wantsReadIndex);
});

test('a read that met a newly dead key runs again only after an entry stamped that late', () => {
  const bench = new Bench();
  bench.read('r');
  bench.confirm(0);
  const [read] = bench.runnable(0);
  read!.untilStampMs = 500;
  bench.requests.retryRead(read!);
  assert.equal(bench.runnable(0, 499).length, 0);
  assert.equal(bench.runnable(0, 500).length, 1);
});

test('with leadership lost, what is in no entry is refused, and what is in one waits for the log', () => {
  const bench = new Bench();
  bench.write('pending');
  const index = bench.append();
  bench.write('waiting');
  bench.read('readIndexQueued', 'a');
  bench.requests.startReadIndexRound(1);
  bench.read('arrived', 'b');
  bench.scan('scan', 'b');
  bench.write('held', 'b');
  bench.requests.rejectUnlogged();
  const rejected = ['waiting', 'arrived', 'scan', 'readIndexQueued', 'held'].map(
    (name) => `${name} notLeader`,
  );
  assert.deepEqual(bench.replies, rejected);
  bench.apply(index);
  assert.equal(bench.replies.at(-1), 'pending reply 0');
  assert.equal(bench.requests.outstanding, 0);
});

test("another term's entry at the index tells that ours was lost: unknown, never a made-up reply", () => {
  const bench = new Bench();
  bench.write('w');
  const index = bench.append(1);
  bench.apply(index, 2, 0);
  assert.deepEqual(bench.replies, ['w unknown']);
});

test('an index used again after the tail was cut off answers who waited there', () => {
  const bench = new Bench();
  bench.write('old');
  bench.append(1, 5);
  bench.requests.rejectUnlogged();
  bench.write('new');
  bench.append(3, 5);
  assert.deepEqual(bench.replies, ['old unknown']);
  bench.apply(5, 3);
  assert.deepEqual(bench.replies, ['old unknown', 'new reply 0']);
  assert.equal(bench.requests.outstanding, 0);
});

test('entries that an earlier term left behind a new one are decided by their own indexes', () => {
  const bench = new Bench();
  for (const index of [8, 9, 10, 12]) {
    bench.write(`old ${index}`);
    bench.append(1, index);
  }
  bench.write('new');
  bench.append(3, 7);
  bench.apply(9, 1);
  bench.apply(9, 1);
  bench.apply(11, 1);
  assert.deepEqual(bench.replies, ['old 9 reply 0'], 'an entry is taken once, from wherever it stands');
  bench.requests.abandonUpTo(11);
  assert.deepEqual(bench.replies.slice(1), ['new unknown', 'old 8 unknown', 'old 10 unknown']);
  assert.equal(bench.requests.outstanding, 1, 'a snapshot passes all up to its index, and no other');
});

test('an answer that contradicts the log, or a second one, stops the process before a client gets it', () => {
  const replies: string[] = [];
  const body = { kind: 'pipelined', commands: [] } as const;
  const done = (outcome: Outcome<string>): void => void replies.push(words(outcome));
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

test('past the deadline: refused where nothing was appended, unknown where it was', () => {
  const bench = new Bench();
  bench.write('pending', 'a', 10);
  const index = bench.append();
  bench.write('waiting', 'b', 10);
  bench.read('readIndexQueued', 'c', 10);
  bench.write('in time', 'd', 20);
  bench.requests.expire(10);
  assert.deepEqual(bench.replies, ['waiting timeout', 'pending unknown', 'asking timeout']);
  // The late reply is no second answer, yet the session's order knows that the write has ended.
  bench.read('after', 'a');
  bench.confirm(index);
  bench.serve(index);
  assert.equal(bench.replies.length, 3);
  bench.apply(index);
  bench.serve(index);
  assert.deepEqual(bench.replies.slice(3), ['after read']);
});

test('a replica that closes answers all, also those that nobody will hear of again', () => {
  const bench = new Bench();
  bench.write('pending', 'a');
  bench.append();
  bench.read('loading', 'b');
  bench.confirm(0);
  const [loading] = bench.runnable(0);
  bench.write('waiting', 'c');
  bench.close();
  bench.requests.retryRead(loading!);
  assert.deepEqual(bench.replies, ['waiting notLeader', 'pending unknown', 'loading notLeader']);
  assert.equal(bench.requests.outstanding, 0);
});

test('whatever happens, each request is answered once, and each session in an order that it can bear', () => {
  const step = fc.record(
    {
      kind: fc.constantFrom('read', 'scan', 'write', 'append', 'apply', 'confirm', 'serve', 'lose', 'expire'),
      session: fc.nat(2),
    },
    { noNullPrototype: true },
  );
  fc.assert(
    fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
      const bench = new Bench();
      let taken = 0;
      let term = 1;
      let applied = 0;
      const pending: [number, number][] = [];
      steps.forEach(({ kind, session }, at) => {
        if (kind === 'read') bench.read(`${taken++}`, `${session}`, at + 20);
        if (kind === 'scan') bench.scan(`${taken++}`, `${session}`);
        if (kind === 'write') bench.write(`${taken++}`, `${session}`, at + 20);
        if (kind === 'append' && bench.requests.queuedCount > 0) pending.push([bench.append(term), term]);
        if (kind === 'apply' && pending.length > 0) {
          const [index, ofTerm] = pending.shift()!;
          bench.apply(index, ofTerm, taken);
          applied = index;
        }
        if (kind === 'confirm') bench.confirm(applied, at + 1);
        if (kind === 'serve') bench.serve(applied);
        if (kind === 'expire') bench.requests.expire(at);
        if (kind === 'lose') {
          term++;
          bench.requests.rejectUnlogged();
        }
      });
      bench.close();
      bench.replies.splice(0, bench.replies.length, ...bench.replies.filter((reply) => reply !== 'let in'));
      assert.equal(bench.replies.length, taken);
      assert.equal(new Set(bench.replies.map((reply) => reply.split(' ')[0])).size, taken);
      assert.equal(bench.requests.outstanding, 0);
    }),
  );
});
