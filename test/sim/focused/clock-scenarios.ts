/**
 * Focused scenarios for slot time, the clock that a slot's leader stamps on log entries. A single machine
 * restarts with its wall clock behind, and has no peer from which to learn the time.
 */
import { STEP_THRESHOLD_MS } from '../../../src/slot/model/cluster-time.js';
import { areOperationsDone } from '../admin-operations.js';
import type { Scenario } from '../scenario.js';
import type { FocusedRun, FocusedScenario } from './focused-run.js';
import { focusedSettings } from './settings.js';

/** Small enough that a leader corrects the difference by slewing, and never sets slot time back. */
const OFFSET_MS = STEP_THRESHOLD_MS / 4;
const EXPIRING_KEYS = 40;

function singleMachine(): Scenario {
  return focusedSettings({ cluster: { machines: 1, replicas: 1, wallOffsetMsMax: OFFSET_MS } });
}

/** Restarts the machine with its wall clock at the lower end of the allowed error. */
function restartWithEarlierClock(run: FocusedRun): void {
  const machine = run.sim.machines[0]!;
  run.crash(machine, 'kill');
  run.fault(`the wall clock of machine ${machine.number} is ${OFFSET_MS} ms behind`);
  machine.clock.wallOffsetMs = -OFFSET_MS;
  run.sim.bootIfDown(machine);
}

/** The machine restarts after a split, before the new slot has logged a timestamp of its own. */
export const CLOCK_AFTER_SPLIT: FocusedScenario = {
  settings: singleMachine,
  rounds: 1,
  async round(run) {
    const { sim, traffic, workload } = run;
    await traffic.runFor(5, [workload.append]);
    run.fault('slot 0 is split');
    sim.placement.pm!.manager.operations.splitSlot('default', 0).catch((e) => sim.scheduler.fail(e));
    await run.expect('the split', () => run.table.slots === 2 && areOperationsDone(sim.placement));
    restartWithEarlierClock(run);
    await traffic.runFor(10, [workload.append]);
  },
};

/**
 * The machine restarts with a backlog of expired keys, and replays its log from a slow disk. It must not
 * stamp the entry that removes those keys before it has seen the timestamps in the rest of its log.
 */
export const CLOCK_DURING_REPLAY: FocusedScenario = {
  settings: singleMachine,
  rounds: 1,
  async round(run) {
    const { sim, traffic, workload } = run;
    const machine = sim.machines[0]!;
    const keys = Array.from({ length: EXPIRING_KEYS }, (_, at) => `expiring${at}`);
    traffic.send(() => keys.map((key) => ({ argv: ['SET', key, 'x', 'PX', '30'], settle: () => {} })));
    await traffic.runFor(10, [workload.append]);
    void machine.node!.checkpointer.runRound();
    await traffic.runFor(40, [workload.append]);
    await run.sleep(OFFSET_MS);
    // Replaying these writes takes a disk read, because their keys are not cached.
    workload.renewKeys();
    await traffic.runFor(5, [workload.append]);
    restartWithEarlierClock(run);
    await run.expect('the restart', () => machine.isUp);
    run.slowDisk(machine, 2000);
    await run.sleep(1000);
    await run.recover();
    if (sim.counters.has('slot time stepped back'))
      throw new Error('slot time goes back although it was within the threshold for a step');
  },
};
