/** Focused scenarios for the value log and the binlog. One machine has no peer that could hide a loss. */

import { BINLOG_DIRECTORY } from '../../../src/storage/binlog/segment.js';
import { VALUES_DIRECTORY } from '../../../src/storage/values/block.js';
import type { SimMachine } from '../sim-machine.js';
import type { FocusedScenario } from './focused-run.js';
import { BASE_NODE, focusedSettings } from './settings.js';

/** Purge runs on a timer. */
const PURGE_MS_MAX = 2000;

function listFiles({ files }: SimMachine, directory: string): string[] {
  return [...files.content.keys()].filter((path) => path.startsWith(`${directory}/`));
}

/**
 * Frequent checkpoints overwrite values while garbage collection rewrites them. The machine crashes soon after
 * a value log file is created or deleted.
 */
export const VALUE_LOG: FocusedScenario = {
  settings: () =>
    focusedSettings({
      cluster: { machines: 1, replicas: 1 },
      node: {
        tickMs: 2,
        checkpoint: { ...BASE_NODE.checkpoint, checkpointIntervalMs: 2 },
        valueLog: BASE_NODE.valueLog,
      },
      slot: { poolBytes: 256 },
    }),
  rounds: 6,
  async round(run) {
    const { traffic, workload } = run;
    const machine = run.sim.machines[0]!;
    traffic.start([workload.append, workload.append, workload.append, workload.read]);
    await run.sleep(20);
    const before = listFiles(machine, VALUES_DIRECTORY);
    if (run.random.below(2) === 0) {
      await run.until(() => listFiles(machine, VALUES_DIRECTORY).some((path) => !before.includes(path)), 50);
      await run.sleepUpTo(5);
      run.crash(machine, run.pick(['drop', 'torn'] as const));
    } else {
      await run.until(() => before.some((path) => !machine.files.content.has(path)), 50);
      run.crash(machine, run.pick(['kill', 'torn'] as const));
    }
  },
};

/**
 * Binlog segments are so small that they are created and purged at the same time, with syncs of very
 * different durations. The machine crashes soon after a segment is deleted.
 */
export const BINLOG_PURGE: FocusedScenario = {
  settings: () =>
    focusedSettings({
      cluster: {
        machines: 1,
        replicas: 1,
        disk: { operationUsMax: 100, syncUsMax: 300, slowSyncEvery: 4, slowSyncUsMax: 4000 },
      },
      node: {
        checkpoint: { ...BASE_NODE.checkpoint, checkpointIntervalMs: 50 },
        binlog: { ...BASE_NODE.binlog, segmentBytes: 256 },
      },
      slot: { logTailBytes: 64 },
    }),
  rounds: 4,
  async round(run) {
    const machine = run.sim.machines[0]!;
    await run.traffic.runFor(15, [run.workload.append], 2000);
    const before = listFiles(machine, BINLOG_DIRECTORY).filter((path) => path.endsWith('.seg'));
    await run.until(() => before.some((path) => !machine.files.content.has(path)), PURGE_MS_MAX);
    run.traffic.start([run.workload.append]);
    await run.sleepUpTo(20);
    run.crash(machine, run.pick(['kill', 'drop', 'torn'] as const));
  },
};
