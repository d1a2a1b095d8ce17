/**
 * Tests the slot clock. The difference between two timestamps must track the real time between them, across
 * leader changes and restarts.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { type Env, silentLog, withJobs } from '../../src/runtime/env.js';
import { seededRandom } from '../../src/runtime/random.js';
import { SlotClock } from '../../src/slot/model/slot-clock.js';

const START_MS = 1_000_000;
const SLEW = 0.1;

class FakeClocks {
  monotonic = 5000;
  wall = START_MS;
  readonly env: Env = withJobs({
    monotonicMs: () => this.monotonic,
    cachedMonotonicMs: () => this.monotonic,
    wallMs: () => this.wall,
    after: () => ({ cancel: () => {} }),
    defer: () => {},
    loopIterationMs: () => 0,
    random: seededRandom(1),
    log: silentLog,
  });

  pass(ms: number): void {
    this.monotonic += ms;
    this.wall += ms;
  }
}

interface Stamped {
  readonly stampMs: number;
  readonly atMs: number;
}

class Member {
  readonly clocks = new FakeClocks();
  clock = new SlotClock(this.clocks.env);
  isUp = true;
  applied = 0;
}

/** The interval at which members report their slot time to each other. */
const REPORT_INTERVAL_MS = 2000;
/** The maximum delay of a message. */
const DELAY_MS = 20;

/** A simulated group with a log of timestamps. Only this class knows the true time. */
class ClockGroup {
  readonly members = [new Member(), new Member(), new Member()];
  readonly log: Stamped[] = [];
  private nowMs = 0;
  private leader: Member | undefined;

  /** Advances time. The monotonic clock of `suspended` does not advance. */
  pass(ms: number, suspended?: Member): void {
    for (let leftMs = ms; leftMs > 0; leftMs -= REPORT_INTERVAL_MS) {
      const stepMs = Math.min(leftMs, REPORT_INTERVAL_MS);
      this.nowMs += stepMs;
      for (const member of this.members) {
        member.clocks.pass(stepMs);
        if (member === suspended) member.clocks.monotonic -= stepMs;
      }
      this.exchangeReports();
    }
  }

  lead(member: Member): void {
    if (!member.isUp || member === this.leader) return;
    this.leader?.clock.becomeFollower();
    member.clock.becomeLeader();
    this.leader = member;
    this.stamp();
  }

  stamp(): void {
    if (this.leader === undefined) return;
    this.log.push({ stampMs: this.leader.clock.nextStamp(), atMs: this.nowMs });
    this.checkStamps();
    for (const member of this.members) this.catchUp(member);
    this.leader.clock.onCommitted();
  }

  leave(member: Member): void {
    if (this.members.filter(({ isUp }) => isUp).length <= 2) return;
    member.isUp = false;
    if (member === this.leader) this.lead(this.members.find(({ isUp }) => isUp)!);
  }

  /** Brings a member back. If it was restarted, it keeps only its persisted state. */
  rejoin(member: Member, restarted: boolean): void {
    if (member.isUp) return;
    if (restarted) {
      member.clock = new SlotClock(member.clocks.env);
      member.applied = Math.floor(member.applied / 2);
    }
    member.isUp = true;
    this.catchUp(member);
    this.exchangeReports();
  }

  private catchUp(member: Member): void {
    if (!member.isUp) return;
    for (const { stampMs } of this.log.slice(member.applied)) member.clock.observe(stampMs);
    member.applied = this.log.length;
  }

  private exchangeReports(): void {
    for (const from of this.members) {
      const timeMs = from.isUp ? from.clock.sharedMs : undefined;
      if (timeMs === undefined) continue;
      for (const to of this.members)
        if (to !== from && to.isUp) to.clock.onPeerReport(timeMs - DELAY_MS, from === this.leader);
    }
  }

  /**
   * Checks the newest timestamp against all earlier ones: a key must expire neither too early nor too late.
   */
  private checkStamps(): void {
    const last = this.log.at(-1)!;
    for (const { stampMs, atMs } of this.log) {
      const [stampedMs, passedMs] = [last.stampMs - stampMs, last.atMs - atMs];
      const detail = `${stampedMs} ms of slot time, ${passedMs} ms of real time`;
      assert.ok(stampedMs <= passedMs * (1 + SLEW) + 2 * SLEW * REPORT_INTERVAL_MS, `early: ${detail}`);
      assert.ok(stampedMs >= passedMs * (1 - SLEW) - 2000, `late: ${detail}`);
      assert.ok(stampedMs >= 0, 'slot time went backward');
    }
  }
}

const who = fc.nat(2);
const step = fc.oneof(
  fc.record({ kind: fc.constant('pass' as const), who, ms: fc.nat(90_000) }),
  fc.record({ kind: fc.constant('stamp' as const), who, ms: fc.constant(0) }),
  fc.record({ kind: fc.constant('lead' as const), who, ms: fc.constant(0) }),
  fc.record({ kind: fc.constant('leave' as const), who, ms: fc.constant(0) }),
  fc.record({ kind: fc.constant('comeBack' as const), who, ms: fc.nat(1) }),
  fc.record({ kind: fc.constant('sleep' as const), who, ms: fc.nat(90_000) }),
  fc.record({ kind: fc.constant('wallJumps' as const), who, ms: fc.integer({ min: -1e7, max: 1e7 }) }),
);

test('keys expire on time across leader changes, restarts, suspends and wall clock jumps', async () => {
  await fc.assert(
    fc.property(fc.array(step, { minLength: 5, maxLength: 40 }), (steps) => {
      const group = new ClockGroup();
      group.lead(group.members[0]!);
      group.pass(REPORT_INTERVAL_MS);
      for (const { kind, who, ms } of steps) {
        const member = group.members[who]!;
        if (kind === 'pass') group.pass(ms);
        if (kind === 'stamp') group.stamp();
        if (kind === 'lead') group.lead(member);
        if (kind === 'leave') group.leave(member);
        if (kind === 'comeBack') group.rejoin(member, ms === 1);
        if (kind === 'wallJumps') member.clocks.wall += ms;
        if (kind !== 'sleep') continue;
        group.leave(member);
        if (!member.isUp) group.pass(ms, member);
        group.rejoin(member, false);
      }
      group.stamp();
    }),
    { numRuns: 500 },
  );
});

test("a new slot starts at its first leader's wall clock", () => {
  const clock = new SlotClock(new FakeClocks().env);
  clock.becomeLeader();
  assert.equal(clock.nextStamp(), START_MS);
});

test('slot time steps forward to the wall clock only after all members have restarted', () => {
  const clocks = new FakeClocks();
  const clock = new SlotClock(clocks.env);
  clock.observe(400_000);
  clock.becomeLeader();
  clock.observe(clock.nextStamp());
  clock.onCommitted();
  assert.equal(clock.lastStampMs, START_MS);
  clocks.wall += 500_000;
  assert.equal(clock.nowMs(), START_MS);
});

test('slot time continues from a timestamp that is ahead of the wall clock', () => {
  const clocks = new FakeClocks();
  const clock = new SlotClock(clocks.env);
  clock.observe(2 * START_MS);
  clock.becomeLeader();
  clocks.pass(100);
  assert.equal(clock.nowMs(), 2 * START_MS + 90, 'slot time slews toward the wall clock');
});

test('after a wall clock jump, slot time slews by at most a tenth of the elapsed time', () => {
  for (const jump of [3_600_000, -3_600_000]) {
    const clocks = new FakeClocks();
    const clock = new SlotClock(clocks.env);
    clock.becomeLeader();
    clocks.pass(3_600_000);
    const beforeMs = clock.nowMs();
    clocks.wall += jump;
    assert.equal(clock.nowMs(), beforeMs);
    clocks.pass(10_000);
    assert.equal(clock.nowMs() - beforeMs, jump > 0 ? 11_000 : 9_000);
  }
});

test('slewing eliminates a small offset', () => {
  const clocks = new FakeClocks();
  const clock = new SlotClock(clocks.env);
  clock.becomeLeader();
  clocks.wall += 300;
  clocks.pass(10_000);
  assert.equal(clock.nowMs(), clocks.wall);
});

test('an uncommitted time estimate is discarded when leadership is lost', () => {
  const clocks = new FakeClocks();
  const clock = new SlotClock(clocks.env);
  clock.observe(400_000);
  clock.becomeLeader();
  clock.becomeFollower();
  clock.onPeerReport(500_000, false);
  clock.becomeLeader();
  assert.equal(clock.nowMs(), 500_000);
});

test('the new leader undoes the slewing of a partitioned former leader', () => {
  const clocks = new FakeClocks();
  const clock = new SlotClock(clocks.env);
  clock.becomeLeader();
  clock.onCommitted();
  clocks.wall += 3_600_000;
  // Act as the leader of an async table, which applies uncommitted entries.
  for (let second = 0; second < 60; second++) {
    clocks.pass(1000);
    clock.observe(clock.nextStamp());
  }
  clock.becomeFollower();
  assert.equal(clock.nowMs(), START_MS + 66_000);
  clock.onRollback(START_MS);
  clock.onPeerReport(START_MS + 60_000, true);
  assert.equal(clock.nowMs(), START_MS + 60_000);
});

test('a delayed report sets the clock back by no more than slewing can explain', () => {
  const clocks = new FakeClocks();
  const clock = new SlotClock(clocks.env);
  clock.onPeerReport(START_MS, true);
  clocks.pass(60_000);
  clock.onPeerReport(START_MS + 1000, true);
  assert.equal(clock.nowMs(), START_MS + 54_000);
});

test('a restarted member uses the newest peer report, because the first one may be delayed', () => {
  const clocks = new FakeClocks();
  const clock = new SlotClock(clocks.env);
  clock.onPeerReport(START_MS - 8000, false);
  clock.onPeerReport(START_MS - 3000, false);
  clock.onPeerReport(START_MS, false);
  clock.onPeerReport(START_MS - 5000, false);
  assert.equal(clock.nowMs(), START_MS);
  clock.onPeerReport(START_MS, true);
  clock.onPeerReport(START_MS + 60_000, false);
  assert.equal(clock.nowMs(), START_MS, 'after a report from the leader, reports from followers are ignored');
});

test('in a slot without expiring keys, a new leader does not rely on an old report', () => {
  for (const keysExpire of [true, false]) {
    const clocks = new FakeClocks();
    const clock = new SlotClock(clocks.env);
    clock.onPeerReport(START_MS - 5000, false);
    clocks.pass(6000);
    clock.becomeLeader(keysExpire);
    assert.equal(clock.nextStamp(), START_MS + (keysExpire ? 1000 : 6000));
  }
});

test('a paused leader that only has an estimate uses the newest of the queued reports', () => {
  const clocks = new FakeClocks();
  const clock = new SlotClock(clocks.env);
  clock.becomeLeader();
  clocks.pass(6000);
  for (const ageMs of [5000, 3000, 1000, 0]) clock.onPeerReport(START_MS + 6000 - ageMs, false);
  assert.equal(clock.nowMs(), START_MS + 6000);
});

test('a delayed report from the leader does not undo the time elapsed since the last applied timestamp', () => {
  const clocks = new FakeClocks();
  const clock = new SlotClock(clocks.env);
  clock.observe(START_MS);
  clocks.pass(1000);
  clock.onPeerReport(START_MS - 4000, true);
  assert.ok(clock.nowMs() >= START_MS + 900, `${clock.nowMs() - START_MS}`);
});
