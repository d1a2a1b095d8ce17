/** Focused scenarios for requests that a node forwards to a leader (docs/internals/failover.md). */
import { TAGS } from './append-workload.js';
import type { FocusedScenario } from './focused-run.js';
import { focusedSettings } from './settings.js';

/**
 * A node forwards a pipeline with a read between two writes, and then hears from no replica until the requests
 * have timed out. The later write may have been applied, so the read must not be retried.
 */
export const LOST_REPLIES: FocusedScenario = {
  settings: () => focusedSettings({}),
  rounds: 2,
  async round(run) {
    const { traffic, workload, sim } = run;
    await traffic.runFor(5, [workload.append, workload.read]);
    await run.recover();
    const leader = run.leader(run.table.groups[0]!.groupId)!;
    const origin = run.pick(run.others(leader));
    const tag = run.pick(TAGS);
    run.impair('stall', ['sync', 'reply'], leader, [origin]);
    traffic.send(() => [...workload.append(tag), ...workload.readThenAppend(tag)], origin);
    await run.sleepUpTo(10);
    run.partition([origin]);
    await run.sleep(sim.scenario.node.router.requestTimeoutMs * (1 + run.random.float()));
  },
};
