/**
 * The full crash matrix on simulated disks. It crashes one node or all nodes at every disk operation, in
 * every crash mode.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { StopMode } from '../sim/sim-machine.js';
import { crashMatrix, formatTallies, uncoveredFailpoints } from './crash-matrix.js';

const MODES: readonly StopMode[] = ['kill', 'drop', 'torn', 'scattered'];

for (const mode of MODES) {
  for (const who of ['one', 'all'] as const) {
    test(`recovers when ${who === 'one' ? 'one node crashes' : 'all nodes crash'} at every disk operation: ${mode}`, async (context) => {
      const tallies = await crashMatrix({ who, mode, every: 1 });
      for (const line of formatTallies(tallies)) context.diagnostic(line);
      assert.deepEqual(uncoveredFailpoints(tallies), []);
    });
  }
}
