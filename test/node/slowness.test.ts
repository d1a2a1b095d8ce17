/** A node that gets little of the processor says so, and is waited for. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createCpuContentionMeter } from '../../src/node/cpu-contention.js';
import { HeartbeatContent } from '../../src/node/peers/heartbeat-content.js';
import type { Replicas } from '../../src/node/replicas/replicas.js';
import { decodeHeartbeat } from '../../src/rpc/codec/heartbeat-codec.js';

test('work takes as many times longer as others have the processor, and never less than itself', () => {
  let [busyMs, cpuMs] = [0, 0];
  const slowness = createCpuContentionMeter({
    loop: () => ({ iterations: 0, busyMs }),
    cpu: () => ({ user: cpuMs * 900, system: cpuMs * 100 }),
  });
  const after = (busy: number, cpu: number): number => {
    busyMs += busy;
    cpuMs += cpu;
    return slowness();
  };
  assert.equal(after(50, 1), 1, 'too little to judge by');
  assert.equal(after(250, 59), 5);
  assert.equal(after(10, 10), 5, 'as it was');
  assert.equal(after(290, 590), 1, 'other threads were at work as well');
  assert.equal(after(10_000, 1), 20);
});

test('a command that keeps a starved node silent is announced for as long as it will take there', () => {
  const replicas = { all: [], diskPressure: { localSpace: 0 } } as unknown as Replicas;
  const busyOf = (workMs: number, slowness: number): number =>
    decodeHeartbeat(
      new HeartbeatContent({ monotonicMs: () => 0 }, replicas, () => slowness).encodeNext(false, workMs),
    )!.busyMs;
  assert.equal(busyOf(1000, 1), 1000);
  assert.equal(busyOf(1000, 6), 6000);
  assert.equal(busyOf(5000, 6), 10_000, 'nobody is waited for longer');
  assert.equal(busyOf(0, 6), 0);
});
