/**
 * Checks that the monotonic clock advances while the machine is suspended, and does not mistake a wall clock
 * change for a suspend.
 */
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
    // Uptime has a resolution of one second.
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

test('every suspend is counted', () => {
  const machine = new Machine();
  const startMs = machine.clock();
  for (let night = 1; night <= 3; night++) {
    machine.work(10_000);
    machine.sleep(3_600_000);
    assert.ok(Math.abs(machine.clock() - startMs - night * 3_610_000) <= 1000);
  }
});

test('setting the wall clock in either direction has no effect, and a later suspend is still counted', () => {
  const machine = new Machine();
  const startMs = machine.clock();
  for (const jumpMs of [7_200_000, -86_400_000]) {
    machine.wall += jumpMs;
    assert.equal(machine.clock(), startMs);
  }
  machine.sleep(60_000);
  assert.equal(machine.clock(), startMs + 60_000);
});

/** Simulates Linux, with an uptime resolution of 10 ms and contention for the CPU. */
class LoadedMachine {
  sleptMs = 0;
  setMs = 0;
  nowMs = 5000;
  uptimeReads = 0;
  /** Scheduling delays that are inserted before successive clock reads. */
  delays: number[] = [];
  readonly clock = suspendAwareClock({
    awakeMs: () => {
      this.nowMs += this.delays.shift() ?? 0;
      return this.nowMs;
    },
    wallMs: () => Math.floor(this.nowMs + this.sleptMs + this.setMs),
    uptimeMs: () => {
      this.uptimeReads++;
      this.nowMs += this.delays.shift() ?? 0;
      return Math.floor((this.nowMs + this.sleptMs + 99_999) / 10) * 10;
    },
    suspendMsMin: 25,
  });
}

test('a suspend as short as a lease is counted, and many short ones add up', () => {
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

test('a scheduling delay is not counted as a suspend, and repeated wall clock changes have no effect', () => {
  const machine = new LoadedMachine();
  const startMs = machine.clock();
  const { uptimeReads } = machine;
  for (let read = 0; read < 1000; read++) machine.clock();
  assert.equal(machine.uptimeReads, uptimeReads, 'the uptime is read only when needed');
  machine.setMs = 5000;
  machine.delays = [0, 0, 80, 0, 60];
  assert.equal(machine.clock(), startMs);
  assert.equal(machine.clock(), startMs + 140);
  for (let step = 0; step < 1000; step++) {
    machine.setMs = step % 2 === 0 ? -7000 : 7000;
    assert.equal(machine.clock(), startMs + 140);
  }
});
