/** The monotonic clock goes on while the machine sleeps, and takes no set clock for sleep. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { suspendAwareClock } from '../src/runtime/suspend-aware-clock.js';

class Machine {
  awake = 5000;
  uptime = 900_000;
  wall = 1_700_000_000_000;
  readonly clock = suspendAwareClock({
    awakeMs: () => this.awake,
    wallMs: () => this.wall,
    // Told in whole seconds.
    uptimeMs: () => Math.floor(this.uptime / 1000) * 1000,
    suspendMsMin: 1000,
  });

  work(ms: number): void {
    this.awake += ms;
    this.sleep(ms);
  }

  sleep(ms: number): void {
    this.uptime += ms;
    this.wall += ms;
  }
}

test('sleep is counted, each time', () => {
  const machine = new Machine();
  const startMs = machine.clock();
  for (let night = 1; night <= 3; night++) {
    machine.work(10_000);
    machine.sleep(3_600_000);
    assert.ok(Math.abs(machine.clock() - startMs - night * 3_610_000) <= 1000);
  }
});

test('a wall clock that is set, forwards or back, moves nothing, and sleep after it is counted', () => {
  const machine = new Machine();
  const startMs = machine.clock();
  for (const jumpMs of [7_200_000, -86_400_000]) {
    machine.wall += jumpMs;
    assert.equal(machine.clock(), startMs);
  }
  machine.sleep(60_000);
  assert.equal(machine.clock(), startMs + 60_000);
});

/** As Linux has it: steps of 10 ms, and a core that others want, too. */
class LoadedMachine {
  sleptMs = 0;
  setMs = 0;
  nowMs = 5000;
  asked = 0;
  /** What is lost between two readings, one after the other. */
  lost: number[] = [];
  readonly clock = suspendAwareClock({
    awakeMs: () => {
      this.nowMs += this.lost.shift() ?? 0;
      return this.nowMs;
    },
    wallMs: () => Math.floor(this.nowMs + this.sleptMs + this.setMs),
    uptimeMs: () => {
      this.asked++;
      this.nowMs += this.lost.shift() ?? 0;
      return Math.floor((this.nowMs + this.sleptMs + 99_999) / 10) * 10;
    },
    suspendMsMin: 25,
  });
}

test('a sleep as short as a lease is counted, and many short ones add up', () => {
  for (const sleptMs of [40, 240, 300]) {
    const machine = new LoadedMachine();
    const startMs = machine.clock();
    machine.sleptMs = sleptMs;
    machine.nowMs += 1.5;
    assert.ok(Math.abs(machine.clock() - startMs - sleptMs - 1.5) <= 10, `${sleptMs}`);
  }
  const machine = new LoadedMachine();
  const startMs = machine.clock();
  for (let nap = 0; nap < 100; nap++) {
    machine.sleptMs += 10;
    machine.clock();
  }
  assert.ok(machine.clock() - startMs >= 1000 - 35);
});

test('a process that waits for its core has not slept, and a clock that is set all day moves nothing', () => {
  const machine = new LoadedMachine();
  const startMs = machine.clock();
  const { asked } = machine;
  for (let look = 0; look < 1000; look++) machine.clock();
  assert.equal(machine.asked, asked, 'the uptime is not asked without need');
  machine.setMs = 5000;
  machine.lost = [0, 0, 80, 0, 60];
  assert.equal(machine.clock(), startMs);
  assert.equal(machine.clock(), startMs + 140);
  for (let step = 0; step < 1000; step++) {
    machine.setMs = step % 2 === 0 ? -7000 : 7000;
    assert.equal(machine.clock(), startMs + 140);
  }
});
