/**
 * Whether this PM may change its metadata: not while nodes have seen a later epoch than the store holds. That proves that the store was restored from
 * an older copy, and its counters would give the same ids a second time.
 *
 * Nodes report the epoch that they have seen. So a PM that has just begun to lead waits for the reports of all nodes, for `REPORT_WAIT_MS` at most. Without
 * them it would count most nodes as down. That wait begins when it has read what earlier leaders wrote; until then it decides nothing either.
 */
import { type Env, pause } from '../runtime/env.js';
import type { Catalog } from './catalog.js';
import { PmError } from './errors.js';
import type { NodeRegistry } from './nodes/registry.js';
import type { StoreCompare } from './store.js';

const REPORT_WAIT_MS = 5000;
/** The shorter wait for a node that the node which carries this PM can't reach either. */
const UNREACHABLE_REPORT_WAIT_MS = 1500;
/** How long a call waits for a newly elected PM to finish reading the store. */
const LOAD_WAIT_MS = 2000;
const POLL_MS = 50;

export class StaleMetadataGuard {
  /** The fence of the election after which the store was last read. */
  private loadedWithFence: StoreCompare | undefined;

  constructor(
    private readonly env: Env,
    private readonly catalog: Pick<Catalog, 'leadershipStart' | 'initialize' | 'requireState'>,
    private readonly nodeRegistry: Pick<NodeRegistry, 'maxReportedEpoch' | 'hasReportedInSession'>,
    private readonly fence: () => StoreCompare | undefined,
    /** Whether the node that carries this PM can reach the given node. */
    private readonly isReachable: (nodeId: number) => boolean = () => true,
  ) {}

  /** Called on election: reads what earlier leaders wrote. */
  async load(): Promise<void> {
    const fence = this.fence();
    await this.catalog.initialize();
    this.loadedWithFence = fence;
  }

  /** True from an election until the store is read. */
  get isLoading(): boolean {
    const fence = this.fence();
    return fence !== undefined && fence !== this.loadedWithFence;
  }

  /** Whether all nodes have reported since this PM began to lead, or the wait for them is over. */
  get hasNodeReports(): boolean {
    if (this.isLoading) return false;
    const { leadershipStart } = this.catalog;
    if (leadershipStart === undefined) return true;
    const elapsedMs = this.env.monotonicMs() - leadershipStart.atMs;
    if (elapsedMs >= REPORT_WAIT_MS) return true;
    const isAwaited = (nodeId: number): boolean =>
      elapsedMs < UNREACHABLE_REPORT_WAIT_MS || this.isReachable(nodeId);
    return !leadershipStart.nodeIds.some(
      (nodeId) => !this.nodeRegistry.hasReportedInSession(nodeId) && isAwaited(nodeId),
    );
  }

  /** Waits for the nodes' reports. Rejects if a node has seen a later epoch than the store holds. */
  async check(): Promise<void> {
    const deadlineMs = this.env.monotonicMs() + LOAD_WAIT_MS;
    while (!this.hasNodeReports) {
      if (this.isLoading && this.env.monotonicMs() >= deadlineMs)
        throw new PmError(
          'UNAVAILABLE',
          'nothing was changed: PM has not loaded the cluster metadata yet; try again',
        );
      await pause(this.env, POLL_MS);
    }
    const seenEpoch = this.nodeRegistry.maxReportedEpoch();
    const { epoch } = this.catalog.requireState().cluster;
    if (seenEpoch <= epoch) return;
    const reason = `the metadata store is at epoch ${epoch}, but nodes have already seen epoch ${seenEpoch}: the store was restored from an outdated backup`;
    throw new PmError('FAILED_PRECONDITION', reason);
  }
}
