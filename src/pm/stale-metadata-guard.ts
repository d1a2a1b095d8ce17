/**
 * Keeps the placement manager (PM) from making decisions based on stale metadata. The epoch is the metadata's
 * version, which increases with every change. If any node has seen a later epoch than the metadata store
 * holds, the store was restored from an outdated backup, and its counters would assign ids that are already
 * in use. PM must not change such metadata at all, because nodes would adopt it once its epoch has caught up.
 * That can still happen before the nodes with later epochs connect, so the group id counters are compared too.
 *
 * Nodes include their epoch in every report, so a newly elected PM waits up to `REPORT_WAIT_MS` for all nodes
 * to report. Without those reports it would also consider most nodes down. The wait starts once PM has loaded
 * what previous leaders wrote, and PM makes no decisions before that either.
 */
import { lacksGroupsOf } from '../cluster/topology-counters.js';
import { type Env, pause } from '../runtime/env.js';
import type { Catalog } from './catalog.js';
import { PmError } from './errors.js';
import type { Registration } from './nodes/registration.js';
import type { NodeRegistry } from './nodes/registry.js';
import type { StoreCompare } from './store.js';

const REPORT_WAIT_MS = 5000;
/** A shorter wait, used for a node that is also unreachable from the node that runs this built-in PM. */
const UNREACHABLE_REPORT_WAIT_MS = 1500;
/** How long a call waits for a newly elected PM to finish loading the metadata. */
const LOAD_WAIT_MS = 2000;
const POLL_MS = 50;
const REMEDY =
  'the store was restored from an outdated backup; rebuild the metadata in an empty store with talus pm recover';

export class StaleMetadataGuard {
  /** The fencing token of the election after which the metadata was last loaded. */
  private loadedWithFence: StoreCompare | undefined;
  /** The highest counters that nodes have sent in their registrations. */
  private readonly registered = { epoch: 0, nextGroupId: 0 };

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

  /** Like `check`, but judges only by what is already known. */
  rejectIfStale(code: PmError['code']): void {
    const reason = this.staleReason();
    if (reason !== undefined) throw new PmError(code, reason);
  }

  noteRegistration({ counters }: Pick<Registration, 'counters'>): void {
    const { registered } = this;
    registered.epoch = Math.max(registered.epoch, counters?.epoch ?? 0);
    registered.nextGroupId = Math.max(registered.nextGroupId, counters?.nextGroupId ?? 0);
  }

  /** Returns a message for the operator if the metadata is known to be outdated. */
  staleReason(): string | undefined {
    const { cluster } = this.catalog.requireState();
    // The cache of any other PM may lag behind the store.
    if (this.fence() === undefined) return undefined;
    const seenEpoch = Math.max(this.nodeRegistry.maxReportedEpoch(), this.registered.epoch);
    if (seenEpoch > cluster.epoch)
      return `the metadata store is at epoch ${cluster.epoch}, but nodes have already seen epoch ${seenEpoch}: ${REMEDY}`;
    if (lacksGroupsOf(cluster, this.registered))
      return `nodes know of tables or slots that the metadata store has never had: ${REMEDY}`;
    return undefined;
  }
}
