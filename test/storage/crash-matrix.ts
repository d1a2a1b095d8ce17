/**
 * The crash matrix on simulated disks. It runs the storage scenario (storage-scenario.ts) many times, and
 * crashes at a different disk operation each time. disk-checker.ts checks the disks at every boot. At the
 * end, test/sim/simulate.ts checks that no acknowledged write is lost and that all replicas are equal, and
 * checks this again after a power loss on all nodes.
 */
import assert from 'node:assert/strict';
import { type CrashPoint, countEffects, crashAt } from '../sim/crash-script.js';
import { DiskChecker, type Tallies } from './disk-checker.js';
import { FAILPOINTS } from './failpoints.js';
import { STORAGE_SCENARIO } from './storage-scenario.js';

/** If the scenario has fewer disk operations than this, it no longer covers all that it should. */
const OPERATIONS_MIN = 250;

export interface MatrixOptions extends Omit<CrashPoint, 'effect'> {
  /** Crash at one in this many disk operations. */
  readonly every: number;
}

export async function crashMatrix({ who, mode, every }: MatrixOptions): Promise<Tallies> {
  const tallies: Tallies = new Map();
  const baseline = new DiskChecker(tallies);
  const operationCount = await countEffects(STORAGE_SCENARIO, baseline);
  assert.ok(operationCount >= OPERATIONS_MIN, `only ${operationCount} disk operations`);
  assert.deepEqual(
    FAILPOINTS.filter((point) => !tallies.has(point)),
    [],
    'the scenario passes every failpoint',
  );
  const failures: string[] = [];
  for (let effect = 0; effect < operationCount; effect += every) {
    const checker = new DiskChecker(tallies);
    await crashAt(STORAGE_SCENARIO, { effect, who, mode }, checker).catch((reason: Error) =>
      failures.push(`disk operation ${effect}: ${reason.message}`),
    );
    assert.ok(checker.checkedReplicas > 0, `disk operation ${effect}: no replica was checked`);
  }
  assert.deepEqual(failures, []);
  return tallies;
}

/** Formats one report line per failpoint. */
export function formatTallies(tallies: Tallies): readonly string[] {
  return FAILPOINTS.map((point) => {
    const { passed = 0, crashedBefore = 0, crashedAfter = 0 } = tallies.get(point) ?? {};
    return `${point}: passed ${passed}, crashed before ${crashedBefore}, crashed after ${crashedAfter}`;
  });
}

/** Returns the failpoints that had no crash immediately before or immediately after them. */
export function uncoveredFailpoints(tallies: Tallies): readonly string[] {
  return FAILPOINTS.flatMap((point) => {
    const { crashedBefore = 0, crashedAfter = 0 } = tallies.get(point) ?? {};
    return [
      ...(crashedBefore === 0 ? [`before ${point}`] : []),
      ...(crashedAfter === 0 ? [`after ${point}`] : []),
    ];
  });
}
