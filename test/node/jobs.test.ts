/** The scheduler for background jobs, in virtual time. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { every, pause, withJobs } from '../../src/runtime/env.js';
import { debtForShare, type JobSpec } from '../../src/runtime/jobs/job.js';
import { RecurringJob } from '../../src/runtime/jobs/recurring-job.js';
import { VirtualClock } from '../pm/virtual-env.js';

/** An event loop of which clients use the fraction `load`. Each step of a job takes 1 ms. */
class Loop {
  readonly clock = new VirtualClock();
  private busyMs = 0;
  readonly env = withJobs(this.clock.env(1).env, () => this.busyMs);

  constructor(public load: number) {
    every(this.env, 10, () => {
      this.busyMs += 10 * this.load;
      for (let request = 0; request < 10 * this.load; request++) this.env.jobs.onClientWork();
    });
  }

  start(spec: JobSpec) {
    return this.env.jobs.run(spec, async (job) => {
      for (;;) {
        await pause(this.env, 1);
        this.busyMs++;
        job.charge(1000);
        job.progress(job.done + 1);
        await job.yield();
      }
    });
  }

  /** Asserts the fraction of the time that each job gets, once the scheduler has adapted. */
  async assertShares(...expected: number[]) {
    await this.clock.pass(2000);
    const before = this.env.jobs.list().map(({ done }) => done);
    await this.clock.pass(5000);
    const shares = this.env.jobs.list().map(({ done }, at) => (done - before[at]!) / 5000);
    assert.equal(shares.length, expected.length);
    assert.ok(
      shares.every((share, at) => Math.abs(share - expected[at]!) <= 0.1 * expected[at]!),
      `${shares} instead of ${expected}`,
    );
  }
}

test('a job gets the time that clients leave, and is never starved', async () => {
  const loop = new Loop(0);
  void loop.start({ kind: 'verify' });
  await loop.assertShares(1);
  loop.load = 0.2;
  await loop.assertShares(0.3);
  loop.load = 1;
  await loop.assertShares(0.02);
  loop.load = 0;
  await loop.clock.pass(1500);
  assert.equal(loop.env.jobs.share, 0.02, 'a stall of the clients does not release the job');
  await loop.assertShares(1);
});

test('a node whose clients are delayed is not idle, however few commands they send', async () => {
  const loop = new Loop(0);
  void loop.start({ kind: 'expiry' });
  await loop.assertShares(1);
  const delays = every(loop.env, 500, () => loop.env.jobs.onClientDelayed());
  await loop.assertShares(0.5);
  delays.cancel();
  await loop.assertShares(1);
});

test('kinds divide the share by weight, however many jobs they have', async () => {
  const loop = new Loop(1);
  for (const kind of ['verify', 'backup', 'backup'] as const) void loop.start({ kind });
  await loop.assertShares(0.004, 0.008, 0.008);
});

test('urgent jobs get 5% of the time together, however many kinds there are', async () => {
  const loop = new Loop(1);
  void loop.start({ kind: 'split', urgentAfterMs: 1000 });
  await loop.assertShares(0.05);
  for (const kind of ['backup', 'indexing', 'expiry'] as const)
    void loop.start({ kind, urgentAfterMs: 1000 });
  await loop.assertShares(0.0125, 0.0125, 0.0125, 0.0125);
});

test('a node with peers guarantees half as much, but gives jobs the same spare time', async () => {
  const loop = new Loop(1);
  loop.env.jobs.hasPeers = true;
  void loop.start({ kind: 'split', urgentAfterMs: 1000 });
  await loop.assertShares(0.025);
  loop.load = 0.2;
  await loop.clock.pass(2000);
  await loop.assertShares(0.3);
});

test('a job in debt does not starve the jobs that someone is waiting for', async () => {
  const loop = new Loop(0.3);
  void loop.start({ kind: 'split', urgentAfterMs: 1000 });
  await loop.assertShares(0.2);
  void loop.start({ kind: 'backup', debt: () => debtForShare(0.4) });
  await loop.assertShares(0.21, 0.41);
});

test('debt raises the share, and then slows writes down', async () => {
  const loop = new Loop(1);
  let debt = 0.5;
  void loop.start({ kind: 'page-gc', debt: () => debt });
  await loop.assertShares(0.02);
  debt = 0.75;
  await loop.assertShares(0.27);
  assert.equal(loop.env.jobs.writePressure, 0);
  debt = 1.5;
  await loop.assertShares(1);
  assert.equal(loop.env.jobs.writePressure, 0.5);
  loop.env.jobs.cancelAll();
  await loop.assertShares();
  assert.equal(loop.env.jobs.writePressure, 0);
});

test('the jobs of a kind share a rate limit, which can change, and idle time is not saved up', async () => {
  const loop = new Loop(0);
  const limit = { bytesPerSecond: 200_000 };
  await loop.clock.pass(10_000);
  for (const subject of ['a', 'b']) void loop.start({ kind: 'snapshot', subject, limit });
  await loop.assertShares(0.1, 0.1);
  limit.bytesPerSecond = 1;
  await loop.assertShares(0, 0);
  limit.bytesPerSecond = 600_000;
  await loop.assertShares(0.3, 0.3);
});

test('a job that waits, or whose step hangs, does not hold up the others', async () => {
  const loop = new Loop(1);
  const never = new Promise(() => {});
  void loop.env.jobs.run({ kind: 'snapshot' }, (job) => job.wait(never));
  void loop.env.jobs.run({ kind: 'verify' }, () => never);
  void loop.start({ kind: 'verify' });
  await loop.assertShares(0, 0, 0.02);
});

test('a job ends when it is no longer needed or fails', async () => {
  const loop = new Loop(1);
  let isLeader = true;
  const result = loop.start({ kind: 'indexing', isNeeded: () => isLeader });
  await loop.assertShares(0.02);
  isLeader = false;
  assert.equal(await loop.clock.settle(result), undefined);
  const failed = loop.env.jobs.run({ kind: 'scrub' }, () => Promise.reject(new Error('unreadable')));
  await assert.rejects(loop.clock.settle(failed), /unreadable/);
  assert.deepEqual(loop.env.jobs.list(), []);
});

test('a recurring job runs once more if it is woken while it runs, and leaves no timer', async () => {
  const clock = new VirtualClock();
  const { env } = clock.env(1);
  let runs = 0;
  const body = () => pause(env, 10).then(() => void runs++);
  const job = new RecurringJob(env, { kind: 'scrub' }, body, assert.ifError);
  job.wake();
  await clock.pass(5);
  job.wake();
  job.wake();
  await clock.pass(50);
  assert.deepEqual([runs, clock.isIdle], [2, true]);
  job.wakeAfter(10);
  await job.close();
  job.wake();
  await clock.pass(50);
  assert.deepEqual([runs, clock.isIdle], [2, true]);
});

test('a compaction whose steps take a second stays within its share', async () => {
  const loop = new Loop(1);
  await loop.clock.pass(1000);
  void loop.env.jobs.run({ kind: 'compaction' }, async (job) => {
    for (; ; await job.yield()) await pause(loop.env, 1000);
  });
  await loop.clock.pass(200_000);
  const { steps } = loop.env.jobs.queues.get('compaction')!.stats;
  assert.ok(steps >= 4 && steps <= 5, `${steps} steps`);
});
