/** Slot time: whoever leads and whoever was away, two stamps lie as far apart as the moments at which they were made. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { type Env, silentLog } from '../../src/runtime/env.js';
import { seededRandom } from '../../src/runtime/random.js';
import { SlotClock } from '../../src/slot/model/slot-clock.js';

const START_MS = 1_000_000;
const SLEW = 0.1;

class TwoClocks {
  monotonic = 5000;
  wall = START_MS;
  readonly env: Env = {
    monotonicMs: () => this.monotonic,
    cachedMonotonicMs: () => this.monotonic,
    wallMs: () => this.wall,
    after: () => ({ cancel: () => {} }),
    defer: () => {},
    loopIterationMs: () => 0,
    random: seededRandom(1),
    log: silentLog,
  };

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
  readonly clocks = new TwoClocks();
  clock = new SlotClock(this.clocks.env);
  isHere = true;
  applied = 0;
}

/** Between two times that members tell each other what time it is. */
const TOLD_EVERY_MS = 2000;
/** A message's way, at most. */
const DELAY_MS = 20;

/** A group with a log of stamps; true time is known here alone. */
class Group {
  readonly members = [new Member(), new Member(), new Member()];
  readonly log: Stamped[] = [];
  private nowMs = 0;
  private leader: Member | undefined;

  /** `quiesced`: this one's monotonic clock stands still meanwhile. */
  pass(ms: number, quiesced?: Member): void {
    for (let leftMs = ms; leftMs > 0; leftMs -= TOLD_EVERY_MS) {
      const stepMs = Math.min(leftMs, TOLD_EVERY_MS);
      this.nowMs += stepMs;
      for (const member of this.members) {
        member.clocks.pass(stepMs);
        if (member === quiesced) member.clocks.monotonic -= stepMs;
      }
      this.tell();
    }
  }

  lead(member: Member): void {
    if (!member.isHere || member === this.leader) return;
    this.leader?.clock.becomeFollower();
    member.clock.becomeLeader();
    this.leader = member;
    this.stamp();
  }

  stamp(): void {
    if (this.leader === undefined) return;
    this.log.push({ stampMs: this.leader.clock.nextStamp(), atMs: this.nowMs });
    this.judge();
    for (const member of this.members) this.catchUp(member);
    this.leader.clock.onCommitted();
  }

  leave(member: Member): void {
    if (this.members.filter(({ isHere }) => isHere).length <= 2) return;
    member.isHere = false;
    if (member === this.leader) this.lead(this.members.find(({ isHere }) => isHere)!);
  }

  /** `restarted`: it knows what is on its disk and nothing else. */
  comeBack(member: Member, restarted: boolean): void {
    if (member.isHere) return;
    if (restarted) {
      member.clock = new SlotClock(member.clocks.env);
      member.applied = Math.floor(member.applied / 2);
    }
    member.isHere = true;
    this.catchUp(member);
    this.tell();
  }

  private catchUp(member: Member): void {
    if (!member.isHere) return;
    for (const { stampMs } of this.log.slice(member.applied)) member.clock.observe(stampMs);
    member.applied = this.log.length;
  }

  private tell(): void {
    for (const from of this.members) {
      const timeMs = from.isHere ? from.clock.sharedMs : undefined;
      if (timeMs === undefined) continue;
      for (const to of this.members)
        if (to !== from && to.isHere) to.clock.onPeerReport(timeMs - DELAY_MS, from === this.leader);
    }
  }

  /** A key that was set with an earlier stamp dies by this one, no earlier and no later than it should. */
  private judge(): void {
    const last = this.log.at(-1)!;
    for (const { stampMs, atMs } of this.log) {
      const [livedMs, passedMs] = [last.stampMs - stampMs, last.atMs - atMs];
      const what = `${livedMs} ms by its stamps, ${passedMs} ms in truth`;
      assert.ok(livedMs <= passedMs * (1 + SLEW) + 2 * SLEW * TOLD_EVERY_MS, `early: ${what}`);
      assert.ok(livedMs >= passedMs * (1 - SLEW) - 2000, `late: ${what}`);
      assert.ok(livedMs >= 0, 'slot time goes back');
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

test('whoever leads, was away, was restarted or slept, and whatever wall clocks do, keys die when they should', () => {
  fc.assert(
    fc.property(fc.array(step, { minLength: 5, maxLength: 40 }), (steps) => {
      const group = new Group();
      group.lead(group.members[0]!);
      group.pass(TOLD_EVERY_MS);
      for (const { kind, who, ms } of steps) {
        const member = group.members[who]!;
        if (kind === 'pass') group.pass(ms);
        if (kind === 'stamp') group.stamp();
        if (kind === 'lead') group.lead(member);
        if (kind === 'leave') group.leave(member);
        if (kind === 'comeBack') group.comeBack(member, ms === 1);
        if (kind === 'wallJumps') member.clocks.wall += ms;
        if (kind !== 'sleep') continue;
        group.leave(member);
        if (!member.isHere) group.pass(ms, member);
        group.comeBack(member, false);
      }
      group.stamp();
    }),
    { numRuns: 500 },
  );
});

test('a new slot begins at its first leader’s wall clock', () => {
  const clock = new SlotClock(new TwoClocks().env);
  clock.becomeLeader();
  assert.equal(clock.nextStamp(), START_MS);
});

test('where all were restarted, and only then, time steps forward to the wall clock', () => {
  const clocks = new TwoClocks();
  const clock = new SlotClock(clocks.env);
  clock.observe(400_000);
  clock.becomeLeader();
  clock.observe(clock.nextStamp());
  clock.onCommitted();
  assert.equal(clock.lastStampMs, START_MS);
  clocks.wall += 500_000;
  assert.equal(clock.nowMs(), START_MS);
});

test('a stamp ahead of the wall clock holds: time goes on from it', () => {
  const clocks = new TwoClocks();
  const clock = new SlotClock(clocks.env);
  clock.observe(2 * START_MS);
  clock.becomeLeader();
  clocks.pass(100);
  assert.equal(clock.nowMs(), 2 * START_MS + 90, 'and is slewed towards the wall clock');
});

test('a wall clock that jumps moves slot time by no more than a tenth of the time that passes since', () => {
  for (const jump of [3_600_000, -3_600_000]) {
    const clocks = new TwoClocks();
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

test('a small difference is slewed away and then gone', () => {
  const clocks = new TwoClocks();
  const clock = new SlotClock(clocks.env);
  clock.becomeLeader();
  clocks.wall += 300;
  clocks.pass(10_000);
  assert.equal(clock.nowMs(), clocks.wall);
});

test('a guess that nobody else went by is forgotten with the leadership', () => {
  const clocks = new TwoClocks();
  const clock = new SlotClock(clocks.env);
  clock.observe(400_000);
  clock.becomeLeader();
  clock.becomeFollower();
  clock.onPeerReport(500_000, false);
  clock.becomeLeader();
  assert.equal(clock.nowMs(), 500_000);
});

test('what a leader that nobody followed any more made of its wall clock is taken back by the next one', () => {
  const clocks = new TwoClocks();
  const clock = new SlotClock(clocks.env);
  clock.becomeLeader();
  clock.onCommitted();
  clocks.wall += 3_600_000;
  // As the leader of an async table, which applies what is not committed.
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

test('an old message takes back no more than slewing explains', () => {
  const clocks = new TwoClocks();
  const clock = new SlotClock(clocks.env);
  clock.onPeerReport(START_MS, true);
  clocks.pass(60_000);
  clock.onPeerReport(START_MS + 1000, true);
  assert.equal(clock.nowMs(), START_MS + 54_000);
});

test('who has just started goes by the newest of what the others tell, and not by the first, which may have been on its way for long', () => {
  const clocks = new TwoClocks();
  const clock = new SlotClock(clocks.env);
  clock.onPeerReport(START_MS - 8000, false);
  clock.onPeerReport(START_MS - 3000, false);
  clock.onPeerReport(START_MS, false);
  clock.onPeerReport(START_MS - 5000, false);
  assert.equal(clock.nowMs(), START_MS);
  clock.onPeerReport(START_MS, true);
  clock.onPeerReport(START_MS + 60_000, false);
  assert.equal(
    clock.nowMs(),
    START_MS,
    "once a leader has told it, a clock that runs fast elsewhere is nobody's guide",
  );
});

test('where no key expires nobody tells the time again, and who leads does not go by an old message', () => {
  for (const keysExpire of [true, false]) {
    const clocks = new TwoClocks();
    const clock = new SlotClock(clocks.env);
    clock.onPeerReport(START_MS - 5000, false);
    clocks.pass(6000);
    clock.becomeLeader(keysExpire);
    assert.equal(clock.nextStamp(), START_MS + (keysExpire ? 1000 : 6000));
  }
});

test('who leads by a guess and stood still takes the newest of the messages that waited meanwhile', () => {
  const clocks = new TwoClocks();
  const clock = new SlotClock(clocks.env);
  clock.becomeLeader();
  clocks.pass(6000);
  for (const ageMs of [5000, 3000, 1000, 0]) clock.onPeerReport(START_MS + 6000 - ageMs, false);
  assert.equal(clock.nowMs(), START_MS + 6000);
});

test('an old message from the leader does not take back what has passed since a stamp was applied', () => {
  const clocks = new TwoClocks();
  const clock = new SlotClock(clocks.env);
  clock.observe(START_MS);
  clocks.pass(1000);
  clock.onPeerReport(START_MS - 4000, true);
  assert.ok(clock.nowMs() >= START_MS + 900, `${clock.nowMs() - START_MS}`);
});
