/**
 * Keeps the placement manager (PM) from making decisions based on stale metadata. The epoch is the metadata's
 * version, which increases with every change. If any node has seen a later epoch than the metadata store
 * holds, the store was restored from an outdated backup, and its counters would assign ids that are already
 * in use. PM must not change such metadata at all: once its epoch has caught up, nodes would adopt it, and
 * destroy the tables that it lacks.
 *
 * Nodes include their epoch in every report, so a newly elected PM waits up to `REPORT_WAIT_MS` for all nodes
 * to report. Without those reports it would also consider most nodes down. The wait starts once PM has loaded
 * what previous leaders wrote, and PM makes no decisions before that either.
 */
import { type Env, pause } from '../runtime/env.js';
import type { Catalog } from './catalog.js';
import { PmError } from './errors.js';
import type { NodeRegistry } from './nodes/registry.js';
import type { StoreCompare } from './store.js';

const REPORT_WAIT_MS = 5000;
/** A shorter wait, used for a node that is also unreachable from the node that runs this built-in PM. */
const UNREACHABLE_REPORT_WAIT_MS = 1500;
/** How long a call waits for a newly elected PM to finish loading the metadata. */
const LOAD_WAIT_MS = 2000;
const POLL_MS = 50;

export class StaleMetadataGuard {
  /** The fencing token of the election after which the metadata was last loaded. */
  private loadedWithFence: StoreCompare | undefined;

  constructor(
    private readonly env: Env,
    private readonly catalog: Pick<Catalog, 'leadershipStart' | 'initialize' | 'requireState'>,
    private readonly nodeRegistry: Pick<NodeRegistry, 'maxReportedEpoch' | 'hasReportedInSession'>,
    private readonly fence: () => StoreCompare | undefined,
    /** Returns whether the node that runs this built-in PM can reach the given node. */
    private readonly isReachable: (nodeId: number) => boolean = () => true,
  ) {}

  /** Loads what previous leaders wrote. Called when this PM is elected. */
  async load(): Promise<void> {
    const fence = this.fence();
    await this.catalog.initialize();
    this.loadedWithFence = fence;
  }

  /** True from an election until the metadata has been loaded. */
  get isLoading(): boolean {
    const fence = this.fence();
    return fence !== undefined && fence !== this.loadedWithFence;
  }

  /**
   * True once all nodes have reported since this PM became the leader, or the wait for them has timed out.
   */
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
    this.rejectIfStale('FAILED_PRECONDITION');
  }

  /** Throws if a node is already known to have seen a later epoch than the store holds. */
  rejectIfStale(code: PmError['code']): void {
    const seenEpoch = this.nodeRegistry.maxReportedEpoch();
    const { epoch } = this.catalog.requireState().cluster;
    // The cache of any other PM may lag behind the store.
    if (seenEpoch <= epoch || this.fence() === undefined) return;
    const reason = `the metadata store is at epoch ${epoch}, but nodes have already seen epoch ${seenEpoch}: the store was restored from an outdated backup; rebuild the metadata in an empty store with talus pm recover`;
    throw new PmError(code, reason);
  }
}
