/** Focused scenarios for scripts that use keys which they do not declare. */
import { PREVIOUS_LEVEL } from '../mixed-cluster.js';
import { asyncTable } from '../scripted-failover.js';
import { TAGS } from './append-workload.js';
import type { FocusedScenario } from './focused-run.js';
import { focusedSettings } from './settings.js';
import { chooseParties, fourSlots } from './txn-scenarios.js';

/** Watched transactions compete with scripts that write undeclared keys, and that wait for replication. */
export const WATCHED_SCRIPTS: FocusedScenario = {
  settings: () => focusedSettings({}),
  rounds: 3,
  async round(run) {
    const { traffic, workload: w } = run;
    const tag = run.pick(TAGS);
    traffic.start([() => w.appendUndeclared(tag), () => w.appendIfUnchanged(tag)], 4000);
    await run.sleepUpTo(20);
    const resume = run.impair('stall', ['sync'], run.leader(run.table.groups[0]!.groupId)!);
    await run.sleepUpTo(20);
    resume();
    await run.sleep(10);
  },
};

/** Pipelines of scripts keep using the keys of another node, which plain writes change between their batches. */
export const REMOTE_KEYS: FocusedScenario = {
  settings: (random) => fourSlots(random),
  rounds: 3,
  async round(run) {
    const { traffic, workload: w } = run;
    const { anchor, participant } = await chooseParties(run);
    const script = () => w.appendUndeclared(participant.tag, anchor.tag);
    const pipeline = () => [...script(), ...script(), ...script(), ...script()];
    run.slowDisk(participant.machine, run.pick([1, 4]));
    await traffic.runFor(60, [script, pipeline, () => w.append(participant.tag)], run.pick([2000, 8000]));
  },
};

/** In a mixed cluster, a table with one slot logs its scripts. They compete with transactions that span tables. */
export const LOGGED_SCRIPTS: FocusedScenario = {
  settings: () => focusedSettings({ cluster: { asyncTable: asyncTable(1) } }),
  featureLevel: PREVIOUS_LEVEL,
  rounds: 3,
  async round(run) {
    const { traffic, workload: w } = run;
    run.slowDisk(run.pick(run.sim.machines), run.pick([1, 4]));
    await traffic.runFor(60, [w.appendUndeclared, () => w.appendWithAsync(['INCR', 'x'])], 2000);
  },
};
