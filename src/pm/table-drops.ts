/**
 * Prepares a table for being dropped. Its slots may coordinate two-phase commits with other tables, and then hold the
 * only copy of those tables' write sets (`node/mixed-cluster/`). The table is therefore first marked as dropping, which
 * stops such transactions from committing, until its leaders report that the rest are resolved. Feature level 9 starts
 * no two-phase commits, but some may be left from before the upgrade.
 */
import type { GroupInfo } from '../cluster/topology.js';
import { type Env, pause } from '../runtime/env.js';
import type { Catalog } from './catalog.js';
import { PmError } from './errors.js';
import { findTable, type State } from './model.js';
import type { NodeRegistry } from './nodes/registry.js';
import type { PlannedAction, Planner } from './planner-loop.js';
import { planDropTable } from './tables.js';

/** Outlasts a failover. A slot that has no leader for this long does not prevent the drop. */
const WAIT_MS = 5000;
const POLL_MS = 10;

export class TableDrops implements Planner {
  readonly failureMessage = 'failed to cancel the interrupted drop of a table';
  readonly isUrgent = false;
  private readonly inProgress: string[] = [];

  constructor(
    private readonly env: Env,
    private readonly catalog: Catalog,
    private readonly nodeRegistry: NodeRegistry,
  ) {}

  /** Calls `drop` once no other table depends on this one. */
  async whenResolved(name: string, drop: () => Promise<void>): Promise<void> {
    this.inProgress.push(name);
    try {
      const marked = await this.catalog.commit((current) => {
        // This throws if the table cannot be dropped.
        planDropTable(current, name);
        return { putTable: { ...findTable(current, name)!, isDropping: true } };
      });
      await this.waitForLeaders(name, marked);
      await drop();
    } finally {
      this.inProgress.splice(this.inProgress.indexOf(name), 1);
    }
  }

  /** Removes the mark of a drop that has failed, or that an earlier PM leader started. */
  next({ tables }: State): PlannedAction | undefined {
    const abandoned = tables.find(({ isDropping, name }) => isDropping && !this.inProgress.includes(name));
    if (abandoned === undefined) return undefined;
    const { isDropping: _, ...table } = abandoned;
    return { change: { putTable: table } };
  }

  private async waitForLeaders(name: string, marked: State): Promise<void> {
    const { env, nodeRegistry } = this;
    const { tableId } = findTable(marked, name)!;
    // A slot that loses its leader keeps its last known progress. One that never has a leader has no entry.
    const isResolved = new Map<number, boolean>();
    const progressOf = ({ groupId }: GroupInfo): boolean | undefined => {
      const leader = nodeRegistry.leaderOf(groupId);
      const report = leader && nodeRegistry.reportOf(leader.nodeId);
      if (report !== undefined)
        isResolved.set(
          groupId,
          report.epoch >= marked.cluster.epoch && !report.unresolvedTableIds?.includes(tableId),
        );
      return isResolved.get(groupId);
    };
    const slots = () => findTable(this.catalog.state ?? marked, name)?.groups.map(progressOf) ?? [];
    const deadlineMs = env.monotonicMs() + WAIT_MS;
    while (env.monotonicMs() < deadlineMs && !slots().every(Boolean)) await pause(env, POLL_MS);
    if (slots().includes(false))
      throw new PmError(
        'UNAVAILABLE',
        `table ${JSON.stringify(name)} was not dropped, because it may have unfinished transactions with other tables; retry when all slots are available`,
      );
  }
}
