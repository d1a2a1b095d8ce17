/** Tests lease reads, including a process pause in the middle of a read. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PageFault } from '../../src/slot/model/txn.js';
import { StubSlot } from './stub-slot.js';
import { argv } from './tiny-machine.js';

const GET = { kind: 'pipelined', commands: [argv('get k')] } as const;

class ReadHarness extends StubSlot {
  readonly requests = this.admission.requests;
  private readonly reads = this.admission.reads;
  readonly replies: string[] = [];
  value = 'old';
  /** Called while the read runs. */
  duringRead = (): void => {};

  override read = (): string => {
    const seen = this.value;
    this.duringRead();
    return seen;
  };

  submitRead(): void {
    this.admission.enqueue({
      session: 's',
      kind: 'read',
      allowFollowerRead: false,
      body: GET,
      deadlineMs: Number.POSITIVE_INFINITY,
      done: (outcome) => void this.replies.push(outcome.kind === 'done' ? outcome.replies[0]! : outcome.kind),
    });
  }

  /** Returns the replies if the read can be served immediately. */
  tryReadNow(): readonly string[] | undefined {
    return this.reads.tryNow(GET);
  }

  confirmReadIndex(context: number, leased: boolean): void {
    this.requests.startReadIndexRound(context);
    this.requests.onReadIndex(context, 0, leased);
    this.reads.serve(0);
  }
}

test('a lease read is returned if the lease is still valid after the read', () => {
  const harness = new ReadHarness();
  harness.submitRead();
  harness.confirmReadIndex(1, true);
  assert.deepEqual(harness.replies, ['old']);
});

test('a read that outlasts the lease is returned once leadership is confirmed, without running again', () => {
  const harness = new ReadHarness();
  let runs = 0;
  harness.duringRead = () => {
    runs++;
    harness.leaseHolds = false;
  };
  harness.submitRead();
  harness.confirmReadIndex(1, true);
  assert.deepEqual(harness.replies, []);
  assert.ok(harness.requests.wantsReadIndex);
  harness.confirmReadIndex(2, false);
  assert.deepEqual(harness.replies, ['old']);
  assert.equal(runs, 1);
});

test('a read that outlasts the lease is rejected if leadership was lost', () => {
  const harness = new ReadHarness();
  harness.duringRead = () => {
    harness.leaseHolds = false;
  };
  harness.submitRead();
  harness.confirmReadIndex(1, true);
  harness.requests.rejectUnlogged();
  harness.confirmReadIndex(2, false);
  assert.deepEqual(harness.replies, ['rejected']);
});

test('a read is served immediately if the lease is valid before and after it', () => {
  const harness = new ReadHarness();
  assert.deepEqual(harness.tryReadNow(), ['old']);
  harness.duringRead = () => {
    harness.leaseHolds = false;
  };
  assert.equal(harness.tryReadNow(), undefined, 'the lease expired during the read');
  assert.equal(harness.tryReadNow(), undefined);
});

test('a read that causes a page fault is not served immediately and leaves no pending state', () => {
  const harness = new ReadHarness();
  harness.duringRead = () => {
    throw new PageFault([{ kind: 'record', key: Buffer.from('cold') }]);
  };
  assert.equal(harness.tryReadNow(), undefined);
  assert.ok(!harness.requests.wantsReadIndex);
});

test('a read overtakes committed entries only if no client can have seen them', () => {
  const isServed = (raft: object, slot: object = {}): boolean => {
    const harness = new ReadHarness();
    Object.assign(harness.raft, { commitIndex: 9, sharedCommitIndex: 5 }, raft);
    Object.assign(
      harness,
      { isLeader: true, mayRead: () => true, applier: { index: 5, isMidEntry: false } },
      slot,
    );
    return harness.admission.tryReadNow('s', GET, 0) !== undefined;
  };
  assert.ok(isServed({}));
  assert.ok(isServed({ commitIndex: 5 }));
  assert.ok(!isServed({ sharedCommitIndex: 6 }));
  assert.ok(!isServed({}, { isLeaderUpToDate: false }));
  assert.ok(!isServed({}, { applier: { index: 5, isMidEntry: true } }));
});
