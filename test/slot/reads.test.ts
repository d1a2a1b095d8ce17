/** Reads that lean on a lease, and a process that is stopped at the worst moment. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PageFault } from '../../src/slot/model/txn.js';
import { StubSlot } from './stub-slot.js';
import { argv } from './tiny-machine.js';

const GET = { kind: 'pipelined', commands: [argv('get k')] } as const;

class Stand extends StubSlot {
  readonly requests = this.admission.requests;
  private readonly reads = this.admission.reads;
  readonly replies: string[] = [];
  value = 'old';
  /** What happens while the read runs. */
  meanwhile = (): void => {};

  override read = (): string => {
    const seen = this.value;
    this.meanwhile();
    return seen;
  };

  ask(): void {
    this.admission.enqueue({
      session: 's',
      kind: 'read',
      allowFollowerRead: false,
      body: GET,
      deadlineMs: Number.POSITIVE_INFINITY,
      done: (outcome) => void this.replies.push(outcome.kind === 'done' ? outcome.replies[0]! : outcome.kind),
    });
  }

  /** At once, or not at all. */
  now(): readonly string[] | undefined {
    return this.reads.tryNow(GET);
  }

  indexKnown(context: number, leased: boolean): void {
    this.requests.startReadIndexRound(context);
    this.requests.onReadIndex(context, 0, leased);
    this.reads.serve(0);
  }
}

test('a read by lease is answered when the lease still holds after it has run', () => {
  const stand = new Stand();
  stand.ask();
  stand.indexKnown(1, true);
  assert.deepEqual(stand.replies, ['old']);
});

test('a read that outlasts the lease is answered once this member is known to have led all the while, and runs no second time', () => {
  const stand = new Stand();
  let runs = 0;
  stand.meanwhile = () => {
    runs++;
    stand.leaseHolds = false;
  };
  stand.ask();
  stand.indexKnown(1, true);
  assert.deepEqual(stand.replies, []);
  assert.ok(stand.requests.wantsReadIndex);
  stand.indexKnown(2, false);
  assert.deepEqual(stand.replies, ['old']);
  assert.equal(runs, 1);
});

test('what a read saw while others elected a leader and wrote is told to nobody', () => {
  const stand = new Stand();
  stand.meanwhile = () => {
    stand.leaseHolds = false;
  };
  stand.ask();
  stand.indexKnown(1, true);
  stand.requests.rejectUnlogged();
  stand.indexKnown(2, false);
  assert.deepEqual(stand.replies, ['rejected']);
});

test('a read is answered at once by a lease that holds before and after it', () => {
  const stand = new Stand();
  assert.deepEqual(stand.now(), ['old']);
  stand.meanwhile = () => {
    stand.leaseHolds = false;
  };
  assert.equal(stand.now(), undefined, 'the process was stopped while it ran');
  assert.equal(stand.now(), undefined);
});

test('a read that meets what is not in memory has to wait, and leaves nothing behind', () => {
  const stand = new Stand();
  stand.meanwhile = () => {
    throw new PageFault([{ kind: 'record', key: Buffer.from('cold') }]);
  };
  assert.equal(stand.now(), undefined);
  assert.ok(!stand.requests.wantsReadIndex);
});
