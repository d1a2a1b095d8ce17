/**
 * Reports the status of this node's replicas to the placement manager (PM), both periodically and shortly
 * after a leadership change. Every report is complete, so a lost report does no harm.
 */

import type { Mismatch } from '../../cluster/consistency.js';
import type { NodeReport, PlacementClient, ReplicaReport } from '../../cluster/topology.js';
import { type Env, every, type Timer } from '../../runtime/env.js';
import { formatInterval } from '../../slot/model/position.js';
import type { Engine } from '../../storage/engine/engine.js';
import { findUnresolvedTables } from '../mixed-cluster/dropping-tables.js';
import type { NodeSlot } from '../node-slot.js';
import type { RecentlyActiveReplicas } from '../replicas/active-replicas.js';
import type { Replicas } from '../replicas/replicas.js';
import { toReportedConfiguration } from '../topology/members.js';
import type { TopologyView } from '../topology/topology-view.js';
import type { HealthMonitor } from './health-monitor.js';
import { type SlotSize, SlotSizes } from './slot-sizes.js';

export interface ReporterDeps {
  readonly replicas: Replicas;
  readonly engine: Engine;
  readonly pid: number;
  readonly node: {
    readonly nodeId: number;
    readonly checker: { readonly mismatches: readonly Mismatch[] };
    readonly health: Pick<HealthMonitor, 'sample' | 'report'>;
    readonly placement: PlacementClient | undefined;
    readonly placementUp: boolean;
    publishedTopology(): TopologyView;
  };
}

/**
 * Delay between a leadership change and the report. Leaderships move in bursts, and one report covers the
 * whole burst.
 */
const REPORT_DELAY_MS = 20;

export class Reporter {
  private timer: Timer | undefined;
  private isSendScheduled = false;
  /**
   * The replica list of the last report, or undefined if a replica has since changed in a way that PM needs
   * to know.
   */
  private cachedReplicaReports: NodeReport['replicas'] | undefined;
  private readonly sizes: SlotSizes;
  private readonly activeReplicas: RecentlyActiveReplicas;
  /** The last report for each replica. It remains valid while the replica is quiesced. */
  private readonly reports = new WeakMap<NodeSlot, ReplicaReport>();
  private closed = false;

  constructor(
    private readonly env: Env,
    private readonly intervalMs: number,
    private readonly deps: ReporterDeps,
  ) {
    this.activeReplicas = deps.replicas.trackActiveReplicas();
    this.sizes = new SlotSizes(env, deps.replicas, deps.engine, (slot) =>
      this.activeReplicas.markActive(slot),
    );
  }

  start(): void {
    this.sizes.start();
    this.timer = every(this.env, this.intervalMs, () => {
      this.deps.node.health.sample();
      this.report();
    });
  }

  /** Schedules an early report. Called when a replica has changed. */
  slotChanged(): void {
    this.cachedReplicaReports = undefined;
    this.sendSoon();
  }

  /**
   * Schedules an early report for a new topology. Most topology changes affect no local replica, so the
   * cached replica list is reused.
   */
  topologyChanged(): void {
    this.sendSoon();
  }

  report(): void {
    this.cachedReplicaReports = undefined;
    this.send();
  }

  private sendSoon(): void {
    if (this.isSendScheduled) return;
    this.isSendScheduled = true;
    this.env.after(REPORT_DELAY_MS, () => {
      this.isSendScheduled = false;
      this.send();
    });
  }

  private send(): void {
    const { replicas, node, pid } = this.deps;
    if (this.closed) return;
    if (this.cachedReplicaReports?.length !== replicas.slotCount)
      this.cachedReplicaReports = this.replicaReports();
    if (!node.placementUp) return;
    const { mismatches } = node.checker;
    node.placement?.report({
      nodeId: node.nodeId,
      epoch: node.publishedTopology().epoch,
      pid,
      unresolvedTableIds: findUnresolvedTables(node.publishedTopology(), replicas),
      ...(mismatches.length > 0 && { mismatches }),
      damaged: replicas.lostMembers(),
      health: node.health.report(),
      replicas: this.cachedReplicaReports,
    });
  }

  private replicaReports(): readonly ReplicaReport[] {
    for (const slot of this.activeReplicas.take()) this.reports.delete(slot);
    return [...this.deps.replicas.all].map((slot) => this.reports.get(slot) ?? this.newReport(slot));
  }

  private newReport(slot: NodeSlot): ReplicaReport {
    const report = buildReplicaReport(slot, this.sizes.get(slot));
    this.reports.set(slot, report);
    return report;
  }

  close(): void {
    this.closed = true;
    this.sizes.close();
    this.timer?.cancel();
  }
}

// Builds the report for one replica. `keysOf` is the replica's key range, and `cutAt` is the split key that a
// leader proposes.

function buildReplicaReport(slot: NodeSlot, { bytes, cutAt }: SlotSize): ReplicaReport {
  const { role, term, lastIndex, commitIndex, appliedIndex, configuration } = slot.status;
  const isVoter = [...configuration.voters, ...configuration.votersOutgoing].includes(
    slot.descriptor.memberId,
  );
  return {
    groupId: slot.descriptor.groupId,
    role: reportedRole(role, isVoter),
    leaderNodeId: slot.leaderNodeId,
    term,
    lastIndex,
    lastTerm: slot.raft.lastTerm,
    commitIndex,
    appliedIndex,
    keys: slot.state.keys,
    keysOf: formatKeyRange(slot),
    ...(slot.state.ownership.mergeTarget === undefined && { ownsKeys: true }),
    ...(bytes !== undefined && { bytes }),
    ...(role === 'leader' && cutAt !== undefined && { cutAt }),
    configuration: toReportedConfiguration(configuration),
  };
}

/**
 * Returns the role to report. A leader that is no longer a voter remains the leader until it has transferred
 * its leadership. Any other non-voter is reported as a learner.
 */
function reportedRole(role: NodeSlot['status']['role'], isVoter: boolean): ReplicaReport['role'] {
  if (role === 'leader') return role;
  if (!isVoter) return 'learner';
  return role === 'preCandidate' ? 'candidate' : role;
}

/** Returns the replica's key range as text, or an empty string until it has completed a split or merge. */
function formatKeyRange({ state: { ownership, order } }: NodeSlot): string {
  if (ownership.needsHandover) return '';
  return formatInterval(ownership.currentInterval ?? order.tableInterval);
}
